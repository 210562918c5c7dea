use std::assert_matches;

use super::*;
use crate::context::Timer;
use crate::context::fixture::{CLUSTER, Fixture, at, contact, id, profile};
use crate::context::output::{Change, LeaveError, Target};
use crate::joining::formation::Formation;
use crate::model::member::{Admission, Fingerprint, Incarnation, Instance};
use crate::model::time::Instant;
use crate::wire::message::ClusterId;
use crate::wire::message::{Intent, JoinGranted, JoinRequest, Message, SeqNo};

fn idle() -> MembershipLifecycle {
    MembershipLifecycle::default()
}

fn formation() -> Formation {
    let membership = crate::Membership::founding(CLUSTER, Incarnation(0), false);
    Formation::new(Instant::ORIGIN, &membership)
}

/// A lone node that has asked node 1 to admit it, and the request's sequence number.
fn joining() -> (Fixture, MembershipLifecycle, SeqNo) {
    let (mut node, mut lifecycle) = (Fixture::new(1), idle());
    let deadline = node.cx().now + node.cx().config.join_timeout;
    lifecycle
        .join(&mut node.cx(), Target::Node(contact(1)), deadline)
        .unwrap();
    let [(_, Message::JoinRequest(request))] = &node.take().sent[..] else {
        panic!("a join sends one request");
    };
    (node, lifecycle, request.seq)
}

fn request(n: u8) -> JoinRequest {
    JoinRequest {
        side: Default::default(),
        seq: SeqNo(1),
        intent: Intent::Explicit,
        cluster_name: "test".into(),
        cluster: CLUSTER,
        size: 1,
        admitted: false,
        profile: profile(n),
    }
}

fn granted(seq: SeqNo) -> JoinGranted {
    JoinGranted {
        is_dead_end: false,
        side: Default::default(),
        seq,
        cluster: ClusterId(9),
        admission: Admission(1),
        floor: Incarnation(0),
        size: 1,
        quorum: true,
        members: vec![profile(1)],
    }
}

#[test]
fn a_node_that_has_admitted_its_target_ignores_the_grant_of_that_target() {
    let (mut node, mut lifecycle, seq) = joining();
    let request = JoinRequest {
        cluster: ClusterId(9),
        ..request(1)
    };
    let cx = &mut node.cx();
    let applicant = lifecycle.on_join_request(cx, &mut formation(), &contact(1), request, false);
    let grant = lifecycle.on_granted(cx, &contact(1), Fingerprint(0), granted(seq));
    assert!(applicant.is_some() && grant.is_none());
    lifecycle.on_member_added(cx, id(1));
    assert_eq!(node.take().signals, [Signal::JoinEnded(Ok(Keys::Kept))]);
}

#[test]
fn only_the_answer_to_the_pending_request_leads_to_another_cluster() {
    let (mut node, mut lifecycle, seq) = joining();
    for (seq, prepares) in [(SeqNo(seq.0 + 1), false), (seq, true)] {
        let cx = &mut node.cx();
        let grant = lifecycle.on_granted(cx, &contact(1), Fingerprint(0), granted(seq));
        if let Some(grant) = grant {
            lifecycle.prepare_join(cx, grant);
        }
        assert_eq!(lifecycle.is_preparing_join(), prepares);
    }
    assert_eq!(node.take().signals, [Signal::Prepare(Change::Join)]);
    assert_matches!(lifecycle.on_prepared(), Some(Prepared::SwitchCluster(_)));
}

#[test]
fn a_join_blocks_other_commands_until_it_times_out() {
    let (mut node, mut lifecycle, _) = joining();
    assert_eq!(
        lifecycle.prepare_leave(&mut node.cx(), true),
        Err(LeaveError::Busy)
    );
    node.expire(Timer::Join);
    assert!(!lifecycle.on_join_timer(&mut node.cx()) && lifecycle.is_idle());
    let timeout = JoinError::Timeout(node.shared.config.join_timeout);
    assert_eq!(node.take().signals, [Signal::JoinEnded(Err(timeout))]);
}

#[test]
fn only_an_accepted_command_ends_an_automatic_catch_up() {
    let (mut node, mut lifecycle) = (Fixture::new(2), idle());
    let grant = Grant {
        keys: Keys::Kept,
        message: JoinGranted {
            is_dead_end: false,
            side: Default::default(),
            seq: SeqNo(1),
            cluster: CLUSTER,
            admission: Admission(1),
            floor: Incarnation(0),
            size: 100,
            quorum: true,
            members: vec![profile(1)],
        },
        seed: contact(1),
        latency: Duration::ZERO,
        fingerprint: Fingerprint(1),
        deadline: None,
    };
    assert!(lifecycle.begin_catch_up(&grant, false, node.now));
    for (n, expected) in [
        (0, Err(JoinError::Myself)),
        (1, Err(JoinError::AlreadyInCluster)),
        (5, Ok(())),
    ] {
        let result = lifecycle.join(&mut node.cx(), Target::Node(contact(n)), at(10_000));
        assert_eq!(result, expected);
        assert_eq!(lifecycle.is_catching_up(), expected.is_err());
    }
}

#[test]
fn a_name_is_in_use_only_if_its_holder_answers() {
    for answers in [true, false] {
        let (mut node, mut lifecycle) = (Fixture::new(2), idle());
        let mut request = request(1);
        let duplicate = std::sync::Arc::make_mut(&mut request.profile);
        (duplicate.instance, duplicate.address) = (Instance::new(2, 2), contact(9).address);
        assert!(
            lifecycle
                .on_join_request(
                    &mut node.cx(),
                    &mut formation(),
                    &contact(1),
                    request,
                    false
                )
                .is_none()
        );
        if answers {
            lifecycle.on_name_check_ack(&mut node.cx(), &contact(1));
        }
        let applicant =
            lifecycle.on_name_check_timer(&mut node.cx(), &mut formation(), id(1), false);
        assert_eq!(applicant.is_none(), answers);
    }
}

#[test]
fn a_repeated_request_neither_postpones_a_name_check_nor_displaces_an_explicit_join() {
    let (mut node, mut lifecycle) = (Fixture::new(2), idle());
    let mut ends = Vec::new();
    for intent in [Intent::Return, Intent::Explicit, Intent::Return] {
        let mut request = JoinRequest {
            intent,
            ..request(1)
        };
        let moved = std::sync::Arc::make_mut(&mut request.profile);
        (moved.instance, moved.address) = (Instance::new(2, 2), contact(9).address);
        let cx = &mut node.cx();
        lifecycle.on_join_request(cx, &mut formation(), &contact(1), request, false);
        ends.push(cx.timers.at(Timer::NameCheck(id(1))).unwrap());
        node.now += Duration::from_millis(400);
    }
    assert_eq!(ends, [ends[0]; 3]);
    let applicant = lifecycle.on_name_check_timer(&mut node.cx(), &mut formation(), id(1), false);
    assert_eq!(applicant.unwrap().request.intent, Intent::Explicit);
}

#[test]
fn a_node_that_is_down_admits_only_known_members() {
    let (mut node, mut lifecycle) = (Fixture::new(2), idle());
    let admits = [1, 5].map(|n| {
        lifecycle
            .on_join_request(
                &mut node.cx(),
                &mut formation(),
                &contact(n),
                request(n),
                true,
            )
            .is_some()
    });
    assert_eq!(admits, [true, false]);
}

#[test]
fn a_leave_waits_for_acks_and_then_for_the_vote() {
    let (mut node, mut lifecycle) = (Fixture::new(3), idle());
    lifecycle.begin_leave(&mut node.cx(), Departure::Leave, &[id(1), id(2)]);
    for n in [1, 2] {
        assert_eq!(lifecycle.leave_outcome(&node.cx(), Duration::ZERO), None);
        lifecycle.on_leave_ack(&mut node.cx(), id(n));
    }
    assert_eq!(lifecycle.leave_outcome(&node.cx(), Duration::MAX), None);
    assert_eq!(
        lifecycle.leave_outcome(&node.cx(), Duration::ZERO),
        Some(Departure::Leave)
    );
}
