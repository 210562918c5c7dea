//! Exhaustive exploration of the voting rule, within bounds.
//!
//! The search runs the production `VoteRecord`, `Round`, `Answers` and `VoterSet`, and checks that
//!
//! 1. no voter set has two successors,
//! 2. two disjoint sides can never both be confirmed, each by a quorum of voters that share a version
//!    and have no pending proposal, and
//! 3. every quorum of a replaced set has a voter that has adopted a later set, or that asks for a new
//!    vote because it has accepted a proposal or lost its record. A replaced set thus cannot keep a
//!    quorum unnoticed, so a voter that restarts with its record needs no new vote.
//!
//! The module `leases` explores leader elections across a change of voters.
//!
//! # Faults
//!
//! Every request and every chosen set stays in flight, so it may arrive at any time, repeatedly, or
//! never. A proposer may act on any subset of the answers sent to it, which it receives in one fixed
//! order. It may also never act again, which models a crash. A restarted proposer is modelled as another
//! ballot. One node may lose its record at any time, unless it has been a quorum by itself.
//!
//! A successor may drop or keep any voter. This covers leavers that keep their seats, and
//! `force-leave` by vote. It may also raise the generation, as a proposal that an earlier release stored can.
//!
//! # Bounds
//!
//! All nodes start as the voters of one set. Each scope is searched to its end, but the dimensions
//! are not all combined: scopes with more nodes have fewer ballots, changes or candidate sets. The
//! tests below list them. By default, at most three ballots compete for one change, and there are at
//! most two consecutive changes. With four or five nodes, at most two ballots compete, and they choose
//! between two disjoint sets. `TESTS_LONG=1` adds scopes beyond these limits.
//!
//! # Not modelled
//!
//! `VotingState` is not run: the model restates its version check and its exclusion of pending voters.
//! Records are stored at once, and liveness is checked only as reachability. The model omits time, the
//! failure detector, confirmation by a neighbour, bootstrap, a cluster that was formed twice, suspended
//! voting, and `force-leave` without quorum.

mod cluster;
mod leases;
mod scope;
mod search;
mod table;

use std::collections::BTreeSet;

use cluster::{Milestone, Violation};
use scope::Rule::{Alternating, KeepOldest, Majority, OldestBreaksTies};
use scope::{Defect, Nodes, Rule, Scope};
use search::explore;

const RULES: &[Rule] = &[Majority, OldestBreaksTies, KeepOldest, Alternating];

/// A scope that allows any successor, and in which no node loses its record.
fn scope(nodes: usize, ballots: &'static [u32]) -> Scope {
    Scope {
        nodes,
        rule: Majority,
        ballots,
        successors: None,
        may_lose: 0,
        outranks: false,
        defect: None,
    }
}

impl Scope {
    fn among(self, successors: &'static [Nodes]) -> Self {
        Self {
            successors: Some(successors),
            ..self
        }
    }

    fn outranking(self) -> Self {
        Self {
            outranks: true,
            ..self
        }
    }

    fn losing(self, may_lose: Nodes) -> Self {
        Self { may_lose, ..self }
    }
}

fn is_long() -> bool {
    std::env::var_os("TESTS_LONG").is_some_and(|value| value == "1")
}

/// Explores each scope under each of its rules. Together they must reach every milestone.
fn verify(scopes: &[(Scope, &[Rule])], long: &[(Scope, &[Rule])]) {
    let mut reached = BTreeSet::new();
    for &(scope, rules) in scopes.iter().chain(long.iter().filter(|_| is_long())) {
        for &rule in rules {
            reached.extend(verify_scope(Scope { rule, ..scope }));
        }
    }
    assert!(reached.contains(&Milestone::MinorityConfirmed));
    assert!(reached.contains(&Milestone::ConfirmedWithLostRecord));
}

#[expect(
    clippy::print_stdout,
    reason = "`--nocapture` shows the size of each search"
)]
fn verify_scope(scope: Scope) -> BTreeSet<Milestone> {
    let explored = explore(scope)
        .unwrap_or_else(|found| panic!("{:?} in {scope:?}\n{}", found.violation, found.trace));
    println!("{} states in {scope:?}", explored.states);
    let contended = scope.ballots.iter().any(|&ballots| ballots > 1);
    for (milestone, expected) in [
        (Milestone::LastSetConfirmed, true),
        (Milestone::BallotRejected, contended),
        (Milestone::EarlierProposalResumed, contended),
        (Milestone::AcceptedProposalLost, scope.may_lose != 0),
    ] {
        assert_eq!(
            explored.milestones.contains(&milestone),
            expected,
            "{milestone:?} in {scope:?}"
        );
    }
    explored.milestones
}

#[test]
fn three_nodes_never_have_two_quorums() {
    const PAIRS: &[Nodes] = &[0b011, 0b110];
    verify(
        &[
            (scope(3, &[2]).losing(0b111), &[OldestBreaksTies]),
            (scope(3, &[3]).among(PAIRS), &[Majority]),
            (scope(3, &[2, 2]).among(PAIRS), &[Alternating]),
            (scope(3, &[1, 1]).losing(0b111), RULES),
            (scope(3, &[2]).among(PAIRS).outranking(), RULES),
            (
                scope(3, &[1, 1]).among(PAIRS).losing(0b111).outranking(),
                RULES,
            ),
        ],
        &[
            (scope(3, &[2, 1]), RULES),
            (scope(3, &[1, 1, 1]).losing(0b111), &[Alternating]),
        ],
    );
}

#[test]
fn four_nodes_never_have_two_quorums() {
    const HALVES: &[Nodes] = &[0b0011, 0b1100];
    verify(
        &[
            (scope(4, &[2]).among(HALVES), RULES),
            (
                scope(4, &[2]).among(HALVES).losing(0b0001),
                &[OldestBreaksTies],
            ),
            (scope(4, &[1]).losing(0b1111), RULES),
            (scope(4, &[1, 1]), &[Majority, Alternating]),
        ],
        &[
            (scope(4, &[2]), &[Majority, OldestBreaksTies]),
            (scope(4, &[1, 1]).losing(0b1001), &[Alternating]),
        ],
    );
}

#[test]
fn five_nodes_never_have_two_quorums() {
    const SIDES: &[Nodes] = &[0b00011, 0b11100];
    verify(
        &[
            (scope(5, &[2]).among(SIDES), &[Majority, KeepOldest]),
            (scope(5, &[1]).losing(0b10001), &[Majority, KeepOldest]),
            (scope(5, &[1, 1]).among(&[0b00011, 0b11100, 0b01111]), RULES),
        ],
        &[
            (scope(5, &[2]).among(SIDES).losing(0b00001), &[KeepOldest]),
            (scope(5, &[1, 1]), &[Alternating]),
        ],
    );
}

fn violation(defect: Defect, scope: Scope) -> Option<Violation> {
    let found = explore(Scope {
        defect: Some(defect),
        ..scope
    });
    found.err().map(|counterexample| counterexample.violation)
}

#[test]
fn a_promise_that_omits_the_accepted_proposal_is_caught() {
    let found = violation(Defect::PromiseOmitsProposal, scope(3, &[2]));
    assert_eq!(found, Some(Violation::TwoSuccessors));
}

#[test]
fn confirmation_by_a_pending_voter_is_caught() {
    let found = violation(Defect::PendingVoterConfirms, scope(3, &[1]));
    assert_eq!(found, Some(Violation::TwoSidesConfirmed));
}

#[test]
fn counting_a_voter_that_lost_its_record_is_caught() {
    let found = violation(Defect::LostRecordCounts, scope(3, &[1]).losing(0b111));
    assert_eq!(found, Some(Violation::TwoSidesConfirmed));
}

#[test]
fn a_restart_without_a_record_and_without_a_vote_is_caught() {
    let found = violation(Defect::LostRecordIsQuiet, scope(3, &[1]).losing(0b111));
    assert_eq!(found, Some(Violation::ReplacedSetKept));
}

#[test]
fn a_removal_without_a_vote_is_caught() {
    let found = violation(Defect::RemovalWithoutVote, scope(5, &[1]));
    assert_eq!(found, Some(Violation::TwoSidesConfirmed));
}

#[test]
fn a_tie_that_both_halves_win_is_caught() {
    let found = violation(Defect::HalfIsQuorum, scope(4, &[1]));
    assert_eq!(found, Some(Violation::TwoSidesConfirmed));
}

/// The older of two voters is a quorum alone. It chooses a successor without the other voter, loses
/// its record, and then confirms the old set.
#[test]
fn safety_requires_that_no_whole_quorum_loses_its_records() {
    let scope = Scope {
        rule: OldestBreaksTies,
        ..scope(3, &[1, 1]).among(&[0b011, 0b100]).losing(0b001)
    };
    assert!(explore(scope).is_ok());
    assert_eq!(
        violation(Defect::QuorumLosesRecord, scope),
        Some(Violation::TwoSidesConfirmed)
    );
}
