//! The soak test's schedule, which depends only on the seed and the length.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use convoke_tests::Cut;
use convoke_tests::cluster::HOSTS;
use fastrand::Rng;

/// The host whose node never leaves. Nodes that left rejoin through it.
const ANCHOR: u8 = 1;
/// The hosts whose processes last the whole run, so that a leak has time to show. The schedule
/// pauses these nodes instead of killing them or making them leave. In a partition with two sides,
/// the first host is usually on the larger side and the second on the smaller.
pub(crate) const STEADY: [u8; 2] = [6, 12];
/// Time between two steps, in milliseconds.
const PAUSE: std::ops::Range<u64> = 300..5_000;
/// Maximum number of nodes that are killed, paused or outside the cluster at the same time.
const AWAY_MAX: usize = 5;

/// A fault, a repair or a command. Nodes are identified by their host's number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Replaces the current partition with this one.
    Cut(Cut),
    /// Heals the partition.
    Mend,
    /// Sets the packet loss, in percent.
    Lose(u8),
    /// Kills the node.
    Kill(u8),
    /// Restarts the node.
    Start(u8),
    /// Pauses the node.
    Freeze(u8),
    /// Resumes the node.
    Thaw(u8),
    /// Makes the node leave its cluster and continue alone.
    Leave(u8),
    /// Joins the node to [`ANCHOR`].
    Join(u8),
}

/// Why a node is unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Away {
    Dead,
    Frozen,
    Gone,
}

/// The steps, each with its time from the start of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Schedule(pub(crate) Vec<(Duration, Step)>);

impl Schedule {
    /// Generates the schedule of a seed.
    pub(crate) fn draw(seed: u64, length: Duration) -> Self {
        let mut rng = Rng::with_seed(seed);
        let mut away = BTreeMap::new();
        let mut steps = Vec::new();
        let mut at = Duration::ZERO;
        loop {
            at += Duration::from_millis(rng.u64(PAUSE));
            if at >= length {
                return Self(steps);
            }
            steps.push((at, step(&mut rng, &mut away)));
        }
    }
}

fn step(rng: &mut Rng, away: &mut BTreeMap<u8, Away>) -> Step {
    match rng.u8(..100) {
        0..20 => Step::Cut(cut(rng)),
        20..35 => Step::Mend,
        35..40 => Step::Lose(rng.u8(5..=30)),
        40..45 => Step::Lose(0),
        45..75 if away.len() < AWAY_MAX => go(rng, away),
        _ => come(rng, away).unwrap_or(Step::Mend),
    }
}

fn go(rng: &mut Rng, away: &mut BTreeMap<u8, Away>) -> Step {
    let here: Vec<u8> = (1..=HOSTS).filter(|n| !away.contains_key(n)).collect();
    let host = here[rng.usize(..here.len())];
    let (how, step) = match rng.u8(..3) {
        _ if STEADY.contains(&host) => (Away::Frozen, Step::Freeze(host)),
        0 if host != ANCHOR => (Away::Gone, Step::Leave(host)),
        1 => (Away::Frozen, Step::Freeze(host)),
        _ => (Away::Dead, Step::Kill(host)),
    };
    away.insert(host, how);
    step
}

fn come(rng: &mut Rng, away: &mut BTreeMap<u8, Away>) -> Option<Step> {
    let hosts: Vec<u8> = away.keys().copied().collect();
    let host = *hosts.get(rng.usize(..hosts.len().max(1)))?;
    Some(match away.remove(&host)? {
        Away::Dead => Step::Start(host),
        Away::Frozen => Step::Thaw(host),
        Away::Gone => Step::Join(host),
    })
}

fn cut(rng: &mut Rng) -> Cut {
    let one = rng.u8(1..=HOSTS);
    let other = (one + rng.u8(..HOSTS - 1)) % HOSTS + 1;
    let edge = rng.u8(1..HOSTS);
    let (below, above) = (1..=edge, edge + 1..=HOSTS);
    match rng.u8(..5) {
        0 => Cut::between(&(one..=one), &(other..=other)),
        1 => Cut::one_way(&(one..=one), &(1..=HOSTS)),
        2 => Cut::one_way(&(1..=HOSTS), &(one..=one)),
        3 => Cut::sides(&[1..=4, 5..=8, 9..=12]),
        _ => Cut::sides(&[below, above]),
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cut(cut) => write!(f, "cut {cut}"),
            Self::Mend => f.write_str("mend"),
            Self::Lose(percent) => write!(f, "lose {percent} %"),
            Self::Kill(n) => write!(f, "kill {n}"),
            Self::Start(n) => write!(f, "start {n}"),
            Self::Freeze(n) => write!(f, "freeze {n}"),
            Self::Thaw(n) => write!(f, "thaw {n}"),
            Self::Leave(n) => write!(f, "leave {n}"),
            Self::Join(n) => write!(f, "join {n}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_seed_determines_the_schedule() {
        let minute = Duration::from_secs(60);
        assert_eq!(Schedule::draw(7, minute), Schedule::draw(7, minute));
        assert_ne!(Schedule::draw(7, minute), Schedule::draw(8, minute));
    }

    #[test]
    fn the_only_step_for_an_unavailable_node_is_its_return() {
        for seed in 0..200 {
            let mut away = BTreeMap::new();
            for (_, step) in Schedule::draw(seed, Duration::from_secs(600)).0 {
                match step {
                    Step::Kill(n) => assert_eq!(away.insert(n, Away::Dead), None),
                    Step::Freeze(n) => assert_eq!(away.insert(n, Away::Frozen), None),
                    Step::Leave(n) => assert_eq!(away.insert(n, Away::Gone), None),
                    Step::Start(n) => assert_eq!(away.remove(&n), Some(Away::Dead)),
                    Step::Thaw(n) => assert_eq!(away.remove(&n), Some(Away::Frozen)),
                    Step::Join(n) => assert_eq!(away.remove(&n), Some(Away::Gone)),
                    Step::Cut(_) | Step::Mend | Step::Lose(_) => {}
                }
                assert!(away.len() <= AWAY_MAX);
                assert_ne!(away.get(&ANCHOR), Some(&Away::Gone));
                for steady in STEADY {
                    assert_matches!(away.get(&steady), None | Some(Away::Frozen));
                }
            }
        }
    }
}
