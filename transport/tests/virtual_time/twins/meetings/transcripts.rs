//! Joins, step by step: what each returns, and what it leaves in the nodes and on their disks.
//!
//! A line that begins with `>` is a step, and the lines below it are its output. Numbers are hosts. `show`
//! prints each cluster with its keys, and then the backups.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use convoke::engine::output::Keys;
use convoke::{Bootstrap, JoinError, Peer};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::pasts::{start_seeded, wait_for_vote};
use super::{Testbed, backups, is_ready, keys, listed_by};
use crate::common::secs;

struct Player {
    testbed: Testbed,
    join: Option<JoinHandle<Result<Keys, JoinError>>>,
}

async fn check(transcript: &str) {
    let mut player = Player {
        testbed: Testbed::new(5, |_| ()),
        join: None,
    };
    let lines = transcript.trim().lines().map(str::trim);
    let expected: String = lines.flat_map(|line| [line, "\n"]).collect();
    let mut found = String::new();
    for step in expected.lines().filter_map(|line| line.strip_prefix("> ")) {
        write!(found, "> {step}\n{}", player.play(step).await).unwrap();
    }
    assert!(found == expected, "the transcript is:\n{found}");
}

impl Player {
    async fn play(&mut self, step: &str) -> String {
        let testbed = &self.testbed;
        let words: Vec<_> = step.split(' ').collect();
        let numbers: Vec<usize> = words.iter().filter_map(|word| word.parse().ok()).collect();
        let node = || testbed.node(numbers[0]);
        match words[..] {
            ["autoheal", "off"] => testbed.configure(|options| options.engine.autoheal = false),
            ["start", _, "with", "seed", _] => {
                testbed[numbers[0]].configure(|options| options.bootstrap = Bootstrap::JoinOnly);
                start_seeded(testbed, &numbers[..1], &numbers[1..]).await;
            }
            ["start", ..] => testbed.start(numbers).await,
            ["form", ..] => {
                start_seeded(testbed, &numbers, &numbers).await;
                wait_for_vote(testbed, &numbers).await;
            }
            ["stop", _] => testbed[numbers[0]].stop().await,
            ["cut", ..] => testbed.cut_off(numbers),
            ["heal"] => testbed.heal(),
            ["wait", _, "s"] => sleep(secs(numbers[0] as u64)).await,
            [_, "puts", ..] => {
                for (key, value) in words.iter().filter_map(|word| word.split_once('=')) {
                    node()
                        .kv()
                        .without_quorum()
                        .put(key, value.to_owned())
                        .await
                        .unwrap();
                }
                sleep(secs(1)).await;
            }
            [_, "leaves"] => node().leave().await.unwrap(),
            [_, "removes", _] => {
                let name = testbed[numbers[1]].name();
                node().remove_member(&name).await.unwrap();
            }
            [_, "enables", "discovery"] => node().set_discovery(true).await,
            [_, "joins", _] | [_, "begins", "to", "join", _] => {
                let node = node();
                let peer = Peer::Name(testbed[numbers[1]].name());
                self.join = Some(tokio::spawn(async move { node.join(&peer).await }));
                if words[1] == "joins" {
                    return self.end_join().await;
                }
            }
            ["the", "join", "ends"] => return self.end_join().await,
            ["show"] => return self.show().await,
            _ => panic!("unknown step: {step}"),
        }
        String::new()
    }

    async fn end_join(&mut self) -> String {
        match self.join.take().unwrap().await.unwrap() {
            Ok(keys) => format!("{keys:?}\n"),
            Err(JoinError::Cluster(error)) => {
                let text = format!("{error:?}");
                format!("{}\n", text.split([' ', '(']).next().unwrap())
            }
            Err(error) => format!("{error}\n"),
        }
    }

    async fn show(&self) -> String {
        let testbed = &self.testbed;
        sleep(secs(3)).await;
        let mut clusters = BTreeSet::new();
        for host in testbed.all().filter(|&n| testbed[n].running().is_some()) {
            let node = testbed.node(host);
            let members = listed_by(testbed, host);
            let state = if is_ready(&node) { "" } else { " unready" };
            let line = format!("{members:?}{state} {}", keys(&node).await);
            clusters.insert(format!("{}\n", line.trim_end()));
        }
        let mut text: String = clusters.into_iter().collect();
        for host in testbed.all() {
            for backup in backups(&testbed[host]) {
                writeln!(text, "backup on {host}: {backup}").unwrap();
            }
        }
        text
    }
}

#[tokio::test(start_paused = true)]
async fn a_join_into_another_cluster_replaces_the_keys_and_keeps_a_backup() {
    let transcript = "
        > form 0 1 2
        > form 3 4
        > 3 puts db=production
        > 0 puts db=staging debug=on
        > 2 joins 3
        Replaced
        > show
        [0, 1] db=staging debug=on
        [2, 3, 4] db=production
        backup on 2: db=staging debug=on
        > 2 joins 4
        AlreadyInCluster
        > 2 joins 0
        Replaced
        > show
        [0, 1, 2] db=staging debug=on
        [3, 4] db=production
        backup on 2: db=staging debug=on
        backup on 2: db=production";
    check(transcript).await;
}

#[tokio::test(start_paused = true)]
async fn a_join_replaces_the_keys_of_a_single_node_and_discovery_keeps_them() {
    let transcript = "
        > form 0 1
        > 0 puts db=cluster
        > start 2 3
        > 2 puts db=two joined=yes
        > 3 puts db=three discovered=yes
        > 2 joins 0
        Replaced
        > stop 3
        > start 3 with seed 0
        > show
        [0, 1, 2, 3] db=cluster discovered=yes
        backup on 2: db=two joined=yes
        backup on 3: db=three discovered=yes";
    check(transcript).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_adds_a_single_node_unless_that_has_keys() {
    let transcript = "
        > form 0 1
        > 0 puts db=cluster
        > start 2 3
        > 3 puts db=three
        > 0 joins 2
        Kept
        > 0 joins 3
        Refused
        > show
        [0, 1, 2] db=cluster
        [3] db=three";
    check(transcript).await;
}

#[tokio::test(start_paused = true)]
async fn a_join_that_fails_changes_no_key_whoever_arrives_meanwhile() {
    let transcript = "
        > form 0
        > 0 puts db=kept
        > cut 4
        > 0 begins to join 4
        > wait 1 s
        > start 1 with seed 0
        > the join ends
        Unreachable
        > wait 7 s
        > show
        [0, 1] db=kept
        > 1 joins 4
        Unreachable
        > 0 joins 0
        Myself
        > show
        [0, 1] db=kept";
    check(transcript).await;
}

#[tokio::test(start_paused = true)]
async fn a_join_that_heals_a_partition_merges_the_keys() {
    let transcript = "
        > autoheal off
        > form 0 1 2 3 4
        > 0 puts db=before
        > cut 3 4
        > wait 30 s
        > 0 puts db=earlier most=yes
        > 3 puts db=later few=yes
        > heal
        > wait 20 s
        > show
        [0, 1, 2] db=earlier most=yes
        [3, 4] unready db=later few=yes
        > 4 joins 0
        Merged
        > wait 5 s
        > show
        [0, 1, 2, 3, 4] db=later few=yes most=yes";
    check(transcript).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_left_returns_without_its_keys() {
    let transcript = "
        > form 0 1 2 3
        > 0 puts db=cluster
        > 2 leaves
        > 3 leaves
        > 2 puts db=two
        > 3 puts db=three alone=yes
        > 2 joins 0
        Replaced
        > stop 3
        > start 3 with seed 0
        > wait 10 s
        > show
        [0, 1, 2] db=cluster
        [3] unready alone=yes db=three
        backup on 2: db=two
        > 3 enables discovery
        > wait 7 s
        > show
        [0, 1, 2, 3] db=cluster
        backup on 2: db=two
        backup on 3: alone=yes db=three";
    check(transcript).await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_is_unready_until_it_joins_or_leaves() {
    let transcript = "
        > start 0 1 2
        > 1 joins 0
        Replaced
        > 2 joins 0
        Replaced
        > 0 puts db=before
        > 0 removes 1
        > 0 removes 2
        > 0 puts db=after
        > stop 2
        > start 2
        > show
        [0] db=after
        [1] unready db=before
        [2] unready db=before
        > 1 joins 0
        Replaced
        > 2 leaves
        > 2 puts alone=yes
        > stop 2
        > start 2
        > show
        [0, 1] db=after
        [2] alone=yes db=before
        backup on 1: db=before";
    check(transcript).await;
}
