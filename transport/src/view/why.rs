//! The failure detector's decision log, as [`Node::why`](crate::Node::why) collects it.
//!
//! Each node logs only its own probes and decisions, so several nodes are asked. They report the age of
//! each entry instead of its time, and the local node converts that to its own clock. The order therefore
//! does not depend on synchronized clocks, but each time is too late by the transit time of the response.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke_core::decision_log::{FINDINGS_A_MEMBER_MAX, Finding, What};
use convoke_core::{Incarnation, Instant, NodeId, NodeName, observers};
use serde::{Deserialize, Serialize};

use crate::error::RpcError;
use crate::view::{MemberView, View};

/// The maximum number of nodes that are asked, including the local node.
pub const WITNESSES_MAX: usize = 16;
/// Size limit of one node's findings, which must fit in one response. The oldest are left out.
const FINDINGS_BYTES_MAX: usize = 48 << 10;

/// One node's decision log about a member. It is unrelated to the witness of two sites, and to that of a
/// retraction.
#[doc(alias = "decision log")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    /// The node that was asked.
    pub node: NodeName,
    /// Its log entries, oldest first, or the reason why the request failed.
    pub answer: Result<Vec<LogEntry>, RpcError>,
}

/// One entry of a decision log.
#[doc(alias = "decision log entry")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// When the entry was logged, by the local system clock.
    pub at: SystemTime,
    /// The member's incarnation at that time.
    pub incarnation: Incarnation,
    /// What the node observed or decided.
    pub what: What,
}

/// The wire format of a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct WireFinding {
    age_us: u64,
    incarnation: Incarnation,
    what: What,
}

/// Encodes this node's findings about a member, oldest first. Each is encoded separately, so that a
/// reader can skip those that its version does not know.
pub(crate) fn tell(findings: &[Arc<Finding>], about: &NodeName, now: Instant) -> Vec<Vec<u8>> {
    let mut room = FINDINGS_BYTES_MAX;
    let newest_first = findings.iter().rev().filter(|held| held.about == *about);
    let mut encoded: Vec<Vec<u8>> = newest_first
        .map(|held| {
            let encoded = WireFinding {
                age_us: u64::try_from(now.since(held.at).as_micros()).unwrap_or(u64::MAX),
                incarnation: held.incarnation,
                what: held.what.clone(),
            };
            postcard::to_vec(&encoded).expect("a finding is plain data")
        })
        .take_while(|bytes| {
            let fits = bytes.len() <= room;
            room = room.saturating_sub(bytes.len());
            fits
        })
        .collect();
    encoded.reverse();
    encoded
}

/// Decodes findings that were received at `moment`. Unknown and excess ones are skipped.
pub(crate) fn read(encoded: &[Vec<u8>], moment: SystemTime) -> Vec<LogEntry> {
    let known = encoded.iter().take(FINDINGS_A_MEMBER_MAX);
    let known = known.filter_map(|bytes| postcard::from_bytes(bytes).ok());
    known
        .map(|encoded: WireFinding| LogEntry {
            at: moment
                .checked_sub(Duration::from_micros(encoded.age_us))
                .unwrap_or(SystemTime::UNIX_EPOCH)
                .max(SystemTime::UNIX_EPOCH),
            incarnation: encoded.incarnation,
            what: encoded.what,
        })
        .collect()
}

/// Chooses the running members to ask about a member, up to [`WITNESSES_MAX`] including this node.
/// The member itself comes first, then its observers, then those that suspected it according to the
/// local findings.
pub(crate) fn witnesses(
    view: &View,
    about: &NodeName,
    findings: &[Arc<Finding>],
) -> Vec<MemberView> {
    let running = || view.members.running().iter().map(|it| it.id);
    let accusers = findings.iter().filter(|held| held.about == *about);
    let candidates = [about.id()]
        .into_iter()
        .chain(observers(about.id(), running()))
        .chain(accusers.flat_map(|held| accusers_in(&held.what)))
        .chain(running());
    let mut seen = BTreeSet::from([view.local().id()]);
    let others = candidates.filter(|id| seen.insert(*id));
    let others = others.filter_map(|id| view.members.by_id(id));
    (others.filter(|member| member.state.is_running()))
        .take(WITNESSES_MAX - 1)
        .cloned()
        .collect()
}

fn accusers_in(what: &What) -> Vec<NodeId> {
    match what {
        What::Accused { by: Some(by), .. } | What::Believed { by: Some(by), .. } => vec![by.id()],
        What::Convicted { accusers, .. } => accusers.iter().map(NodeName::id).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn finding(about: &NodeName, secs: u64, what: What) -> Arc<Finding> {
        Arc::new(Finding {
            at: Instant::ORIGIN + Duration::from_secs(secs),
            about: about.clone(),
            incarnation: Incarnation(7),
            what,
        })
    }

    #[test]
    fn times_are_converted_to_the_callers_clock() {
        let (a, b) = (name("a@10.0.0.1"), name("b@10.0.0.1"));
        let findings = [
            finding(&a, 1, What::Answered),
            finding(&b, 2, What::Left),
            finding(&a, 3, What::Refuted),
        ];
        let encoded = tell(&findings, &a, Instant::ORIGIN + Duration::from_secs(10));
        let noon = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
        let read = read(&encoded, noon);
        let seen: Vec<_> = read
            .iter()
            .map(|t| (noon.duration_since(t.at).unwrap(), &t.what))
            .collect();
        let secs = Duration::from_secs;
        assert_eq!(
            seen,
            [(secs(9), &What::Answered), (secs(7), &What::Refuted)]
        );
    }

    #[test]
    fn the_longest_findings_fit_into_one_answer_and_the_newest_are_in_it() {
        let long = |n: usize| name(&format!("{}{n:02}@{}", "n".repeat(62), host()));
        let accusers: Vec<NodeName> = (0..16).map(long).collect();
        let about = long(99);
        let what = |refused| What::Convicted {
            accusers: accusers.clone(),
            refused,
        };
        let mut findings: Vec<_> = (1..FINDINGS_A_MEMBER_MAX as u64)
            .map(|at| finding(&about, at, what(false)))
            .collect();
        findings.push(finding(&about, 100, what(true)));
        let now = Instant::ORIGIN + Duration::from_secs(1000);
        let encoded = tell(&findings, &about, now);
        let bytes: usize = encoded.iter().map(Vec::len).sum();
        assert!(bytes <= FINDINGS_BYTES_MAX && encoded.len() > 5, "{bytes}");
        assert_eq!(
            read(&encoded, SystemTime::now()).pop().unwrap().what,
            what(true)
        );
    }

    fn host() -> String {
        let label = "h".repeat(49);
        [label.as_str(); 5].join(".")
    }

    #[test]
    fn unknown_or_excess_findings_are_skipped() {
        let about = name("a@10.0.0.1");
        let mut encoded = tell(&[finding(&about, 1, What::Left)], &about, Instant::ORIGIN);
        encoded.insert(0, vec![0, 7, 250, 1]);
        encoded.insert(0, Vec::new());
        let ancient = WireFinding {
            age_us: u64::MAX,
            incarnation: Incarnation(u64::MAX),
            what: What::Returned,
        };
        encoded.push(postcard::to_vec(&ancient).unwrap());
        let understood = read(&encoded, SystemTime::now());
        let whats: Vec<_> = understood.iter().map(|t| t.what.clone()).collect();
        assert_eq!(whats, [What::Left, What::Returned]);
        assert_eq!(understood[1].at, SystemTime::UNIX_EPOCH);
        let flood = vec![encoded[2].clone(); 1000];
        assert_eq!(read(&flood, SystemTime::now()).len(), FINDINGS_A_MEMBER_MAX);
    }
}
