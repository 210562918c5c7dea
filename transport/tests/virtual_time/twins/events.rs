//! Assertions on the events of all nodes during one step of a test.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke::{Event, NodeName, Notice, PartitionKind, Received, Subscription};
use futures_util::FutureExt;

use super::testbed::Hosts;
use crate::common::ms;

/// The maximum difference between two reports of the same moment.
const TOLERANCE: Duration = ms(100);

/// The name and the events of each host's node.
pub(super) struct Events {
    names: Vec<NodeName>,
    notices: Vec<Vec<Arc<Notice>>>,
}

impl Events {
    /// Empties the subscriptions, each of which comes with the number of its host.
    pub(super) fn take(names: Vec<NodeName>, subscriptions: &mut [(usize, Subscription)]) -> Self {
        let mut notices = vec![Vec::new(); names.len()];
        for (n, subscription) in subscriptions {
            while let Some(Some(received)) = subscription.next().now_or_never() {
                let Received::Notice(notice) = received else {
                    panic!("{received:?}")
                };
                notices[*n].push(notice);
            }
        }
        Self { names, notices }
    }

    /// The events of host `n` that `is_wanted` selects.
    pub(super) fn of(&self, n: usize, is_wanted: impl Fn(&Event) -> bool) -> Vec<&Notice> {
        let notices = self.notices[n].iter().map(Arc::as_ref);
        notices.filter(|notice| is_wanted(&notice.event)).collect()
    }

    #[track_caller]
    pub(super) fn expect_none(&self, hosts: Hosts, is_wrong: impl Fn(&Event) -> bool) {
        for n in hosts {
            let wrong = self.of(n, &is_wrong);
            assert!(wrong.is_empty(), "{} saw {wrong:?}", self.names[n]);
        }
    }

    /// Asserts that no node on `side` saw a node on `side` as failed, left, removed or reaped.
    #[track_caller]
    pub(super) fn expect_none_failed_among(&self, side: Hosts) {
        let own = &self.names[side.clone()];
        self.expect_none(side, |event| match event {
            Event::MemberFailed { member, .. }
            | Event::MemberLeft(member)
            | Event::MemberRemoved(member)
            | Event::MemberForgotten(member) => own.contains(&member.name),
            _ => false,
        });
    }

    #[track_caller]
    pub(super) fn expect_quorum_kept(&self, hosts: Hosts) {
        self.expect_none(hosts, |event| *event == Event::QuorumLost);
    }

    /// Asserts that each node on `side` reported a partition from all other hosts, that its last such
    /// report has this `kind`, and that it then reported one heal, with this number of `sides`.
    #[track_caller]
    pub(super) fn expect_healed(&self, side: Hosts, kind: PartitionKind, sides: usize) {
        let (all, lost) = (self.names.len(), self.names.len() - side.len());
        for n in side.clone() {
            let notices = self.of(n, is_about_partition);
            let is_right =
                |detected: &Notice, healed: &Notice| match (&detected.event, &healed.event) {
                    (
                        Event::PartitionDetected(found),
                        Event::PartitionHealed {
                            lasted,
                            sides: merged,
                        },
                    ) => {
                        let began = detected.since.unwrap();
                        found.kind == kind
                            && found.unreachable.len() == lost
                            && (found.share - lost as f64 / all as f64).abs() < 0.01
                            && found.quorum == (side.len() > lost)
                            && began < detected.at
                            && are_close(began + *lasted, healed.at)
                            && *merged == sides
                    }
                    _ => false,
                };
            assert!(
                matches!(notices[..], [.., detected, healed] if is_right(detected, healed))
                    && self.heals(n).len() == 1,
                "{} saw {notices:#?}",
                self.names[n]
            );
        }
    }

    /// Asserts that each of these nodes reported one heal and no other partition event. The isolation of
    /// a single member is recognized only when that member returns.
    #[track_caller]
    pub(super) fn expect_isolation_healed(&self, hosts: Hosts) {
        for n in hosts {
            let notices = self.of(n, is_about_partition);
            let is_right = notices.len() == 1 && self.heals(n) == [2];
            assert!(is_right, "{} saw {notices:#?}", self.names[n]);
        }
    }

    /// Asserts that each partition that a node on `side` reported healed before the next began, and
    /// listed no member of that side as unreachable.
    #[track_caller]
    pub(super) fn expect_each_healed(&self, side: Hosts) {
        let own = &self.names[side.clone()];
        self.expect_none(side.clone(), |event| {
            matches!(event, Event::PartitionDetected(found) if found.unreachable.iter().any(|it| own.contains(it)))
        });
        for n in side {
            let notices = self.of(n, is_about_partition);
            // Only detections have a start time. Two with the same one are the same partition.
            let are_in_turn = notices.windows(2).all(|pair| {
                let both = pair[0].since.zip(pair[1].since);
                both.is_none_or(|(one, next)| are_close(one, next))
            });
            let has_ended = notices.last().is_none_or(|last| last.since.is_none());
            assert!(
                are_in_turn && has_ended,
                "{} saw {notices:#?}",
                self.names[n]
            );
        }
    }

    /// The number of sides in each heal that host `n` reported.
    pub(super) fn heals(&self, n: usize) -> Vec<usize> {
        let sides = |notice: &Arc<Notice>| match notice.event {
            Event::PartitionHealed { sides, .. } => Some(sides),
            _ => None,
        };
        self.notices[n].iter().filter_map(sides).collect()
    }
}

pub(super) fn is_about_partition(event: &Event) -> bool {
    matches!(
        event,
        Event::PartitionDetected(_) | Event::PartitionHealed { .. }
    )
}

pub(super) fn are_close(one: SystemTime, other: SystemTime) -> bool {
    one < other + TOLERANCE && other < one + TOLERANCE
}
