//! The wire and disk formats: pinned bytes, and damaged input.

use convoke_core::services::{Message, Now, Output, QueryReply, Services, ServicesConfig};
use convoke_core::{Instant, NodeName};
use xxhash_rust::xxh3::xxh3_64;

use crate::released::peers;

const NOW: Now = Now {
    instant: Instant::from_micros(1 << 40),
    wall_ms: 1 << 40,
};

fn names() -> [NodeName; 2] {
    ["a@10.0.0.1", "b@10.0.0.2"].map(|name| name.parse().unwrap())
}

/// Runs every service between two nodes. Returns the nodes and all messages.
fn conversation() -> ([Services; 2], Vec<Vec<u8>>) {
    let names = names();
    let mut nodes = [0, 1].map(|n| {
        Services::new(
            ServicesConfig::default(),
            names[n].clone(),
            [],
            n as u64,
            NOW,
        )
    });
    for round in 0..2 {
        let node = &mut nodes[0];
        node.write(NOW, "key".into(), Some("value".into())).unwrap();
        node.send_event(NOW, "event", "payload".into()).unwrap();
        if round == 0 {
            while node.poll_output().is_some() {}
        }
    }
    for node in &mut nodes {
        node.set_peers(NOW, peers(), true);
    }
    let timeout = std::time::Duration::from_secs(1);
    let asked = nodes[0].query(NOW, "query", "?".into(), names.to_vec(), timeout);
    asked.unwrap();
    let mut messages = Vec::new();
    for from in [0, 1].repeat(4) {
        while let Some(output) = nodes[from].poll_output() {
            match output {
                Output::Send(_, message) => {
                    messages.push(message.encode(Vec::new()));
                    nodes[1 - from].handle_message(NOW, &names[from], message);
                }
                Output::Query(query) => {
                    nodes[from].reply(NOW, &query, QueryReply::Answer("!".into()));
                }
                _ => {}
            }
        }
    }
    (nodes, messages)
}

#[test]
fn the_formats_are_pinned() {
    let (mut nodes, messages) = conversation();
    let record = nodes[1].take_record().unwrap().encode();
    let found = (
        messages.len(),
        xxh3_64(&messages.concat()),
        xxh3_64(&record),
    );
    assert_eq!(
        found,
        (9, 15_436_676_590_461_514_289, 7_131_152_284_013_030_262),
        "the previous release writes these bytes"
    );
}

#[test]
fn damaged_messages_are_refused_or_handled_without_a_panic() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut refused = 0;
    for _ in 0..500 {
        let ([_, mut node], messages) = conversation();
        for mut bytes in messages.into_iter().cycle().take(100) {
            let at = rng.usize(..bytes.len());
            match rng.u8(..4) {
                0 => bytes.truncate(at),
                1 => drop(bytes.splice(at..=at, [255, 255, 255, 255, 255, 255, 255, 255, 255, 1])),
                _ => bytes[at] = rng.u8(..),
            }
            match Message::decode(&bytes) {
                Ok(message) => node.handle_message(NOW, &names()[0], message),
                Err(_) => refused += 1,
            }
            while node.poll_output().is_some() {}
        }
        let instant = Instant::from_micros(1 << 41);
        node.handle_timeout(Now { instant, ..NOW });
        node.write(NOW, "key".into(), None).unwrap();
    }
    assert!((10_000..50_000).contains(&refused), "{refused}");
}
