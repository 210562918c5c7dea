//! Meetings of sides that have one secret and one cluster name, but different pasts.
//!
//! `core/docs/meetings.md` has the rules.

mod adding;
mod commands;
mod crashes;
mod discovery;
mod joins;
mod moving;
mod pasts;
mod scene;
mod services;
mod three_sides;
mod transcripts;

use convoke::Node;
use convoke::testing::Host;

use super::testbed::Testbed;
use super::views::is_ready;
use crate::common::data_dir;

/// The node's keys with their values, as in `color=red db=a`.
async fn keys(node: &Node) -> String {
    let entries = node.kv().stale().list("").await.unwrap();
    let describe = |key: &str, value: &[u8]| format!("{key}={}", str::from_utf8(value).unwrap());
    let words = entries
        .iter()
        .map(|it| describe(&it.key().name, it.value()));
    words.collect::<Vec<_>>().join(" ")
}

/// The same for each backup on the host's disk, oldest first.
fn backups(host: &Host) -> Vec<String> {
    let read = |n| std::fs::read(data_dir(host).join(format!("kv-backup-{n}.json"))).ok();
    let describe = |bytes: Vec<u8>| {
        let entries: Vec<serde_json::Value> = serde_json::from_slice(&bytes).unwrap();
        let words = entries
            .iter()
            .map(|it| format!("{}={}", it["key"], it["value"]));
        words.collect::<Vec<_>>().join(" ").replace('"', "")
    };
    (1..).map_while(read).map(describe).collect()
}

/// The hosts whose nodes this one lists as running.
fn listed_by(testbed: &Testbed, host: usize) -> Vec<usize> {
    let view = testbed.node(host).view();
    let is_listed = |&n: &usize| view.running().any(|name| *name == testbed[n].name());
    testbed.all().filter(is_listed).collect()
}
