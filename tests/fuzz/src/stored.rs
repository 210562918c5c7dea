//! `kv.log` and `tags.json`: a node must be able to work with whatever it reads from them.

use std::sync::Arc;

use convoke::fuzzing;
use convoke_core::codec;
use convoke_core::member::tags_fit;
use convoke_core::message::Rumor;
use convoke_core::services::{Message, Output, Record};

use super::packets::{self, SEPARATOR};
use super::services::{self, START, check_writes, restore, values};

const RECORDS_MAX: usize = 8;

/// Reads `input` twice: as a whole log file, and as record bodies that are given valid checksums.
pub fn kv_log(input: &[u8]) {
    let parts = input.split(|byte| *byte == SEPARATOR).take(RECORDS_MAX);
    let bodies: Vec<_> = std::iter::once(input).chain(parts).collect();
    for file in [input, &fuzzing::kv_log_of(&bodies)] {
        let records = fuzzing::kv_log(file);
        if !records.is_empty() {
            start_from(records);
        }
    }
}

/// The records that a node stores, singly and in consecutive pairs.
pub fn record_seeds() -> Vec<Vec<u8>> {
    let records: Vec<_> = services::records().iter().map(Record::encode).collect();
    let pairs = records.windows(2).map(|pair| pair.join(&SEPARATOR));
    pairs.chain(records.iter().cloned()).collect()
}

fn start_from(mut records: Vec<Record>) {
    let mut node = restore(0, &records, 7);
    node.request_snapshot();
    records.extend(node.take_record());
    assert_eq!(values(&restore(0, &records, 8)), values(&node));
    check_writes(&mut node, START);
    node.drain(START);
    while let Some(output) = node.poll_output() {
        if let Output::Send(_, message) = output {
            let decoded = Message::decode(&message.encode(Vec::new()));
            decoded.expect("a node sends only valid messages");
        }
    }
    records.extend(node.take_record());
    assert_eq!(values(&restore(0, &records, 9)), values(&node));
}

/// Reads `input` as `tags.json`. Peers must accept the tags if and only if a node can start with them.
pub fn tags(input: &[u8]) {
    let Some(tags) = fuzzing::tags(input) else {
        return;
    };
    let fit = tags_fit(&tags);
    let mut profile = packets::profile("a@192.0.2.1", 1);
    Arc::make_mut(&mut profile).tags = tags.into();
    let packet = packets::packet(Rumor::Alive(profile));
    let received = codec::decode(&codec::encode(&packet)).ok();
    assert_eq!(received, fit.then_some(packet));
}
