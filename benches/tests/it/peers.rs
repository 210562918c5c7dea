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
fn nodes_of_foca_know_who_joins_leaves_and_dies() {
    check("foca", &["join", "idle", "leave", "crash"]);
}

#[test]
fn nodes_of_chitchat_know_who_joins_and_dies() {
    check("chitchat", &["join", "idle", "crash"]);
}

#[test]
fn nodes_of_memberlist_over_quic_know_who_joins_leaves_and_dies() {
    check("memberlist-quic", &["join", "idle", "leave", "crash"]);
}

#[test]
fn nodes_of_memberlist_over_tcp_know_who_joins_leaves_and_dies() {
    check("memberlist-tcp", &["join", "idle", "leave", "crash"]);
}

#[test]
fn nodes_of_memberlist_in_go_know_who_joins_leaves_and_dies() {
    check("go-memberlist", &["join", "idle", "leave", "crash"]);
}

#[test]
fn nodes_of_serf_know_who_joins_leaves_and_dies() {
    check("serf", &["join", "idle", "leave", "crash"]);
}

#[test]
fn engines_stand_side_by_side_with_ratios() {
    let Measured { text, page, .. } = measure("--nodes 4 --subjects foca,convoke --figures join");
    assert!(text.contains("| convoke, 4 | foca, 4 |"), "{text}");
    let row = text.lines().find(|line| line.contains("All nodes know"));
    let cells = Vec::from_iter(row.expect(&text).split(" | "));
    assert!(!cells[1].contains('×') && cells[2].contains("×]"), "{text}");
    assert!(page.contains("foca, 4") && page.contains("×]"), "{page}");
}
