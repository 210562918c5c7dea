//! Describes how the nodes' member lists differ from the expected membership.

use std::collections::BTreeMap;

use super::protocol::{Health, Protocol};
use super::world::World;

/// Maximum number of members that are described individually.
const DESCRIBED_MAX: usize = 6;
/// Maximum number of nodes whose member lists are examined.
const OBSERVERS_MAX: usize = 1000;

impl<P: Protocol> World<P> {
    /// Describes how the member lists of `group` differ from having exactly that group as live
    /// members. Returns no lines if the nodes [agree](World::agree).
    pub fn differences(&self, group: &[usize]) -> Vec<String> {
        if self.agree(group) {
            return Vec::new();
        }
        let every = group.len().div_ceil(OBSERVERS_MAX).max(1);
        let observers: Vec<usize> = group.iter().copied().step_by(every).collect();
        let mut wrong = BTreeMap::new();
        for subject in 0..self.nodes.len() {
            let held = self.wrong_states(subject, group, &observers);
            if !held.is_empty() {
                wrong.insert(subject, held);
            }
        }
        if wrong.is_empty() {
            return vec!["all nodes list the same members, but incarnations differ".to_owned()];
        }
        let tell = |(&subject, held): (&usize, &BTreeMap<Health, usize>)| {
            let others = observers.iter().filter(|&&n| n != subject).count();
            self.describe_member(subject, held, others)
        };
        let mut told: Vec<String> = wrong.iter().take(DESCRIBED_MAX).map(tell).collect();
        let more = wrong.len() - told.len();
        told.extend((more > 0).then(|| format!("and {more} more members")));
        told
    }

    /// Number of observers that see `subject` in each unexpected state.
    fn wrong_states(
        &self,
        subject: usize,
        group: &[usize],
        observers: &[usize],
    ) -> BTreeMap<Health, usize> {
        let belongs = group.contains(&subject);
        let mut held = BTreeMap::new();
        for &observer in observers.iter().filter(|&&n| n != subject) {
            let health = self.health(observer, subject);
            if (health <= Health::Suspect) != belongs {
                *held.entry(health).or_default() += 1;
            }
        }
        held
    }

    fn describe_member(
        &self,
        subject: usize,
        held: &BTreeMap<Health, usize>,
        others: usize,
    ) -> String {
        let runs = match self.nodes[subject].is_running() {
            true => "is running",
            false => "is not running",
        };
        let held: Vec<String> = held
            .iter()
            .map(|(health, count)| format!("{} by {count}", word(*health)))
            .collect();
        let held = held.join(", ");
        format!("node {subject}, which {runs}, is seen as {held} of {others}")
    }
}

/// The name of a state in a description.
const fn word(health: Health) -> &'static str {
    match health {
        Health::Alive => "alive",
        Health::Suspect => "suspect",
        Health::Failed => "failed",
        Health::Left => "gone",
        Health::Removed => "removed",
        Health::Unknown => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Engine;
    use std::time::Duration;

    #[test]
    fn wrong_member_states_are_described_with_their_observer_counts() {
        let mut world = World::<Engine>::cluster(1, 4);
        assert_eq!(world.differences(&[0, 1, 2, 3]), [""; 0]);
        world.crash(3);
        assert_eq!(
            world.differences(&[0, 1, 2]),
            ["node 3, which is not running, is seen as alive by 3 of 3"]
        );
        world.run_for(Duration::from_secs(30));
        assert_eq!(world.differences(&[0, 1, 2]), [""; 0]);
        let many: Vec<usize> = (0..10).collect();
        let world = {
            let mut world = World::<Engine>::new(1);
            world.add_many(10);
            world
        };
        let told = world.differences(&many);
        assert_eq!(
            (told.len(), told[DESCRIBED_MAX].as_str()),
            (DESCRIBED_MAX + 1, "and 4 more members")
        );
        assert_eq!(
            told[0],
            "node 0, which is running, is seen as unknown by 9 of 9"
        );
    }
}
