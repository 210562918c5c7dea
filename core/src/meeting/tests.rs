//! Checks the decision for every combination of facts that can occur.

use super::decision::{Decision, decide};
use super::facts::{Asker, Command, Discovered, Invitation, Link, Local, Reply, Seed};
use crate::formation::Cause;
use crate::local::History;
use crate::member::Instance;
use crate::message::ClusterTag;
use crate::voting::SideStanding::{self, *};
use crate::voting::{Background, Introduction, Ties};

const STANDINGS: [SideStanding; 5] = [New, Stale, Forming, Lone, Established];

fn flags<const N: usize>() -> impl Iterator<Item = [bool; N]> {
    (0..1 << N).map(|bits| std::array::from_fn(|bit| bits >> bit & 1 == 1))
}

fn history(number: u64) -> Option<Instance> {
    Some(Instance::new(number, 0))
}

fn locals() -> Vec<Local> {
    let mut kinds = vec![(History::None, New, Ties::Free)];
    for standing in STANDINGS {
        kinds.push((History::Unvoted, standing, Ties::Free));
        if standing.has_voted() {
            kinds.push((History::Founded, standing, Ties::Founder));
            kinds.extend([Ties::Free, Ties::Bound].map(|ties| (History::Joined, standing, ties)));
        }
    }
    let with_flags = |(origin, standing, ties)| {
        flags().map(
            move |[has_keys, has_new_secret, autoheal, has_past]| Local {
                standing,
                ties,
                origin,
                history: history(1).filter(|_| origin != History::None),
                has_keys,
                has_new_secret,
                has_run_alone: has_past && origin == History::None,
                has_left_before: has_past && origin != History::None,
                autoheal,
            },
        )
    };
    kinds.into_iter().flat_map(with_flags).collect()
}

/// Seeds that have replied truthfully, each with its standing.
fn seeds() -> Vec<(Seed, SideStanding)> {
    let mut seeds = Vec::new();
    for standing in STANDINGS {
        let ties = [Ties::Free, Ties::Founder, Ties::Bound];
        for &ties in &ties[..if standing.has_voted() { 3 } else { 1 }] {
            for [is_foreign, has_peers, has_keys, knows_local] in flags() {
                let reply = Reply::Given(Background {
                    cluster: ClusterTag(0),
                    history: history(1 + u64::from(is_foreign)).filter(|_| standing != New),
                    has_voted: standing.has_voted(),
                    introduction: Introduction { standing, ties },
                });
                let has_quorum = standing >= Lone;
                if !(standing == Lone && has_peers) {
                    seeds.push((
                        Seed {
                            has_quorum,
                            has_peers,
                            has_keys,
                            knows_local,
                            reply,
                        },
                        standing,
                    ));
                }
            }
        }
    }
    seeds
}

fn links(local: &Local) -> Vec<Link> {
    let mut links = Vec::new();
    for [is_same_id, is_member] in flags() {
        let mut add = |asker| {
            links.push(Link {
                is_same_id,
                is_member,
                asker,
            });
        };
        for [is_held, cluster_has_keys, is_declined] in flags() {
            add(Asker::Operator(Command {
                is_held,
                cluster_has_keys,
                is_declined,
            }));
        }
        add(Asker::Rejoin);
        let stranded = local.history.is_none().then_some(Cause::Stranded);
        for cause in [Cause::Listed, Cause::Yielded].into_iter().chain(stranded) {
            for invitation in [Invitation::None, Invitation::Open, Invitation::Declined] {
                for [may_move, lists_seed, knows_member, prefers_another] in flags() {
                    let can_occur = (lists_seed || cause == Cause::Yielded)
                        && knows_member
                            == (local.standing.has_voted() && (knows_member || is_member));
                    if can_occur {
                        add(Asker::Discovery(Discovered {
                            cause,
                            may_move,
                            invitation,
                            lists_seed,
                            knows_member,
                            prefers_another,
                        }));
                    }
                }
            }
        }
    }
    links
}

struct Case<'a> {
    local: &'a Local,
    seed: &'a Seed,
    /// The seed's.
    standing: SideStanding,
    link: &'a Link,
    decision: Decision,
}

impl Case<'_> {
    fn found(&self) -> Option<Discovered> {
        match self.link.asker {
            Asker::Discovery(found) => Some(found),
            Asker::Operator(_) | Asker::Rejoin => None,
        }
    }

    /// The request of discovery, if it has led to another cluster id.
    fn found_elsewhere(&self) -> Option<Discovered> {
        self.found().filter(|_| !self.link.is_same_id)
    }

    /// The explicit join, if it leads from a working cluster with discovery to a single node.
    fn slip(&self) -> Option<Command> {
        let Asker::Operator(command) = self.link.asker else {
            return None;
        };
        let is_single = self.standing >= Lone && !self.seed.has_peers && !self.link.is_same_id;
        let is_held = command.is_held && self.local.standing == Established;
        (is_held && is_single && !self.moves_alone()).then_some(command)
    }

    fn moves_alone(&self) -> bool {
        self.has_foreign_keys() && !self.link.is_member
    }

    fn joins(&self) -> bool {
        matches!(self.decision, Decision::Join(_))
    }

    fn has_foreign_keys(&self) -> bool {
        self.local.has_voted_with_keys()
            && self.seed.has_keys
            && self.standing.has_voted()
            && self.seed.background().unwrap().history != self.local.history
    }

    fn with_reply(&self, reply: Reply) -> Decision {
        decide(
            self.local,
            &Seed {
                reply,
                ..*self.seed
            },
            self.link,
        )
    }
}

/// `holds` returns `None` for the cases that it is not about.
fn check(holds: impl Fn(&Case<'_>) -> Option<bool>) {
    let (seeds, mut has_applied) = (seeds(), false);
    for local in &locals() {
        for link in &links(local) {
            for &(ref seed, standing) in &seeds {
                let decision = decide(local, seed, link);
                let result = holds(&Case {
                    local,
                    seed,
                    standing,
                    link,
                    decision,
                });
                assert!(
                    result != Some(false),
                    "{decision:?} {local:?} {seed:?} {link:?}"
                );
                has_applied |= result.is_some();
            }
        }
    }
    assert!(has_applied);
}

#[test]
fn a_node_asks_once_and_whenever_the_reply_could_change_who_moves() {
    let moves = |decision| match decision {
        Decision::Join(terms) => Ok(terms.moves_alone),
        Decision::Defer => Ok(false),
        other => Err(other),
    };
    check(|case| Some(![case.decision, case.with_reply(Reply::Missing)].contains(&Decision::Ask)));
    check(|case| {
        let unasked = case.with_reply(Reply::NotAsked);
        (unasked != Decision::Ask).then(|| moves(unasked) == moves(case.decision))
    });
}

#[test]
fn discovery_moves_no_node_down_or_out_of_its_ties_or_to_a_seed_that_it_has_invited() {
    check(|case| {
        let found = case.found_elsewhere().filter(|_| case.joins())?;
        Some(
            found.may_move
                && case.standing >= case.local.standing
                && (case.local.ties != Ties::Bound || found.knows_member)
                && found.invitation != Invitation::Open,
        )
    });
}

#[test]
fn a_node_with_nothing_to_lose_joins_a_ready_side() {
    check(|case| {
        let found = case
            .found()
            .filter(|it| it.may_move && it.invitation != Invitation::Open)?;
        let may_defer = found.prefers_another && case.local.origin == History::None;
        (!case.local.standing.has_voted() && !case.local.has_keys && case.seed.has_quorum)
            .then(|| case.joins() || (may_defer && case.decision == Decision::Defer))
    });
}

#[test]
fn the_parts_of_one_cluster_reunite() {
    check(|case| {
        let is_one = case.local.history? == case.seed.background()?.history?;
        (is_one && case.link.is_same_id).then_some(matches!(case.decision,
            Decision::Join(terms) if !(terms.is_other_history || terms.mixes_keys || terms.moves_alone)))
    });
}

#[test]
fn a_lower_side_is_invited_and_only_discovery_repeats_that() {
    check(|case| {
        let found = case.found_elsewhere().filter(|it| it.may_move)?;
        let is_due = found.invitation == Invitation::None
            || (found.invitation, found.cause) == (Invitation::Open, Cause::Listed);
        (case.local.standing == Established && !case.standing.has_voted() && !case.seed.has_keys)
            .then_some(
                case.decision
                    == if is_due {
                        Decision::Invite
                    } else {
                        Decision::Stay
                    },
            )
    });
}

#[test]
fn a_reused_host_takes_no_keys_to_strangers() {
    check(|case| {
        let found = case.found().filter(|it| it.may_move)?;
        let is_reused = case.local.has_new_secret && !found.knows_member && case.has_foreign_keys();
        Some(is_reused == (case.decision == Decision::WithholdKeys))
    });
}

#[test]
fn an_operator_is_obeyed_but_merges_no_clusters_that_both_have_keys() {
    check(|case| {
        (matches!(case.link.asker, Asker::Operator(_)) && case.slip().is_none()).then_some(
            matches!(case.decision, Decision::Join(terms) if terms.moves_alone == case.moves_alone()),
        )
    });
}

#[test]
fn a_held_member_moves_to_a_single_node_only_if_that_declines_and_no_key_is_at_stake() {
    check(|case| {
        let command = case.slip()?;
        let may_move = command.is_declined && !command.cluster_has_keys && !case.link.is_member;
        Some(if may_move {
            case.joins()
        } else {
            matches!(case.decision, Decision::Invite | Decision::Refuse)
        })
    });
}

#[test]
fn only_a_join_that_risks_the_keys_of_the_cluster_is_refused() {
    check(|case| {
        let risks_keys = case.slip().is_some_and(|command| {
            command.cluster_has_keys && (case.seed.has_keys || command.is_declined)
        });
        Some((case.decision == Decision::Refuse) == (risks_keys && !case.link.is_member))
    });
}
