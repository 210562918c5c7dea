//! Hash rings: the neighbors of each member, computed without any messages.
//!
//! Three salted hashes place the live members on three rings, so nodes with the same member list agree
//! on who probes whom and where gossip goes. Fixed successors give every node the same in-degree,
//! whereas randomly chosen peers would miss a few nodes.
//!
//! A member's observers are the nearest member in each direction on two rings, and the nearest three on
//! the third. The relation is symmetric, so each connection serves both ends. The nearest observers on
//! the third ring are also connected to each other, which lets them confirm a failure cheaply. The
//! other two rings make gossip spread exponentially.
//!
//! A node stores only its own neighbors. A change to a distant member costs three hashes. A change
//! to a nearby member costs a pass over all members, and so does finding another member's
//! observers. While many members are suspected, the full ring order is cached.
//!
//! Source: Rapid §4.1 (K-ring monitoring), with the rings reused for dissemination.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::order::Order;
use super::Roster;
use crate::model::member::Member;
use crate::model::name::NodeId;
use crate::model::sizes::OBSERVERS_MAX;

mod order;

const RINGS: usize = 3;
/// Number of neighbors in each direction on each ring.
const REACH: [usize; RINGS] = [1, 1, 3];
/// Number of primary observers, which are the first entries that [`observers`] returns. Nearly all
/// of a member's primary observers are neighbors of each other.
pub(crate) const PRIMARY_OBSERVERS: usize = 4;
/// Minimum number of suspects at which the ring order is cached. The cache takes 40 bytes per member.
const ORDER_SUSPECTS_MIN: usize = 16;

/// The local node's neighbors.
#[derive(Debug)]
pub(crate) struct Rings {
    me: NodeId,
    positions: [u64; RINGS],
    /// Distance to the farthest healthy neighbor ahead on each ring; `u64::MAX` if there are too
    /// few.
    ahead: [u64; RINGS],
    /// Like `ahead`, in the other direction.
    behind: [u64; RINGS],
    successors: Vec<NodeId>,
    predecessors: Vec<NodeId>,
    adjacent: Vec<NodeId>,
    subjects: Vec<NodeId>,
    nearest: Vec<NodeId>,
    stale: bool,
    /// Cached while many members are suspected.
    order: Option<Order>,
}

impl Rings {
    pub(crate) fn new(me: NodeId) -> Self {
        Self {
            me,
            positions: positions(me),
            ahead: [u64::MAX; RINGS],
            behind: [u64::MAX; RINGS],
            successors: Vec::new(),
            predecessors: Vec::new(),
            adjacent: Vec::new(),
            subjects: Vec::new(),
            nearest: Vec::new(),
            stale: false,
            order: None,
        }
    }

    /// The distinct live members that follow the local node, ring by ring.
    pub(crate) fn successors(&self) -> &[NodeId] {
        assert!(!self.stale, "refreshed before use");
        &self.successors
    }

    /// The live members that precede the local node on the first two rings.
    pub(crate) fn predecessors(&self) -> &[NodeId] {
        assert!(!self.stale, "refreshed before use");
        &self.predecessors
    }

    /// The nearest live member in each direction on each ring. The relation is symmetric.
    pub(crate) fn adjacent(&self) -> &[NodeId] {
        assert!(!self.stale, "refreshed before use");
        &self.adjacent
    }

    /// The members that the local node observes.
    pub(crate) fn subjects(&self) -> &[NodeId] {
        assert!(!self.stale, "refreshed before use");
        &self.subjects
    }

    /// The live members of which the local node is a primary observer while nobody is suspected.
    /// The relation is symmetric, and a suspicion does not change it.
    pub(crate) fn nearest(&self) -> &[NodeId] {
        assert!(!self.stale, "refreshed before use");
        &self.nearest
    }

    /// Records that a member joined, stopped being live, or changed between healthy and suspected.
    pub(crate) fn touch(&mut self, id: NodeId) {
        if let Some(order) = &mut self.order {
            order.add(id);
        }
        if self.stale || id == self.me {
            return;
        }
        self.stale = self.is_near(id);
    }

    /// Whether a member is within the span of healthy neighbors on some ring.
    fn is_near(&self, id: NodeId) -> bool {
        positions(id)
            .into_iter()
            .enumerate()
            .any(|(ring, position)| {
                let forward = position.wrapping_sub(self.positions[ring]);
                forward <= self.ahead[ring] || forward.wrapping_neg() <= self.behind[ring]
            })
    }

    /// Whether the neighbors need a [`Rings::refresh`].
    pub(crate) fn is_stale(&self) -> bool {
        self.stale
    }

    /// Recomputes the neighbors.
    pub(crate) fn refresh<'a>(&mut self, members: impl Iterator<Item = (NodeId, &'a Member)>) {
        let others = members.filter(|&(id, member)| id != self.me && member.is_present());
        let mut next = Nearest::default();
        let (mut ahead, mut behind) = (Nearest::default(), Nearest::default());
        let mut suspects = Vec::new();
        for (id, member) in others {
            let positions = positions(id);
            let forward = |ring: usize| positions[ring].wrapping_sub(self.positions[ring]);
            next.offer(id, forward);
            if member.is_healthy() {
                ahead.offer(id, forward);
                behind.offer(id, |ring| forward(ring).wrapping_neg());
            } else {
                suspects.push(id);
            }
        }
        (self.ahead, self.behind) = (ahead.reach(), behind.reach());
        self.successors = distinct(next.rings.iter().flatten().map(|&(_, id)| id));
        let (ring, each_way) = (RINGS - 1, PRIMARY_OBSERVERS / 2);
        let mut before: Vec<_> = behind.rings[ring].iter().map(|&(_, id)| id).collect();
        before.extend(suspects.iter().filter(|&&id| self.is_near(id)));
        before.sort_by_key(|&id| self.positions[ring].wrapping_sub(positions(id)[ring]));
        let after = next.rings[ring].iter().map(|&(_, id)| id).take(each_way);
        self.nearest = distinct(after.chain(before.into_iter().take(each_way)));
        let next = |ring: usize| next.rings[ring].first().map(|&(_, id)| id);
        let last = |ring: usize| {
            let healthy = behind.rings[ring].first().map(|&(_, id)| id);
            let present = healthy.into_iter().chain(suspects.iter().copied());
            present.min_by_key(|&id| self.positions[ring].wrapping_sub(positions(id)[ring]))
        };
        // The first two entries are successors on different rings, so even a low fanout doubles the
        // reach with each hop.
        let adjacent = [next(0), next(1), last(0), last(1), next(2), last(2)];
        self.predecessors = distinct([last(0), last(1)].into_iter().flatten());
        self.adjacent = distinct(adjacent.into_iter().flatten());
        let healthy = either_side(&ahead, &behind);
        self.subjects =
            distinct(healthy.chain(suspects.into_iter().filter(|&id| self.is_near(id))));
        self.stale = false;
    }

    /// The [`observers`] of `subject` among the members that pass `fits`.
    pub(crate) fn observers(
        &self,
        subject: NodeId,
        roster: &Roster,
        fits: impl Fn(&Member) -> bool,
    ) -> Vec<NodeId> {
        if let Some(order) = &self.order {
            return order.observers(subject, |id| roster.member(id).is_some_and(&fits));
        }
        let members = roster.members().filter(|(_, member)| fits(member));
        observers(subject, members.map(|(id, _)| id))
    }

    /// Caches the ring order if there are enough suspects to pay for it.
    pub(crate) fn prepare_for(&mut self, suspected: usize, roster: &Roster) {
        if suspected >= ORDER_SUSPECTS_MIN && self.order.is_none() {
            let members: Vec<_> = roster.members().map(|(id, _)| id).collect();
            self.order = Some(Order::of(&members));
        }
    }

    /// Drops the cached order when there are few suspects, or most of its members are gone.
    pub(crate) fn sweep(&mut self, suspected: usize, members: usize) {
        let worth = |order: &Order| suspected >= ORDER_SUSPECTS_MIN && order.len() <= members * 2;
        self.order = self.order.take().filter(worth);
    }
}

/// The observers of `subject` among `members`: its nearest neighbors in each direction on each
/// ring, primary observers first. Pass the healthy members.
pub fn observers(subject: NodeId, members: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    let from = positions(subject);
    let (mut ahead, mut behind) = (Nearest::default(), Nearest::default());
    for id in members.filter(|&id| id != subject) {
        let positions = positions(id);
        let forward = |ring: usize| positions[ring].wrapping_sub(from[ring]);
        ahead.offer(id, forward);
        behind.offer(id, |ring| forward(ring).wrapping_neg());
    }
    distinct(either_side(&ahead, &behind))
}

/// Neighbors on the last ring first, and on each ring the nearest first.
fn either_side<'a>(ahead: &'a Nearest, behind: &'a Nearest) -> impl Iterator<Item = NodeId> + 'a {
    let rings = ahead.rings.iter().zip(&behind.rings).rev();
    rings.flat_map(|(ahead, behind)| {
        let [ahead, behind] = [ahead, behind].map(|side| side.iter().map(|&(_, id)| id));
        interleave(ahead, behind)
    })
}

fn interleave<T>(
    mut one: impl Iterator<Item = T>,
    mut other: impl Iterator<Item = T>,
) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || Some([one.next(), other.next()]))
        .take_while(|pair| pair.iter().any(Option::is_some))
        .flatten()
        .flatten()
}

/// The nearest members on each ring, nearest first.
#[derive(Default)]
struct Nearest {
    rings: [Vec<(u64, NodeId)>; RINGS],
}

impl Nearest {
    fn offer(&mut self, id: NodeId, distance: impl Fn(usize) -> u64) {
        for (ring, (held, depth)) in self.rings.iter_mut().zip(REACH).enumerate() {
            let distance = distance(ring);
            if held.len() == depth && held.last().is_some_and(|last| last.0 <= distance) {
                continue;
            }
            held.truncate(depth - 1);
            let at = held.partition_point(|nearer| nearer.0 <= distance);
            held.insert(at, (distance, id));
        }
    }

    /// The distance to the farthest kept member on each ring; `u64::MAX` if there are too few.
    fn reach(&self) -> [u64; RINGS] {
        std::array::from_fn(|ring| match self.rings[ring].get(REACH[ring] - 1) {
            Some(&(distance, _)) => distance,
            None => u64::MAX,
        })
    }
}

/// Where a member lies on each ring.
pub fn positions(id: NodeId) -> [u64; RINGS] {
    std::array::from_fn(|ring| position(id, ring))
}

fn position(id: NodeId, ring: usize) -> u64 {
    xxh3_64_with_seed(&id.0.to_le_bytes(), ring as u64 + 1)
}

/// Removes duplicates, keeping each id's first position.
pub(crate) fn distinct(ids: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    let mut seen = Vec::with_capacity(OBSERVERS_MAX);
    for id in ids {
        if !seen.contains(&id) {
            seen.push(id);
        }
    }
    seen
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::members::fixtures::member;

    type Members = BTreeMap<NodeId, Member>;

    fn members(count: usize) -> Members {
        (0..count)
            .map(|i| member(&format!("n{i}@10.0.0.1"), 1))
            .map(|m| (m.profile.id(), m))
            .collect()
    }

    fn rings(me: NodeId, members: &Members) -> Rings {
        let mut rings = Rings::new(me);
        rings.refresh(members.iter().map(|(&id, m)| (id, m)));
        rings
    }

    fn observers_of(id: NodeId, members: &Members) -> Vec<NodeId> {
        observers(
            id,
            members
                .iter()
                .filter(|(_, m)| m.is_healthy())
                .map(|(&id, _)| id),
        )
    }

    #[test]
    fn observers_and_subjects_are_one_relation_seen_from_two_ends() {
        let mut members = members(40);
        let suspects: Vec<_> = members.keys().copied().step_by(5).collect();
        for id in &suspects {
            members.get_mut(id).unwrap().suspected = true;
        }
        for (&me, member) in &members {
            // A node never considers itself suspected.
            if !member.is_healthy() {
                continue;
            }
            let rings = rings(me, &members);
            for &other in members.keys().filter(|&&id| id != me) {
                let observes = observers_of(other, &members).contains(&me);
                assert_eq!(rings.subjects().contains(&other), observes, "{me} {other}");
            }
        }
    }

    #[test]
    fn the_cached_order_gives_the_same_observers_as_a_full_pass() {
        let all = members(60);
        let ids: Vec<_> = all.keys().copied().collect();
        let mut order = Order::of(&ids[..50]);
        ids.iter().for_each(|&id| order.add(id));
        assert_eq!(order.len(), 60);
        for fit in [60, 20, 7, 1] {
            let fits = |id: &NodeId| ids[..fit].contains(id);
            for &id in &ids {
                let found = observers(id, ids.iter().copied().filter(fits));
                assert_eq!(order.observers(id, |id| fits(&id)), found);
            }
        }
    }

    #[test]
    fn every_member_is_a_successor_on_every_ring() {
        let members = members(50);
        let mut heard = BTreeMap::new();
        for &me in members.keys() {
            for &id in rings(me, &members).successors() {
                *heard.entry(id).or_insert(0) += 1;
            }
        }
        assert_eq!(heard.len(), 50);
        assert!(heard.values().all(|&n| n >= 4), "{heard:?}");
    }

    #[test]
    fn adjacency_is_symmetric_and_a_fanout_of_four_reaches_all() {
        let mut members = members(50);
        for id in members.keys().copied().step_by(7).collect::<Vec<_>>() {
            members.get_mut(&id).unwrap().suspected = true;
        }
        let adjacent = |me| rings(me, &members).adjacent().to_vec();
        let mut told = vec![*members.keys().next().unwrap()];
        for at in 0..members.len() {
            let me = told[at];
            assert!(adjacent(me).iter().all(|&id| adjacent(id).contains(&me)));
            told.extend(&adjacent(me)[..4]);
            told = distinct(told.into_iter());
        }
        assert_eq!(told.len(), members.len());
    }

    #[test]
    fn only_nearby_changes_make_the_rings_stale() {
        let mut all = members(200);
        let me = *all.keys().next().unwrap();
        let mut mine = rings(me, &all);
        for id in all.keys().copied().collect::<Vec<_>>() {
            if id == me {
                continue;
            }
            let gone = all.remove(&id).unwrap();
            mine.touch(id);
            let afresh = rings(me, &all);
            if mine.is_stale() {
                mine.refresh(all.iter().map(|(&id, m)| (id, m)));
            }
            assert_eq!(mine.successors(), afresh.successors());
            assert_eq!(mine.adjacent(), afresh.adjacent());
            assert_eq!(mine.subjects(), afresh.subjects());
            all.insert(id, gone);
            mine.touch(id);
            if mine.is_stale() {
                mine.refresh(all.iter().map(|(&id, m)| (id, m)));
            }
            assert_eq!(mine.successors(), rings(me, &all).successors());
        }
    }

    #[test]
    fn only_the_outermost_primary_observers_are_not_neighbors() {
        let members = members(60);
        for &id in members.keys() {
            let first = &observers_of(id, &members)[..PRIMARY_OBSERVERS];
            let strangers = |one: &NodeId| {
                let known = observers_of(*one, &members);
                let others = first.iter().filter(|other| *other != one);
                others.filter(|other| !known.contains(other)).count()
            };
            assert!(first[..2].iter().all(|one| strangers(one) == 0));
            assert!(first[2..].iter().all(|one| strangers(one) <= 1));
        }
    }

    #[test]
    fn two_members_observe_each_other() {
        let members = members(2);
        let ids: Vec<_> = members.keys().copied().collect();
        assert_eq!(rings(ids[0], &members).subjects(), [ids[1]]);
        assert_eq!(rings(ids[1], &members).successors(), [ids[0]]);
        assert_eq!(observers_of(ids[0], &members), [ids[1]]);
    }
}
