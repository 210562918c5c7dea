//! Pins every kind of services message of release 0.3.0.
//!
//! `released.txt` has one `name hex` pair per line, in that release's encoding. A failure means that
//! this build and a released node would misread each other: fix the code and keep the fixture.

use std::time::Duration;

use convoke_core::services::{
    Key, Message, Now, Output, Peer, QueryReply, Services, ServicesConfig,
};
use convoke_core::{Instance, Instant, NodeName};

const SAMPLES: &str = include_str!("released.txt");
const NOW: Now = Now {
    instant: Instant::from_micros(1 << 40),
    wall_ms: 1_782_120_000_000,
};

fn sample(name: &str) -> Vec<u8> {
    let mut lines = SAMPLES.lines().map(|line| line.split_once(' ').unwrap());
    let (_, hex) = lines.find(|line| line.0 == name).unwrap();
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// The released node that sent the samples.
fn sender() -> NodeName {
    "a@10.0.0.1".parse().unwrap()
}

/// The processes of [`sender`] and [`receiver`].
pub(crate) fn peers() -> [Peer; 2] {
    [("a@10.0.0.1", 1), ("b@10.0.0.2", 2)].map(|(name, random)| {
        let name: NodeName = name.parse().unwrap();
        let instance = Instance::new(NOW.wall_ms, random);
        Peer::new(name.id(), instance, &"0.3.0".into(), false).unwrap()
    })
}

/// A node that started a second ago, and whose only peer is [`sender`].
fn receiver() -> Services {
    let name: NodeName = "b@10.0.0.2".parse().unwrap();
    let instant = Instant::from_micros((1 << 40) - 1_000_000);
    let started = Now { instant, ..NOW };
    let mut node = Services::new(ServicesConfig::default(), name, [], 1, started);
    node.set_peers(started, peers(), true);
    outputs(&mut node);
    node
}

fn outputs(node: &mut Services) -> Vec<Output> {
    std::iter::from_fn(|| node.poll_output()).collect()
}

fn receive(node: &mut Services, name: &str) -> Vec<Output> {
    node.handle_message(NOW, &sender(), Message::decode(&sample(name)).unwrap());
    outputs(node)
}

#[track_caller]
fn assert_sent(outputs: &[Output], name: &str) {
    let is_sample = |output: &Output| matches!(output, Output::Send(_, message) if message.encode(Vec::new()) == sample(name));
    assert!(outputs.iter().any(is_sample), "no {name} in {outputs:?}");
}

#[test]
fn every_released_message_decodes_and_encodes_to_the_same_bytes() {
    for name in SAMPLES.lines().filter_map(|line| line.split(' ').next()) {
        let encoded = Message::decode(&sample(name)).map(|message| message.encode(Vec::new()));
        assert_eq!(encoded, Ok(sample(name)), "{name}");
    }
}

#[test]
fn released_writes_keep_their_meaning_and_their_digest() {
    let mut node = receiver();
    receive(&mut node, "broadcast");
    let entry = node.get(&"key".into()).unwrap();
    assert_eq!((entry.value(), entry.writer()), (&b"value"[..], &sender()));
    let stamp = entry.stamp();
    assert_eq!((stamp.millis(), stamp.counter()), (NOW.wall_ms, 1));
    let owned = node.get(&Key::owned(&sender(), "load")).unwrap();
    assert_eq!(owned.value(), b"0.7");
    assert_eq!(node.usage().tombstones, 1);

    // If the digest differed between releases, a mixed cluster would synchronize forever.
    assert_sent(&receive(&mut node, "digest.empty"), "digest.reply");
    assert_sent(&receive(&mut node, "sync.pull"), "sync.page.last");
}

#[test]
fn a_released_request_for_the_inventory_gets_the_released_answer() {
    let mut node = receiver();
    receive(&mut node, "broadcast");
    assert_sent(&receive(&mut node, "inventory.request"), "inventory");
}

#[test]
fn a_released_request_to_store_writes_gets_the_released_answer() {
    for name in ["store.request", "store.request.repeated"] {
        let mut node = receiver();
        receive(&mut node, "broadcast");
        assert_sent(&receive(&mut node, name), "stored");
    }
}

#[test]
fn a_released_fetch_is_not_resumed_by_a_node_that_lacks_its_writes() {
    let outputs = receive(&mut receiver(), "sync.resume");
    assert_sent(&outputs, "sync.cannot_resume");
}

#[test]
fn released_events_and_gaps_keep_their_meaning() {
    let mut node = receiver();
    let all = ["broadcast", "repair.events"].map(|name| receive(&mut node, name));
    let seen = all.iter().flatten().filter_map(|output| match output {
        Output::Event(event) => {
            let payload = event.payload.as_str().unwrap();
            Some(format!("{} {} {payload}", event.sequence, event.name))
        }
        Output::Gap(gap) => Some(format!("{} to {} missed", gap.first, gap.last)),
        _ => None,
    });
    assert_eq!(
        Vec::from_iter(seen),
        ["1 deploy v2", "2 to 2 missed", "3 deploy v2"]
    );
}

#[test]
fn a_released_query_gets_released_replies() {
    for (name, reply) in [
        ("routed.reply.none", QueryReply::None),
        ("routed.reply.answer", QueryReply::Answer("!".into())),
        ("routed.reply.failed", QueryReply::Failed("broken".into())),
    ] {
        let mut node = receiver();
        let received = receive(&mut node, "routed.request");
        assert_sent(&received, "routed.acknowledge");
        let query = received.iter().find_map(|output| match output {
            Output::Query(query) => Some(query),
            _ => None,
        });
        let query = query.unwrap();
        assert_eq!((&*query.name, query.payload.as_str()), ("load", Some("?")));
        assert_eq!(query.timeout, Duration::from_secs(5));
        node.reply(NOW, query, reply);
        assert_sent(&outputs(&mut node), name);
        assert_sent(&receive(&mut node, "routed.poll"), name);
    }
}
