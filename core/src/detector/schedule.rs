//! The probe schedule: when the local node and each neighbor next check on each other.
//!
//! Neighbors observe each other, so one ping serves both. The ack names the time of the next ping.
//! The node that sent the last ping also sends the next, because it usually opened the connection
//! and acknowledges more cheaply. The other node takes over if the ping is late, or if it receives
//! a retry, which suggests that its acks are not arriving.
//!
//! Ten independent observers would sometimes probe a member together and then leave it unchecked for
//! seconds. A ping therefore lists the sender's occupied slots, and the ack picks the first slot that is
//! free for both, with a margin. Every member is then checked about once per probe interval.
//!
//! The delay that a neighbor names is clamped, so a neighbor cannot postpone being probed.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::name::NodeId;
use crate::model::sizes::OBSERVERS_MAX;
use crate::model::time::Instant;

/// The unit of [`Ack::turn`](crate::message::Ack::turn).
pub(super) const DELAY_UNIT: Duration = Duration::from_millis(10);
/// Maximum delay of the next probe, in probe intervals.
const DELAY_INTERVALS_MAX: u32 = 2 * OBSERVERS_MAX as u32;
/// Length of a slot, in percent of the probe interval. With the margin, a member is checked every
/// two to four slots.
const SLOT_PERCENT: u32 = 35;
/// The earliest slot for the next probe.
const FIRST_SLOT: u32 = 3;
/// Maximum time between two probes of a pair, below QUIC's idle timeout of 30 s.
const GAP_MAX: Duration = Duration::from_secs(25);
/// How late a neighbor's ping may be, in percent of the probe interval.
const LATE_PERCENT: u32 = 10;

const SLOTS: u32 = SlotMask::BITS;

/// A bit mask of occupied slots. Bit 0 is the current slot and is always set, because a mask of 0
/// requests no slot.
pub(super) type SlotMask = u32;

/// The next probe with each observed member.
#[derive(Debug, Default)]
pub(super) struct Schedule(BTreeMap<NodeId, Appointment>);

#[derive(Clone, Copy, Debug)]
struct Appointment {
    at: Instant,
    initiator: Initiator,
}

/// Which node sends the ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Initiator {
    Local,
    Peer,
    /// The local node, whatever the peer proposes before the ping is due. The peer may not be
    /// receiving acks.
    LocalPinned,
}

impl Appointment {
    /// When the local node has to ping.
    fn due(self, interval: Duration) -> Instant {
        match self.initiator {
            Initiator::Local | Initiator::LocalPinned => self.at,
            Initiator::Peer => self.at + interval * LATE_PERCENT / 100,
        }
    }
}

impl Schedule {
    /// Schedules the next probe with a neighbor that just pinged, and returns the delay in
    /// [`DELAY_UNIT`]s. If the neighbor is not `trusted` to receive the ack, the local node sends
    /// the next ping, in the earliest slot.
    pub(super) fn agree(
        &mut self,
        other: NodeId,
        taken: SlotMask,
        trusted: bool,
        interval: Duration,
        now: Instant,
    ) -> u16 {
        let length = interval * SLOT_PERCENT / 100;
        let pinned = self
            .0
            .get(&other)
            .filter(|entry| entry.initiator == Initiator::LocalPinned);
        let entry = match pinned {
            Some(&entry) if entry.at > now => entry,
            _ if trusted => Appointment {
                // Rule: probe-slots
                at: now
                    + length
                        * first_free(self.taken(other, interval, now), taken, last_slot(length)),
                initiator: Initiator::Peer,
            },
            _ => Appointment {
                at: now + length * FIRST_SLOT,
                initiator: Initiator::LocalPinned,
            },
        };
        // Store nothing for a neighbor that is not in the schedule yet: it sends the next ping itself.
        if let Some(held) = self.0.get_mut(&other) {
            *held = entry;
        }
        let units = entry.at.since(now).as_micros() / DELAY_UNIT.as_micros();
        u16::try_from(units).unwrap_or(u16::MAX).max(1)
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.0.contains_key(&id)
    }

    /// The slots occupied by neighbors other than `asked`.
    pub(super) fn taken(&self, asked: NodeId, interval: Duration, now: Instant) -> SlotMask {
        let slot = (interval * SLOT_PERCENT / 100).as_micros().max(1);
        let others = self.0.iter().filter(|(id, _)| **id != asked);
        others.fold(1, |taken, (_, entry)| {
            let at = (entry.at.since(now).as_micros() + slot / 2) / slot;
            let bit = u32::try_from(at).ok().and_then(|at| 1_u32.checked_shl(at));
            taken | bit.unwrap_or(0)
        })
    }

    /// Schedules the next probe after the delay in a neighbor's ack. A delay of 0 changes nothing.
    pub(super) fn accept(&mut self, other: NodeId, units: u16, interval: Duration, now: Instant) {
        let agreed = now + DELAY_UNIT * u32::from(units);
        if let Some(entry) = self.0.get_mut(&other)
            && units > 0
        {
            *entry = Appointment {
                at: agreed.clamp(now + interval / 2, now + interval * DELAY_INTERVALS_MAX),
                initiator: Initiator::Local,
            };
        }
    }

    /// Replaces the set of observed members. New ones are due within `interval`.
    pub(super) fn set_subjects(
        &mut self,
        subjects: &[NodeId],
        interval: Duration,
        now: Instant,
        rng: &mut fastrand::Rng,
    ) {
        self.0.retain(|id, _| subjects.contains(id));
        for &id in subjects {
            self.0.entry(id).or_insert_with(|| Appointment {
                at: now + interval.mul_f64(rng.f64()),
                initiator: Initiator::Local,
            });
        }
    }

    /// Takes the members to probe now. Unless an ack names another time, each is due again after
    /// `interval` times the number of observed members.
    pub(super) fn take_due(&mut self, interval: Duration, now: Instant) -> Vec<NodeId> {
        let again = now + interval * u32::try_from(self.0.len()).unwrap_or(DELAY_INTERVALS_MAX);
        let due = self
            .0
            .iter_mut()
            .filter(|(_, entry)| entry.due(interval) <= now);
        due.map(|(&id, entry)| {
            *entry = Appointment {
                at: again,
                initiator: Initiator::Local,
            };
            id
        })
        .collect()
    }

    /// When the next probe is due.
    pub(super) fn next(&self, interval: Duration) -> Option<Instant> {
        self.0.values().map(|entry| entry.due(interval)).min()
    }
}

/// The latest slot within [`GAP_MAX`]. If slots are too long for all neighbors to fit within that
/// time, connections time out anyway, so every slot is usable.
fn last_slot(length: Duration) -> u32 {
    let slots = GAP_MAX.as_micros() / length.as_micros().max(1);
    let slots = u32::try_from(slots).ok();
    let enough = slots.filter(|slots| (OBSERVERS_MAX as u32..SLOTS).contains(slots));
    enough.unwrap_or(SLOTS - 1)
}

/// The first slot that is free for both nodes, with a margin on each side if possible.
fn first_free(own: SlotMask, theirs: SlotMask, last_slot: u32) -> u32 {
    let beside = |taken: SlotMask| taken | taken << 1 | taken >> 1;
    let choices = [
        beside(own) | beside(theirs),
        beside(own) | theirs,
        own | theirs,
        own,
    ];
    let ahead = SlotMask::MAX << FIRST_SLOT & SlotMask::MAX >> (SLOTS - 1 - last_slot);
    let free = choices.map(|taken| !taken & ahead);
    let free = free.into_iter().find(|&free| free != 0);
    free.map_or(FIRST_SLOT, SlotMask::trailing_zeros)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::observers;

    const INTERVAL: Duration = Duration::from_secs(1);
    const SUBJECT: NodeId = NodeId(99);

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN + Duration::from_millis(millis)
    }

    /// Members that probe their ring neighbors.
    struct Fleet {
        ids: Vec<NodeId>,
        schedule: Vec<Schedule>,
        /// The time, sender and target of each ping.
        asked: Vec<(Instant, NodeId, NodeId)>,
        dead: Option<NodeId>,
    }

    impl Fleet {
        fn new(size: u64) -> Self {
            let mut rng = fastrand::Rng::with_seed(size);
            let ids: Vec<_> = (0..size).map(|_| NodeId(rng.u64(..))).collect();
            let schedule = ids.iter().map(|&id| {
                let mut schedule = Schedule::default();
                let neighbours = observers(id, ids.iter().copied());
                schedule.set_subjects(&neighbours, INTERVAL, at(0), &mut rng);
                schedule
            });
            Self {
                schedule: schedule.collect(),
                ids,
                asked: Vec::new(),
                dead: None,
            }
        }

        fn index(&self, id: NodeId) -> usize {
            self.ids.iter().position(|&other| other == id).unwrap()
        }

        fn run(&mut self, until: Instant) {
            loop {
                let next = (0..self.ids.len()).filter(|&node| Some(self.ids[node]) != self.dead);
                let next = next.map(|node| {
                    let due = self.schedule[node].next(INTERVAL).unwrap();
                    (due, node)
                });
                let (now, mine) = next.min().unwrap();
                if now > until {
                    return;
                }
                let me = self.ids[mine];
                for other in self.schedule[mine].take_due(INTERVAL, now) {
                    self.asked.push((now, me, other));
                    if Some(other) == self.dead {
                        continue;
                    }
                    let theirs = self.index(other);
                    let taken = self.schedule[mine].taken(other, INTERVAL, now);
                    let entry = self.schedule[theirs].agree(me, taken, true, INTERVAL, now);
                    assert!(entry > 0, "neighbours observe each other");
                    self.schedule[mine].accept(other, entry, INTERVAL, now);
                }
            }
        }

        /// The sorted times until a member's next check, sampled every 20 ms after `since`.
        fn waits(&self, since: Instant) -> Vec<Duration> {
            let mut waits = Vec::new();
            for &id in &self.ids {
                let met = self
                    .asked
                    .iter()
                    .filter(|(_, one, other)| [*one, *other].contains(&id));
                let met: Vec<_> = met.map(|&(at, ..)| at).filter(|&at| at > since).collect();
                for gap in met.windows(2) {
                    let gap = gap[1].since(gap[0]);
                    let steps = gap.as_millis() / 20;
                    waits.extend((0..steps).map(|step| Duration::from_millis(20) * step as u32));
                }
            }
            waits.sort_unstable();
            waits
        }
    }

    #[test]
    fn one_ping_serves_two_and_no_member_goes_unchecked_for_long() {
        for size in [2, 3, 5, 16, 128] {
            let mut fleet = Fleet::new(size);
            fleet.run(at(120_000));
            let waits = fleet.waits(at(20_000));
            let share = |hundredths| waits[waits.len() * hundredths / 100];
            let pings = fleet.asked.len() as f64 / size as f64 / 120.0;
            assert!(pings < 0.7, "{size}: {pings} pings per member per second");
            assert!(share(50) < INTERVAL * 7 / 10, "{size}: {:?}", share(50));
            assert!(share(98) < INTERVAL * 17 / 10, "{size}: {:?}", share(98));
            assert!(waits[waits.len() - 1] < INTERVAL * 3, "{size}");
        }
    }

    #[test]
    fn every_observer_probes_a_dead_member() {
        let mut fleet = Fleet::new(40);
        fleet.run(at(30_000));
        let dead = fleet.ids[7];
        fleet.dead = Some(dead);
        let from = fleet.asked.len();
        fleet.run(at(45_000));
        let mut askers: Vec<_> = fleet.asked[from..]
            .iter()
            .filter(|(.., other)| *other == dead)
            .collect();
        askers.dedup_by_key(|asked| asked.1);
        let observers = observers(dead, fleet.ids.iter().copied());
        assert!(
            observers
                .iter()
                .all(|id| askers.iter().any(|asked| asked.1 == *id))
        );
        assert!(askers[0].0 < at(32_500), "{:?}", askers[0]);
    }

    #[test]
    fn a_neighbor_cannot_postpone_being_probed() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut schedule = Schedule::default();
        let short = INTERVAL / 10;
        schedule.set_subjects(&[SUBJECT], short, at(0), &mut rng);
        schedule.accept(SUBJECT, u16::MAX, short, at(0));
        assert!(schedule.next(short).unwrap() <= at(2100));
        schedule.accept(SUBJECT, 1, INTERVAL, at(0));
        assert!(schedule.next(INTERVAL).unwrap() >= at(500));
    }

    #[test]
    fn a_neighbor_that_pings_twice_is_probed_soon() {
        let (mut schedule, mut rng) = (Schedule::default(), fastrand::Rng::with_seed(1));
        assert!(schedule.agree(SUBJECT, 1, true, INTERVAL, at(0)) > 0);
        assert_eq!(schedule.next(INTERVAL), None);
        schedule.set_subjects(&[SUBJECT], INTERVAL, at(0), &mut rng);
        schedule.agree(SUBJECT, 1, true, INTERVAL, at(0));
        let soon = INTERVAL * SLOT_PERCENT / 100 * FIRST_SLOT;
        assert!(
            schedule.next(INTERVAL) > Some(at(0) + soon),
            "the peer pings next"
        );
        schedule.agree(SUBJECT, 1, false, INTERVAL, at(500));
        for ms in [700, 900, 1400] {
            schedule.agree(SUBJECT, 1, ms == 900, INTERVAL, at(ms));
            assert_eq!(schedule.next(INTERVAL), Some(at(500) + soon), "{ms}");
        }
        assert_eq!(schedule.take_due(INTERVAL, at(500) + soon), [SUBJECT]);
        schedule.accept(SUBJECT, 200, INTERVAL, at(1560));
        assert_eq!(schedule.next(INTERVAL), Some(at(3560)));
    }

    #[test]
    fn a_former_neighbor_is_not_scheduled() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut schedule = Schedule::default();
        schedule.set_subjects(&[NodeId(1), NodeId(2)], INTERVAL, at(0), &mut rng);
        schedule.set_subjects(&[NodeId(2)], INTERVAL, at(0), &mut rng);
        assert_eq!(schedule.take_due(INTERVAL, at(1000)), [NodeId(2)]);
        schedule.accept(NodeId(1), 3, INTERVAL, at(1000));
        assert_eq!(schedule.next(INTERVAL), Some(at(2000)));
    }

    #[test]
    fn the_first_common_free_slot_with_a_margin_is_chosen() {
        let first = |own, theirs| first_free(own, theirs, SLOTS - 1);
        assert_eq!(first(1, 1), 3);
        assert_eq!(first(0b1001, 1), 5);
        assert_eq!(first(0b1, 0b1001), 5);
        assert_eq!(first(!(0b111 << 10), !(1 << 11)), 11);
        assert_eq!(first(!(1 << 20), u32::MAX), 20);
        assert_eq!(first_free(0b1001, 1, 4), 4, "the margin is dropped to fit");
        assert_eq!(last_slot(INTERVAL / 3), SLOTS - 1);
        assert_eq!(last_slot(INTERVAL * 2), 12);
        assert_eq!(last_slot(INTERVAL * 20), SLOTS - 1);
    }
}
