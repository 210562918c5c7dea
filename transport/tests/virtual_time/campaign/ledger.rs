//! Every write and deletion of a history, and which values a key may therefore have.
//!
//! The hosts' clocks agree, so of two writes that do not overlap in time, the later one wins.

use std::collections::BTreeMap;

use convoke::engine::Identity;
use tokio::time::Instant;

/// A value is the number of its write among those of its key. `None` stands for a missing key.
pub(super) type Value = Option<usize>;

#[derive(Default)]
pub(super) struct Ledger {
    keys: BTreeMap<String, Vec<Write>>,
    /// The machines that have lost their keys since the last repair, and when.
    losses: Vec<(usize, Instant)>,
    pub(super) has_acknowledged: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) value: Value,
    /// `None` for the state that all members had at a repair.
    pub(super) machine: Option<usize>,
    pub(super) cluster: Option<Identity>,
    began: Instant,
    ended: Option<Instant>,
    outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Unknown,
    Refused,
    OnOneDisk,
    OnTwoDisks,
}

impl Ledger {
    /// Returns the number of the write.
    pub(super) fn begin(&mut self, key: &str, machine: usize, is_deletion: bool) -> usize {
        let writes = self.keys.entry(key.to_owned()).or_default();
        let number = writes.len();
        writes.push(Write {
            value: (!is_deletion).then_some(number),
            machine: Some(machine),
            cluster: None,
            began: Instant::now(),
            ended: None,
            outcome: Outcome::Unknown,
        });
        number
    }

    pub(super) fn end(
        &mut self,
        key: &str,
        number: usize,
        outcome: Outcome,
        cluster: Option<Identity>,
    ) {
        let write = &mut self.keys.get_mut(key).unwrap()[number];
        write.ended = Some(Instant::now());
        write.outcome = outcome;
        write.cluster = cluster;
    }

    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &String> {
        self.keys.keys()
    }

    /// The machine that has made all writes, if there is one.
    pub(super) fn only_writer(&self) -> Option<usize> {
        let mut machines = self.keys.values().flatten().map(|it| it.machine);
        let first = machines.next()?;
        first.filter(|_| machines.all(|it| it == first))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.keys.values().flatten().all(|it| it.ended.is_some())
    }

    /// The machine's process has ended, so its unfinished writes take effect now or never.
    pub(super) fn on_ended(&mut self, machine: usize) {
        for write in self.writes_of(machine) {
            write.ended.get_or_insert(Instant::now());
        }
    }

    /// A member of `cluster` has confirmed that it has all of the machine's writes.
    pub(super) fn on_handoff(&mut self, machine: usize, cluster: Option<Identity>) {
        let lost = self.losses.iter().filter(|it| it.0 == machine);
        let lost_at = lost.map(|it| it.1).max();
        for write in self.writes_of(machine) {
            let is_held = write.cluster == cluster && Some(write.began) > lost_at;
            if is_held && write.outcome == Outcome::OnOneDisk {
                write.outcome = Outcome::OnTwoDisks;
            }
        }
    }

    /// The cluster has lost what the machine had stored until this time.
    pub(super) fn on_lost(&mut self, machine: usize, until: Instant) {
        self.losses.push((machine, until));
    }

    pub(super) fn has_losses(&self) -> bool {
        !self.losses.is_empty()
    }

    /// Records that each of the `members` of a cluster has stored exactly these values.
    pub(super) fn settle(
        &mut self,
        values: &BTreeMap<String, usize>,
        cluster: Option<Identity>,
        members: usize,
    ) {
        self.losses.clear();
        for (key, writes) in &mut self.keys {
            for write in writes
                .iter_mut()
                .filter(|it| it.outcome != Outcome::Refused)
            {
                write.outcome = Outcome::Unknown;
            }
            writes.push(Write {
                value: values.get(key).copied(),
                machine: None,
                cluster,
                began: Instant::now(),
                ended: Some(Instant::now()),
                outcome: if members > 1 {
                    Outcome::OnTwoDisks
                } else {
                    Outcome::OnOneDisk
                },
            });
        }
    }

    pub(super) fn was_refused(&self, key: &str, value: usize) -> bool {
        self.keys[key][value].outcome == Outcome::Refused
    }

    /// The writes that must last, and that came after every write which could explain this value.
    pub(super) fn lost_writes(&self, key: &str, found: Value) -> impl Iterator<Item = &Write> {
        let writes = self.keys[key].iter();
        writes.filter(move |write| self.must_last(write) && !self.may_follow(key, found, write))
    }

    /// Whether the key can have this value after `write`, because some write that gives it is not earlier.
    pub(super) fn may_follow(&self, key: &str, value: Value, write: &Write) -> bool {
        self.keys[key].iter().any(|other| {
            other.value == value && other.outcome != Outcome::Refused && !other.precedes(write)
        })
    }

    /// Whether a node that has `new` has replaced or deleted `old`.
    pub(super) fn replaces(&self, key: &str, new: Value, old: usize) -> bool {
        let writes = &self.keys[key];
        let is_later =
            |write: &Write| write.value == new && !self.may_follow(key, Some(old), write);
        match new {
            Some(number) => is_later(&writes[number]),
            // A key can also be missing because the node has never received it.
            None => writes.iter().any(|it| self.must_last(it) && is_later(it)),
        }
    }

    fn must_last(&self, write: &Write) -> bool {
        let losses = self.losses.iter().filter(|it| it.1 >= write.began);
        let mut lost = losses.map(|it| it.0);
        match write.outcome {
            Outcome::Unknown | Outcome::Refused => false,
            Outcome::OnOneDisk => lost.all(|it| write.machine.is_some_and(|own| own != it)),
            Outcome::OnTwoDisks => lost.next().is_none_or(|first| lost.all(|it| it == first)),
        }
    }

    fn writes_of(&mut self, machine: usize) -> impl Iterator<Item = &mut Write> {
        let writes = self.keys.values_mut().flatten();
        writes.filter(move |it| it.machine == Some(machine))
    }
}

impl Write {
    fn precedes(&self, other: &Self) -> bool {
        self.ended.is_some_and(|ended| ended < other.began)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::ms;

    async fn write(ledger: &mut Ledger, machine: usize, is_deletion: bool, outcome: Outcome) {
        let number = ledger.begin("key", machine, is_deletion);
        ledger.end("key", number, outcome, None);
        tokio::time::sleep(ms(1)).await;
    }

    fn allowed(ledger: &Ledger) -> Vec<Value> {
        let values = [None, Some(0), Some(1), Some(2)].into_iter();
        values
            .filter(|it| ledger.lost_writes("key", *it).next().is_none())
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_on_two_disks_must_last_until_two_machines_are_lost() {
        let mut ledger = Ledger::default();
        write(&mut ledger, 0, false, Outcome::Unknown).await;
        write(&mut ledger, 0, false, Outcome::OnTwoDisks).await;
        write(&mut ledger, 1, false, Outcome::Unknown).await;
        write(&mut ledger, 1, true, Outcome::Refused).await;
        for machine in [0, 0] {
            ledger.on_lost(machine, Instant::now());
            assert_eq!(allowed(&ledger), [Some(1), Some(2)]);
        }
        ledger.on_lost(2, Instant::now());
        assert_eq!(allowed(&ledger), [None, Some(0), Some(1), Some(2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_deletion_on_one_disk_must_last_as_long_as_that_disk() {
        let mut ledger = Ledger::default();
        write(&mut ledger, 0, false, Outcome::OnTwoDisks).await;
        write(&mut ledger, 0, true, Outcome::OnOneDisk).await;
        assert_eq!(allowed(&ledger), [None]);
        ledger.on_lost(0, Instant::now());
        assert_eq!(allowed(&ledger), [None, Some(0)]);
    }
}
