use std::time::Duration;

use convoke_core::Instant;
use convoke_core::sim::protocol::Health;
use convoke_core::sim::report::{Load, Note, Run};

use super::*;
use crate::commands::simulate::figures::tests::{crash, outcome};
use crate::commands::simulate::plan::tests::plan;

const LINE: &str = "crash|--nodes|1000|--seeds|2";

fn at(millis: u64) -> Instant {
    Instant::from_micros(millis * 1000)
}

/// A run in which 40 observers detect the crash of node 7.
fn seen() -> Run {
    let notes = (0..40).flat_map(|observer| {
        [(1000, Health::Suspect), (4000, Health::Failed)].map(|(millis, health)| Note {
            at: at(millis + u64::from(observer)),
            observer,
            subject: 7,
            health,
        })
    });
    Run {
        notes: notes.collect(),
        marks: vec![(at(0), "crash of <7> & \"co\"".into())],
        load: Load {
            width: Duration::from_millis(100),
            bins: (0..50).map(|bin| (bin, bin * 10_000)).collect(),
            ..Load::default()
        },
        ended: at(9000),
        ..crash(1, 4000)
    }
}

fn drawn(line: &str, run: &Run) -> String {
    let plan = plan(line).unwrap();
    let mut figures = Figures::default();
    figures.add(&plan.setup, &outcome(run.clone()));
    svg(&plan, &figures, run).expect("it can be drawn")
}

/// Asserts that tags are balanced, text is escaped and every number is finite.
fn assert_well_formed(svg: &str) {
    let mut open = Vec::new();
    let mut rest = svg;
    while let Some(start) = rest.find('<') {
        assert!(!rest[..start].contains('>'), "loose: {}", &rest[..start]);
        let end = start + rest[start..].find('>').expect("every tag ends");
        let tag = &rest[start + 1..end];
        assert_eq!(tag.matches('"').count() % 2, 0, "{tag}");
        match (tag.strip_prefix('/'), tag.ends_with('/')) {
            _ if tag.starts_with(['?', '!']) => {}
            (Some(name), _) => assert_eq!(open.pop(), Some(name)),
            (None, true) => {}
            (None, false) => open.push(tag.split_whitespace().next().expect("a name")),
        }
        rest = &rest[end + 1..];
    }
    assert!(open.is_empty(), "{open:?}");
    for ampersand in svg.match_indices('&').map(|(at, _)| &svg[at..]) {
        let known = ["&lt;", "&gt;", "&amp;", "&quot;", "&apos;"];
        assert!(known.iter().any(|known| ampersand.starts_with(known)));
    }
    for number in ["NaN", "nan", "inf"] {
        assert!(!svg.contains(&format!("\"{number}")), "{number}");
    }
    assert!(!svg.contains("NaN"));
}

#[test]
fn a_plot_is_well_formed_and_has_all_panels() {
    let svg = drawn(LINE, &seen());
    assert_well_formed(&svg);
    for words in [
        "One member crashes",
        "1,000 nodes running Convoke, lan network, no loss",
        "Propagation time per node",
        "time since the event (s)",
        "Load over time",
        "Suspected, failed and forgotten members",
        "node 7",
        "999 observers",
        "crash of &lt;7&gt; &amp; ",
        "convoke simulate crash --nodes 1000 --seeds 2",
        "trace 000000000000abc1",
    ] {
        assert!(svg.contains(words), "{words}");
    }
}

#[test]
fn the_same_runs_give_the_same_bytes() {
    assert_eq!(drawn(LINE, &seen()), drawn(LINE, &seen()));
    let other = Run { trace: 1, ..seen() };
    assert_ne!(drawn(LINE, &seen()), drawn(LINE, &other));
}

#[test]
fn empty_and_instant_runs_can_be_drawn() {
    let nothing = drawn("steady|--nodes|2", &Run::default());
    assert_well_formed(&nothing);
    for words in [
        "No membership change to propagate.",
        "No traffic during the measurement period.",
        "No member was suspected or declared failed.",
    ] {
        assert!(nothing.contains(words), "{words}");
    }
    let at_once = Run {
        known: vec![Duration::ZERO; 3],
        known_by_all: vec![Duration::ZERO],
        ..seen()
    };
    assert_well_formed(&drawn("crash|--nodes|2", &at_once));
}

#[test]
fn a_plot_of_100_000_state_changes_stays_small() {
    let notes = (0..100_000_u64).map(|n| Note {
        at: at(n % 9000),
        observer: (n % 97) as u32,
        subject: (n % 1009) as u32,
        health: if n % 3 == 0 {
            Health::Alive
        } else {
            Health::Suspect
        },
    });
    let mut notes: Vec<Note> = notes.collect();
    notes.sort_by_key(|note| note.at);
    let run = Run {
        notes,
        marks: (0..5000).map(|n| (at(n), format!("event {n}"))).collect(),
        ..seen()
    };
    let svg = drawn("churn|--nodes|2000", &run);
    assert_well_formed(&svg);
    assert!(svg.len() < 8 << 20, "{} bytes", svg.len());
}

#[test]
fn the_chart_of_states_says_what_its_record_lacks() {
    let unmeasured = |run: &Run| drawn(LINE, run).matches("not measured").count();
    let cut_short = Run {
        notes_end: Some(at(4100)),
        ..seen()
    };
    assert_eq!(unmeasured(&cut_short), unmeasured(&seen()) + 1);
    let sampled = Run {
        notes_halved: 3,
        ..seen()
    };
    assert!(drawn(LINE, &sampled).contains("1 in 8 affected members"));
}

#[test]
fn the_plot_of_a_failed_run_says_that_it_failed() {
    let run = Run {
        missed: 1,
        ended: at(9000),
        ..Run::default()
    };
    let svg = drawn("partition|--nodes|16|--protocol|lifeguard", &run);
    assert_well_formed(&svg);
    for words in [
        "healed: not within 120 s (1 of 1)",
        "The cluster did not heal within 120 s.",
    ] {
        assert!(svg.contains(words), "{words}");
    }
    assert!(!svg.contains("No membership change"));
}

#[test]
fn idle_time_is_not_drawn() {
    let quiet = Run {
        notes: Vec::new(),
        ..seen()
    };
    assert_eq!(shown(&seen()), Duration::from_millis(5100));
    assert_eq!(shown(&quiet), Duration::from_millis(5100));
    let apart = Run {
        converged: false,
        ..quiet
    };
    assert_eq!(shown(&apart), Duration::from_millis(9000));
}
