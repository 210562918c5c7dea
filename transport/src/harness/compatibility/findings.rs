//! The decision log entries in a response to the `Why` RPC: every released `What` and `Way`.

use std::time::{Duration, SystemTime};

use convoke_core::decision_log::{Finding, Way, What};
use convoke_core::{Incarnation, Instant, NodeName};

use super::golden::{assert_golden, golden};
use crate::view::why::{self, LogEntry};

#[test]
fn findings_match_the_release() {
    let age = Duration::from_micros(5_000_000_321);
    let incarnation = Incarnation(1_782_120_000_123);
    for (name, what) in samples() {
        let name = format!("finding.{name}");
        let finding = Finding {
            at: Instant::ORIGIN,
            about: node(9),
            incarnation,
            what: what.clone(),
        };
        let encoded = why::tell(&[finding.into()], &node(9), Instant::ORIGIN + age);
        assert_golden(&name, &encoded[0]);

        let at = SystemTime::UNIX_EPOCH + Duration::from_secs(60);
        let expected = LogEntry {
            at,
            incarnation,
            what,
        };
        assert_eq!(why::read(&[golden(&name)], at + age), [expected]);
    }
}

fn node(n: u8) -> NodeName {
    format!("n{n}@192.0.2.{n}").parse().unwrap()
}

fn samples() -> Vec<(&'static str, What)> {
    let (at, refused) = ("192.0.2.8:4378".parse().unwrap(), true);
    let silent = |way| What::Silent { way, refused };
    let probe = Way::Probe {
        heard_nothing: vec![node(1), node(2)],
        said_nothing: vec![node(3)],
    };
    let accused = What::Accused {
        by: Some(node(1)),
        via: Some(node(2)),
        refused,
    };
    let believed = What::Believed {
        by: Some(node(1)),
        via: None,
        accusers: 131,
        refused,
    };
    let accusers = vec![node(4), node(5)];
    vec![
        ("silent.probe", silent(probe)),
        ("silent.trial", silent(Way::Trial)),
        ("silent.knock", silent(Way::Knock)),
        ("accused", accused),
        ("answered", What::Answered),
        ("answered_late", What::AnsweredLate),
        ("refuted", What::Refuted),
        ("withdrawn", What::Withdrawn),
        ("convicted", What::Convicted { accusers, refused }),
        ("believed", believed),
        ("confirmed", What::Confirmed),
        ("returned", What::Returned),
        ("restarted", What::Restarted),
        ("left", What::Left),
        ("removed", What::Removed { via: Some(node(6)) }),
        ("forgotten", What::Forgotten),
        ("denied", What::Denied { by: Some(node(7)) }),
        ("gave_way", What::GaveWay),
        ("replaced", What::Replaced { at }),
        ("missed", What::Missed { refused }),
        ("moved", What::Moved { at }),
        ("admitted", What::Admitted),
    ]
}
