//! Four nodes of each other implementation join, idle, leave and crash.

use crate::convergence::{Measured, assert_pairs, measure, value};

fn check(subject: &str, figures: &[&str]) {
    let wanted = figures.join(",");
    let runs = measure(&format!(
        "--nodes 4 --subjects {subject} --figures {wanted}"
    ))
    .runs;
    assert_eq!(runs.len(), figures.len(), "{runs:#?}");
    for (run, figure) in runs.iter().zip(figures) {
        assert_eq!(run["title"], format!("{subject}, 4"));
        match *figure {
            "join" => assert_pairs(run, 12),
            "idle" => {
                for name in ["Traffic per node", "Packets per node", "Memory per node"] {
                    assert!(value(run, name, "median") > 0.0, "{run:#}");
                }
            }
            _ => assert_pairs(run, 3),
        }
    }
}

#[test]
fn foca_detects_joins_leaves_and_crashes() {
    check("foca", &["join", "idle", "leave", "crash"]);
}

#[test]
fn chitchat_detects_joins_and_crashes() {
    check("chitchat", &["join", "idle", "crash"]);
}

#[test]
fn memberlist_over_quic_detects_joins_leaves_and_crashes() {
    check("memberlist-quic", &["join", "idle", "leave", "crash"]);
}

#[test]
fn memberlist_over_tcp_detects_joins_leaves_and_crashes() {
    check("memberlist-tcp", &["join", "idle", "leave", "crash"]);
}

#[test]
fn go_memberlist_detects_joins_leaves_and_crashes() {
    check("go-memberlist", &["join", "idle", "leave", "crash"]);
}

#[test]
fn serf_detects_joins_leaves_and_crashes() {
    check("serf", &["join", "idle", "leave", "crash"]);
}

#[test]
fn engines_are_reported_side_by_side_with_ratios() {
    let Measured { text, page, .. } = measure("--nodes 4 --subjects foca,convoke --figures join");
    assert!(text.contains("| convoke, 4 | foca, 4 |"), "{text}");
    let row = text.lines().find(|line| line.contains("All nodes know"));
    let cells = Vec::from_iter(row.expect(&text).split(" | "));
    assert!(!cells[1].contains('×') && cells[2].contains("×]"), "{text}");
    assert!(page.contains("foca, 4") && page.contains("×]"), "{page}");
}
