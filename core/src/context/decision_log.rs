//! The decision log: what a node recently observed and decided about members.
//!
//! The log explains why a member is in its state: which nodes suspected it, which paths were tried,
//! and how it responded. It records suspicions, refutations, failure declarations and state
//! changes, but not packets, so an idle cluster adds nothing to it. It is diagnostic only and never
//! affects the protocol. Read it with [`Engine::findings`](crate::Engine::findings).
//!
//! A node keeps the newest [`FINDINGS_MAX`] entries, and at most [`FINDINGS_A_MEMBER_MAX`] about
//! one member, so that a flapping member does not displace the others.
//!
//! # Names
//!
//! `convoke why` merges the logs of several nodes, and its JSON lists their entries as `findings`. An
//! entry is a [`Finding`] in the engine. In the result of the `convoke` crate's `Node::why` it is a
//! `LogEntry`, and a `Witness` is one node's log.
//!
//! | JSON | Rust | Standard term |
//! |---|---|---|
//! | `"finding": "silent"` | [`What::Silent`] | Suspicion by this node |
//! | `"finding": "host_answered"`, `"host_silent"` | [`What::host_check`] | Host check |
//! | `"finding": "accused"` | [`What::Accused`] | Suspicion by another node |
//! | `"finding": "denied"` | [`What::Denied`] | Refutation by this node |
//! | `"finding": "convicted"` | [`What::Convicted`] | Failure declaration by this node; *confirm* in SWIM |
//! | `"finding": "believed"` | [`What::Believed`] | Failure declaration by another node |
//! | `"finding": "forgotten"` | [`What::Forgotten`] | Reaping |
//! | `"finding": "gave_way"` | [`What::GaveWay`] | Name conflict |
//! | `accusers`, `accusers_count` | `accusers` | The suspecting nodes, or their number |
//! | `"way": "trial"` | [`Way::Trial`] | Confirmation probe |
//! | `"way": "knock"` | [`Way::Knock`] | Port check |
//! | `refused` | `refused` | Port unreachable: a port check found the port closed |

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::member::Incarnation;
use crate::model::name::NodeName;
use crate::model::time::Instant;

/// Maximum number of entries in the decision log. The oldest is dropped first.
pub const FINDINGS_MAX: usize = 256;
/// Maximum number of entries about one member. Its oldest is dropped first.
pub const FINDINGS_A_MEMBER_MAX: usize = 32;

/// An entry of the decision log.
#[doc(alias = "decision log")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// When the entry was recorded.
    pub at: Instant,
    /// The member that the entry is about.
    pub about: NodeName,
    /// The member's incarnation that the entry refers to.
    pub incarnation: Incarnation,
    /// What was observed or decided.
    pub what: What,
}

/// An observation or decision about a member.
///
/// Nodes of different releases exchange these values, so the order of the variants is fixed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum What {
    /// The member did not respond to this node, which now suspects it. The exceptions are
    /// [`What::CRASH_HINT`] and [`What::host_check`].
    Silent {
        /// How this node checked the member.
        way: Way,
        /// Whether a port check also found the member's port closed.
        refused: bool,
    },
    /// Another node suspects the member.
    #[doc(alias = "suspected")]
    Accused {
        /// The suspecting node, or `None` if it is no longer known.
        by: Option<NodeName>,
        /// The node that forwarded the report, if it was a failure declaration that this node
        /// treated as a suspicion. `None` if the suspecting node sent it directly.
        via: Option<NodeName>,
        /// Whether the suspecting node found the member's port closed.
        refused: bool,
    },
    /// The member answered this node's confirmation probe, or the probe after a crash hint.
    Answered,
    /// The member answered a probe after its timeout, which cleared the suspicion. Only
    /// an overloaded node does this.
    AnsweredLate,
    /// The member refuted a suspicion. [`Finding::incarnation`] is its new incarnation.
    Refuted,
    /// Never recorded. It keeps the numbers of the following variants on the wire.
    #[doc(hidden)]
    Withdrawn,
    /// The suspicion ended without a refutation, and this node declared the member failed.
    #[doc(alias = "failure declaration")]
    Convicted {
        /// The nodes that suspected the member, including this one.
        accusers: Vec<NodeName>,
        /// Whether enough of them found the member's port closed.
        refused: bool,
    },
    /// This node accepted another node's report that the member failed.
    #[doc(alias = "accepted failure declaration")]
    Believed {
        /// The node that declared the failure, if known.
        by: Option<NodeName>,
        /// The node that delivered the report, if known.
        via: Option<NodeName>,
        /// Number of nodes that suspected the member, or 0 if unknown.
        accusers: u8,
        /// Whether enough of them found the member's port closed.
        refused: bool,
    },
    /// Another node reported the member as failed, and it did not answer this node's confirmation
    /// probe either. This node marked it failed.
    Confirmed,
    /// The member is alive again after it had failed or left.
    Returned,
    /// A new process runs under the member's name.
    Restarted,
    /// The member announced its leave or stop, or was found in another cluster.
    Left,
    /// An operator removed the member.
    Removed {
        /// The node that reported the removal, or `None` if this node executed the command.
        via: Option<NodeName>,
    },
    /// The member had failed or left, and was reaped from the member list.
    #[doc(alias = "reaped")]
    Forgotten,
    /// This node was suspected and refuted the suspicion. The entry is about the local node.
    #[doc(alias = "refuted")]
    Denied {
        /// The suspecting node, if known.
        by: Option<NodeName>,
    },
    /// Another process has this node's name, so this node continues alone. The entry is about the
    /// local node.
    #[doc(alias = "name conflict")]
    GaveWay,
    /// A process at another address took the name of a live member. Either the member moved, or two
    /// processes use one name.
    Replaced {
        /// The gossip address of the process that now has the name.
        at: SocketAddr,
    },
    /// The member was in the stored state when this node restarted, and has not been seen since.
    /// This node marked it failed.
    Missed {
        /// Whether a port check found the member's port closed.
        refused: bool,
    },
    /// The member had failed or left, and is alive again at another address. It moved, or another
    /// process took its name.
    Moved {
        /// The member's new gossip address.
        at: SocketAddr,
    },
    /// The member joined as a new member. Earlier entries with its name are from before it was
    /// removed or reaped.
    Admitted,
}

impl What {
    /// This node received a crash hint and is probing the member.
    ///
    /// No other entry has this value. It is a constant because peers skip a variant that they do not know.
    #[doc(hidden)]
    pub const CRASH_HINT: Self = Self::Silent {
        way: Way::Knock,
        refused: false,
    };

    /// This node checked whether the host of a suspect, `member`, accepts a TCP connection.
    ///
    /// For the same reason as [`What::CRASH_HINT`], this is no variant of its own. It is a probe with
    /// the member as the only relay, which no other entry is.
    #[doc(hidden)]
    pub fn host_check(member: &NodeName, answered: bool) -> Self {
        let host = |is_listed: bool| Vec::from_iter(is_listed.then(|| member.clone()));
        Self::Silent {
            way: Way::Probe {
                heard_nothing: host(answered),
                said_nothing: host(!answered),
            },
            refused: false,
        }
    }

    /// If this entry about `member` is a [host check](What::host_check), whether the host answered.
    #[doc(hidden)]
    pub fn host_answered(&self, member: &NodeName) -> Option<bool> {
        let is_it = |&answered: &bool| *self == Self::host_check(member, answered);
        [true, false].into_iter().find(is_it)
    }
}

/// How this node checked a member that did not respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Way {
    /// A regular probe: by datagram, by stream, and indirectly through other members.
    Probe {
        /// The relays that reported no ack from the member.
        heard_nothing: Vec<NodeName>,
        /// The relays that did not reply.
        said_nothing: Vec<NodeName>,
    },
    /// A confirmation probe, by datagram and by stream, after another node's report.
    #[doc(alias = "confirmation probe")]
    Trial,
    /// A port check found the port closed after this node already suspected the member. Also used
    /// by [`What::CRASH_HINT`].
    #[doc(alias = "port check")]
    Knock,
}

/// The findings of one node, oldest first.
#[derive(Debug, Default)]
pub(crate) struct DecisionLog {
    findings: VecDeque<Arc<Finding>>,
    /// The low bits of each finding's member id. A search reads these instead of every finding.
    tags: VecDeque<u16>,
    recorded: u64,
}

impl DecisionLog {
    pub(crate) fn record(&mut self, finding: Finding) {
        let tag = tag(&finding.about);
        let similar = self.tags.iter().filter(|&&held| held == tag).count();
        let is_full = similar >= FINDINGS_A_MEMBER_MAX
            && self.positions(&finding.about).count() >= FINDINGS_A_MEMBER_MAX;
        let oldest = is_full.then(|| self.positions(&finding.about).next());
        if let Some(oldest) = oldest.flatten() {
            self.findings.remove(oldest);
            self.tags.remove(oldest);
        }
        if self.findings.len() >= FINDINGS_MAX {
            self.findings.pop_front();
            self.tags.pop_front();
        }
        self.findings.push_back(Arc::new(finding));
        self.tags.push_back(tag);
        self.recorded += 1;
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = &Arc<Finding>> {
        self.findings.iter()
    }

    pub(crate) fn is_about(&self, name: &NodeName) -> bool {
        self.positions(name).next().is_some()
    }

    /// The positions of the findings about a member, oldest first.
    fn positions(&self, name: &NodeName) -> impl Iterator<Item = usize> {
        let wanted = tag(name);
        let tags = self.tags.iter().enumerate();
        tags.filter(move |&(at, &held)| held == wanted && self.findings[at].about == *name)
            .map(|(at, _)| at)
    }

    /// Number of findings ever recorded. It changes exactly when the findings do.
    pub(crate) fn recorded(&self) -> u64 {
        self.recorded
    }

    #[cfg(feature = "sim")]
    pub(crate) fn len(&self) -> usize {
        self.findings.len()
    }
}

fn tag(name: &NodeName) -> u16 {
    name.id().0 as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(member: usize, at: u64) -> Finding {
        Finding {
            at: Instant::from_micros(at),
            about: format!("n{member}@10.0.0.1").parse().unwrap(),
            incarnation: Incarnation(1),
            what: What::Answered,
        }
    }

    fn times(book: &DecisionLog, member: usize) -> Vec<u64> {
        let name = finding(member, 0).about;
        let about = book.findings().filter(|held| held.about == name);
        about.map(|held| held.at.as_micros()).collect()
    }

    #[test]
    fn a_flapping_member_does_not_displace_the_findings_about_others() {
        let mut book = DecisionLog::default();
        book.record(finding(1, 0));
        for at in 1..=1000 {
            book.record(finding(2, at));
        }
        assert_eq!(times(&book, 1), [0]);
        let newest: Vec<u64> = (1001 - FINDINGS_A_MEMBER_MAX as u64..=1000).collect();
        assert_eq!(times(&book, 2), newest);
        assert_eq!(book.recorded(), 1001);
    }

    #[test]
    fn a_full_log_keeps_the_newest_findings() {
        let mut book = DecisionLog::default();
        for member in 0..FINDINGS_MAX + 3 {
            book.record(finding(member, member as u64));
        }
        assert_eq!(book.findings().count(), FINDINGS_MAX);
        assert!(times(&book, 2).is_empty());
        assert_eq!(times(&book, 3), [3]);
    }
}
