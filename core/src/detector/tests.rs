use std::assert_matches;

use super::*;
use crate::context::fixture::{Fixture, contact, failed, id, life};
use crate::wire::message::Message;

fn detector(size: u8) -> (Fixture, Detector) {
    let mut node = Fixture::new(size);
    let detector = Detector::new(&mut node.cx());
    (node, detector)
}

fn fire(node: &mut Fixture, detector: &mut Detector, timer: Timer) -> Option<Decision> {
    node.expire(timer);
    detector.on_timer(&mut node.cx(), timer, None)
}

/// Starts a probe of member 1 and returns its sequence number.
fn probe(node: &mut Fixture, detector: &mut Detector) -> SeqNo {
    let Detector {
        prober,
        seen,
        investigations,
        ..
    } = detector;
    prober.probe_now(&mut node.cx(), seen, investigations.suspects(), [id(1)]);
    match &node.take().sent[..] {
        [(_, Message::Ping(ping))] => ping.seq,
        other => panic!("{other:?}"),
    }
}

/// Lets a probe run out without an ack.
fn time_out(node: &mut Fixture, detector: &mut Detector, seq: SeqNo) -> Option<Decision> {
    (0..3).find_map(|_| fire(node, detector, Timer::ProbeStage(seq)))
}

/// Makes member 1 a suspect by a failed probe.
fn suspect(node: &mut Fixture, detector: &mut Detector) {
    let seq = probe(node, detector);
    let Some(Decision::Suspect(report)) = time_out(node, detector, seq) else {
        panic!("a failed probe leads to a report");
    };
    node.shared.roster.set_suspected(node.now, id(1), true);
    detector.on_marked(&mut node.cx(), &report, true);
}

fn ack(node: &mut Fixture, detector: &mut Detector, seq: SeqNo) -> Vec<Decision> {
    let request = node.shared.requests.get(seq).unwrap();
    let (absent, turn) = (0, 0);
    detector.on_ack(&mut node.cx(), id(1), request, &Ack { seq, absent, turn })
}

#[test]
fn an_ack_ends_a_probe() {
    let (mut node, mut detector) = detector(3);
    let seq = probe(&mut node, &mut detector);
    assert!(ack(&mut node, &mut detector, seq).is_empty());
    assert!(!node.shared.timers.is_set(Timer::ProbeStage(seq)));
    assert_eq!(node.shared.stats.probe_rtt.count(), 1);
}

#[test]
fn a_silent_member_is_probed_indirectly_then_suspected_then_declared_failed() {
    let (mut node, mut detector) = detector(3);
    suspect(&mut node, &mut detector);
    let sent = node.take().sent;
    assert!(
        sent.iter()
            .any(|(_, m)| matches!(m, Message::PingRequest(_)))
    );
    assert!(sent.iter().any(|(_, m)| matches!(m, Message::Suspect(_))));
    let decision = fire(&mut node, &mut detector, Timer::Suspicion(id(1)));
    assert_matches!(decision, Some(Decision::Fail(failed)) if failed.id == id(1));
}

#[test]
fn a_node_that_receives_nothing_suspects_nobody() {
    let (mut node, mut detector) = detector(8);
    let seq = probe(&mut node, &mut detector);
    assert!(time_out(&mut node, &mut detector, seq).is_none());
    assert_eq!(node.shared.stats.probes_gated, 1);
}

#[test]
fn a_probe_that_is_answered_late_does_not_count_as_gated() {
    let (mut node, mut detector) = detector(8);
    let stall = node.shared.config.suspicion_min;
    while !node.shared.overload.is_saturated(node.now) {
        node.now += stall;
        let shared = &mut node.shared;
        shared.overload.on_stall(&shared.config, stall, node.now);
    }
    let seq = probe(&mut node, &mut detector);
    assert!(fire(&mut node, &mut detector, Timer::ProbeStage(seq)).is_none());
    ack(&mut node, &mut detector, seq);
    assert_eq!(node.shared.stats.probe_rtt.count(), 1);
    assert_eq!(node.shared.stats.probes_gated, 0);
}

#[test]
fn a_local_pause_extends_a_suspicion_by_its_length() {
    let (mut node, mut detector) = detector(3);
    suspect(&mut node, &mut detector);
    let deadline = |node: &Fixture| node.shared.timers.at(Timer::Suspicion(id(1))).unwrap();
    let (before, stall) = (deadline(&node), Duration::from_secs(20));
    node.now += stall;
    detector.on_stall(&mut node.cx(), stall);
    assert_eq!(deadline(&node), before + stall);
}

#[test]
fn a_declaration_is_forwarded_at_once_and_committed_after_the_grace_period() {
    let (mut node, mut detector) = detector(8);
    let mut receive = |from| detector.on_declaration(&mut node.cx(), failed(1, 2), id(from));
    assert_matches!(receive(3), Some(Decision::Forward { .. }));
    assert_matches!(receive(4), Some(Decision::Duplicate(_)));
    let decision = fire(&mut node, &mut detector, Timer::Grace(id(1)));
    assert_matches!(decision, Some(Decision::Commit { .. }));
}

#[test]
fn a_refutation_cancels_a_pending_declaration() {
    let (mut node, mut detector) = detector(8);
    assert!(
        detector
            .on_declaration(&mut node.cx(), failed(1, 2), id(3))
            .is_some()
    );
    let refuted = life().above(life().incarnation);
    assert!(!detector.on_member_renewed(&mut node.cx(), id(1), refuted, false, false));
    assert!(!node.shared.timers.is_set(Timer::Grace(id(1))));
}

#[test]
fn a_declaration_with_too_few_reporters_is_only_a_report() {
    let (mut node, mut detector) = detector(8);
    let unconfirmed = Failed::new(id(1), life(), id(2), 1);
    let decision = detector.on_declaration(&mut node.cx(), unconfirmed, id(3));
    assert_matches!(decision, Some(Decision::Suspect(_)));
}

#[test]
fn a_closed_port_is_reported_for_a_member_that_failed_a_probe() {
    let (mut node, mut detector) = detector(3);
    assert!(
        detector
            .on_port_closed(&mut node.cx(), &contact(1))
            .is_none()
    );
    suspect(&mut node, &mut detector);
    detector.check_port(&mut node.cx(), id(1));
    let decision = detector.on_port_closed(&mut node.cx(), &contact(1));
    assert_matches!(decision, Some(Decision::Suspect(report)) if report.refused);
}
