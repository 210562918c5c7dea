//! A view's member table: a persistent hash trie keyed by node id.
//!
//! An update copies only one path of the trie. The order by name is computed on first use and
//! shared between views until a member is added or removed.

use std::hash::BuildHasherDefault;
use std::sync::{Arc, OnceLock};

use convoke_core::{IdHasher, NodeId, NodeName, Profile};
use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::view::instances::{Index, replace_id};
use crate::view::running::Running;
use crate::view::{MemberState, MemberView};

/// The branching factor of the trie. A change copies one node per level, and increments a reference
/// count for each of its branches.
const BRANCHES_MAX: u8 = 8;

/// Members by id, and their order by name.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    by_id: HashTrieMapSync<NodeId, MemberView, BuildHasherDefault<IdHasher>>,
    order: Arc<OnceLock<Box<[NodeId]>>>,
    /// Views share this until it changes, so that a copy of a view counts one reference for all of it.
    derived: Arc<Derived>,
}

/// What follows from the members' states and profiles.
#[derive(Clone, Debug, Default)]
struct Derived {
    /// Indexed by state.
    counts: [usize; MemberState::ALL.len()],
    /// The number of running members that announce keys.
    holders: usize,
    /// The same for all members, by their last profiles.
    listed_holders: usize,
    /// The number of running workers.
    workers: usize,
    /// See [`Members::troubled`]. After the loss of a zone, looking each up by its ID and sorting them would
    /// take several times as long as reading these copies.
    troubled: RedBlackTreeMapSync<NodeName, MemberView>,
    /// See [`Members::in_maintenance`].
    in_maintenance: RedBlackTreeSetSync<NodeId>,
    running: Running,
    instances: Index,
}

impl Members {
    pub(crate) fn new() -> Self {
        let hasher = BuildHasherDefault::default();
        Self {
            by_id: HashTrieMapSync::new_with_hasher_and_degree_and_ptr_kind(hasher, BRANCHES_MAX),
            order: Arc::default(),
            derived: Arc::default(),
        }
    }

    pub(crate) fn count(&self, state: MemberState) -> usize {
        self.derived.counts[state as usize]
    }

    pub(crate) fn has_holder(&self) -> bool {
        self.derived.holders > 0
    }

    pub(crate) fn lists_holder(&self) -> bool {
        self.derived.listed_holders > 0
    }

    pub(crate) fn workers(&self) -> usize {
        self.derived.workers
    }

    /// The members that have failed, have left although they may vote, or announce a problem, sorted by name.
    pub(crate) fn troubled(&self) -> impl Iterator<Item = &MemberView> {
        self.derived.troubled.values()
    }

    /// The members whose last profile says that they are in maintenance, whatever their state.
    pub(crate) fn in_maintenance(&self) -> impl Iterator<Item = &MemberView> {
        let ids = self.derived.in_maintenance.iter();
        ids.filter_map(|id| self.by_id.get(id))
    }

    pub(crate) fn running(&self) -> &Running {
        &self.derived.running
    }

    pub(super) fn instances(&self) -> &Index {
        &self.derived.instances
    }

    pub(crate) fn get(&self, name: &NodeName) -> Option<&MemberView> {
        self.by_id.get(&name.id())
    }

    pub(crate) fn by_id(&self, id: NodeId) -> Option<&MemberView> {
        self.by_id.get(&id)
    }

    pub(crate) fn unordered(&self) -> impl Iterator<Item = &MemberView> {
        self.by_id.values()
    }

    /// All of them, sorted by name.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &MemberView> {
        let order = self.order.get().unwrap_or_else(|| {
            // Sorted before the cell is locked, so that no reader waits for another's sort.
            let sorted = self.sorted();
            self.order.get_or_init(|| sorted)
        });
        order.iter().filter_map(|id| self.by_id.get(id))
    }

    fn sorted(&self) -> Box<[NodeId]> {
        let named = self
            .by_id
            .iter()
            .map(|(&id, member)| (member.name.as_str(), id));
        let mut named: Vec<_> = named.collect();
        named.sort_unstable();
        named.iter().map(|&(_, id)| id).collect()
    }

    /// Returns the member's previous profile, if it was running.
    pub(crate) fn insert(&mut self, member: MemberView) -> Option<Arc<Profile>> {
        let id = member.name.id();
        let previous = self.by_id.get(&id);
        let profile = previous.and_then(running_profile).cloned();
        if !previous.is_some_and(|previous| is_equivalent(previous, &member)) {
            Arc::make_mut(&mut self.derived).replace(previous, Some(&member));
        }
        if previous.is_none() {
            self.order = Arc::default();
        }
        self.by_id.insert_mut(id, member);
        profile
    }

    /// Returns the member's profile, if it was running.
    pub(crate) fn remove(&mut self, id: NodeId) -> Option<Arc<Profile>> {
        let previous = self.by_id.get(&id)?;
        let profile = running_profile(previous).cloned();
        Arc::make_mut(&mut self.derived).replace(Some(previous), None);
        self.by_id.remove_mut(&id);
        self.order = Arc::default();
        profile
    }
}

impl Derived {
    /// Follows the change of one member.
    fn replace(&mut self, before: Option<&MemberView>, after: Option<&MemberView>) {
        if let Some(before) = before {
            self.counts[before.state as usize] -= 1;
            self.holders -= usize::from(is_holder(before));
            self.listed_holders -= usize::from(before.announced().holds_keys);
            self.workers -= usize::from(is_running_worker(before));
        }
        if let Some(after) = after {
            self.counts[after.state as usize] += 1;
            self.holders += usize::from(is_holder(after));
            self.listed_holders += usize::from(after.announced().holds_keys);
            self.workers += usize::from(is_running_worker(after));
        }
        match [before, after].map(|it| it.filter(is_troubled)) {
            [_, Some(after)] => self.troubled.insert_mut(after.name.clone(), after.clone()),
            [Some(before), None] => _ = self.troubled.remove_mut(&before.name),
            [None, None] => {}
        }
        let in_maintenance = [before, after].map(|it| it.filter(|it| it.is_in_maintenance()));
        replace_id(&mut self.in_maintenance, in_maintenance);
        self.running.replace(before, after);
        self.instances.replace(before, after);
    }
}

/// A refutation changes only the incarnation, on which nothing derived depends, except the copy of a troubled member.
fn is_equivalent(before: &MemberView, after: &MemberView) -> bool {
    let [a, b] = [before, after].map(MemberView::profile);
    before.state == after.state
        && !is_troubled(&after)
        && (Arc::ptr_eq(a, b)
            || (a.instance, a.address, &a.version, &a.tags)
                == (b.instance, b.address, &b.version, &b.tags))
}

fn is_troubled(member: &&MemberView) -> bool {
    match member.state {
        MemberState::Failed => true,
        MemberState::Left => member.may_vote(),
        MemberState::Alive | MemberState::Suspect => {
            member.not_serving().is_some() || member.lacks_keys()
        }
    }
}

fn is_running_worker(member: &MemberView) -> bool {
    member.state.is_running() && !member.may_vote()
}

fn is_holder(member: &MemberView) -> bool {
    member.state.is_running() && member.announced().holds_keys
}

fn running_profile(member: &MemberView) -> Option<&Arc<Profile>> {
    member.state.is_running().then_some(&member.profile)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::SystemTime;

    use convoke_core::member::Standing;
    use convoke_core::{Admission, Incarnation, Instance, Instant, Life, Member, Profile};

    use super::*;
    use crate::view::fixture::History;

    fn member(n: u32, standing: fn(Life) -> Standing) -> MemberView {
        let life = Life {
            admission: Admission(1),
            incarnation: Incarnation(1),
        };
        let profile = Profile {
            name: format!("n{n}@10.0.0.1").parse().unwrap(),
            life,
            instance: Instance::new(1, u64::from(n)),
            address: "10.0.0.1:4370".parse().unwrap(),
            rpc_port: 5370,
            version: "0.2.0".into(),
            side: None,
            tags: [].into(),
        };
        let member = Member {
            profile: Arc::new(profile),
            standing: standing(life),
            suspected: false,
            since: Instant::ORIGIN,
            refused: false,
            heard: false,
            held: false,
        };
        MemberView::new(&member, SystemTime::UNIX_EPOCH).expect("the member is not removed")
    }

    #[test]
    fn the_workers_the_holders_and_the_troubled_members_follow_every_change() {
        for seed in 0..40 {
            let mut history = History::new(seed);
            for _ in 0..50 {
                let members = history.step().members;
                let workers = members.iter().filter(|it| is_running_worker(it));
                assert_eq!(members.workers(), workers.count(), "seed {seed}");
                let lists_holder = members.iter().any(|it| it.announced().holds_keys);
                assert_eq!(members.lists_holder(), lists_holder, "seed {seed}");
                let expected = members.iter().filter(is_troubled);
                assert!(expected.eq(members.troubled()), "seed {seed}");
            }
        }
    }

    fn members(count: u32) -> Members {
        let mut members = Members::new();
        for n in 0..count {
            members.insert(member(n * 7 % count, Standing::alive));
        }
        members
    }

    fn state(members: &Members, n: u32) -> Option<MemberState> {
        let name = format!("n{n}@10.0.0.1").parse().unwrap();
        members.get(&name).map(|member| member.state)
    }

    #[test]
    fn members_are_listed_once_and_sorted_by_name() {
        let mut members = members(500);
        for n in 0..500 {
            members.insert(member(n, Standing::failed));
        }
        let names: Vec<_> = members.iter().map(|member| member.name.clone()).collect();
        assert!(names.is_sorted_by(|one, next| one < next));
        assert_eq!(names.len(), 500);
        assert!(
            members
                .iter()
                .all(|member| member.state == MemberState::Failed)
        );
    }

    #[test]
    fn the_counts_follow_every_change_of_state_and_version() {
        let standings = [Standing::alive, Standing::failed];
        let versions = ["0.2.0", "0.2.0+keys", "0.2.0+maintenance+keys"];
        let (mut members, mut rng) = (Members::new(), fastrand::Rng::with_seed(1));
        for _ in 0..2000 {
            let mut member = member(rng.u32(..3), standings[rng.usize(..2)]);
            Arc::make_mut(&mut member.profile).version = versions[rng.usize(..3)].into();
            let previous = members.get(&member.name).filter(|it| it.state.is_running());
            let previous = previous.map(|it| it.profile.clone());
            let returned = match rng.u8(..5) {
                0 => members.remove(member.name.id()),
                _ => members.insert(member),
            };
            assert_eq!(returned, previous);
            let running = || members.unordered().filter(|it| it.state.is_running());
            let holders = running().filter(|it| it.profile.version.as_str().ends_with("+keys"));
            assert_eq!(members.count(MemberState::Alive), running().count());
            assert_eq!(members.derived.holders, holders.count());
        }
    }

    #[test]
    fn an_older_snapshot_does_not_change() {
        let mut members = members(500);
        let older = members.clone();
        members.insert(member(3, Standing::failed));
        members.insert(member(500, Standing::alive));
        members.remove(member(4, Standing::alive).name.id());
        let alive = Some(MemberState::Alive);
        assert_eq!([3, 4, 500].map(|n| state(&older, n)), [alive, alive, None]);
        let now = [Some(MemberState::Failed), None, alive];
        assert_eq!([3, 4, 500].map(|n| state(&members, n)), now);
        assert_eq!((older.iter().count(), members.iter().count()), (500, 500));
    }

    #[test]
    fn a_cached_order_does_not_affect_other_snapshots() {
        let mut members = members(3);
        let unread = members.clone();
        members.remove(member(1, Standing::alive).name.id());
        assert_eq!((members.iter().count(), unread.iter().count()), (2, 3));
        let read = members.clone();
        members.insert(member(7, Standing::alive));
        assert_eq!((read.iter().count(), members.iter().count()), (2, 3));
    }

    #[test]
    fn removing_a_member_twice_changes_nothing() {
        let mut members = members(3);
        let id = member(1, Standing::alive).name.id();
        members.remove(id);
        members.remove(id);
        assert_eq!(members.iter().count(), 2);
    }
}
