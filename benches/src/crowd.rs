//! Fixtures for an engine in a large cluster, built only through the engine's ordinary inputs.

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::codec::encode_into;
use convoke_core::identity::IdentityTag;
use convoke_core::message::{ClusterId, Contact, Failed, Message, Packet, Ping, Rumor, SeqNo};
use convoke_core::{
    Class, Config, Engine, Fingerprint, Incarnation, Instant, Membership, Output, Profile, Start,
};

use crate::{life, profile};

/// The cluster id of all fixtures.
pub const CLUSTER: ClusterId = ClusterId(7);
/// The identity in the packets that are only encoded and decoded.
pub const IDENTITY: Option<IdentityTag> = Some(IdentityTag(0x51c3_9e07));
/// The number of pending updates in the engine that [`informed`] returns.
pub const NEWS: u32 = 10;
/// The engine sends its pending updates within this time.
const FLUSHED: Duration = Duration::from_millis(50);

/// Member 0 of a cluster of size `members`, which has learned of all others from member 1. The
/// clock has not advanced, so no timer has expired.
pub fn engine(members: u32) -> Engine {
    let own = profile(0);
    let start = Start {
        name: own.name.clone(),
        address: own.address,
        rpc_port: own.rpc_port,
        instance: own.instance,
        version: own.version.clone(),
        tags: own.tags.to_map(),
        cluster_name: "convoke".into(),
        membership: Membership {
            cluster: CLUSTER,
            admission: life().admission,
            admitted: true,
            incarnation: life().incarnation,
            discovery: false,
            withdrawn: false,
            withdrawal: None,
            down: false,
        },
        contacts: Vec::new(),
        tombstones: Vec::new(),
    };
    let mut config = Config::lan();
    // With the default, no benchmark would fill the queue.
    config.rumors_max = 16_384;
    let mut engine = Engine::new(config, start, 1, Instant::ORIGIN);
    for n in 1..members {
        tell(&mut engine, profile(n));
        drain(&mut engine);
    }
    assert_eq!(engine.size(), members as usize, "all members were added");
    engine
}

/// As [`engine`], with all earlier updates sent and [`NEWS`] new ones pending.
pub fn informed(members: u32) -> Engine {
    let mut engine = engine(members);
    flush(&mut engine, &mut Vec::new());
    (2..2 + NEWS).for_each(|n| tell(&mut engine, renewed(n, 1)));
    engine
}

/// The profile of member `n` after `times` refutations.
pub fn renewed(n: u32, times: u64) -> Arc<Profile> {
    let mut profile = (*profile(n)).clone();
    profile.life.incarnation = Incarnation(profile.life.incarnation.0 + times);
    Arc::new(profile)
}

/// A direct ping.
pub fn ping() -> Message {
    Message::Ping(Ping {
        seq: SeqNo(70_000),
        suspect: None,
        taken: 0x0124_8249,
        round_trip: 1,
    })
}

/// A packet of twelve rumors: ten joins, a leave and a failure.
pub fn news() -> Packet {
    let mut rumors: Vec<Rumor> = (1..=10).map(|n| Rumor::Alive(profile(n))).collect();
    rumors.push(Rumor::Left {
        id: profile(11).id(),
        life: life(),
    });
    let (id, by) = (profile(12).id(), profile(13).id());
    rumors.push(Rumor::Failed(Failed {
        id,
        life: life(),
        by,
        reporters: 4,
        may_be_isolated: false,
        refused: false,
        heard: false,
    }));
    Packet {
        cluster: CLUSTER.tag(),
        identity: IDENTITY,
        fingerprint: Fingerprint(0x9b1d_22aa_0f3c_7710),
        messages: rumors.into_iter().map(Message::Rumor).collect(),
    }
}

/// Delivers a member's profile to the engine, as a rumor from member 1.
pub fn tell(engine: &mut Engine, profile: Arc<Profile>) {
    let news = engine.packet([Message::Rumor(Rumor::Alive(profile))]);
    engine.handle_packet(Instant::ORIGIN, &contact(1), Class::Datagram, news);
}

/// The name and address of member `n`.
pub fn contact(n: u32) -> Contact {
    let profile = profile(n);
    Contact {
        name: profile.name.clone(),
        address: profile.address,
    }
}

/// Discards all of the engine's output. Returns its next timeout.
pub fn drain(engine: &mut Engine) -> Option<Instant> {
    loop {
        if let Output::Timeout(next) = engine.poll_output() {
            return next;
        }
    }
}

/// Runs the engine until it has sent its pending updates, and encodes each packet. Returns the
/// number of packets.
pub fn flush(engine: &mut Engine, buffer: &mut Vec<u8>) -> usize {
    let mut sent = 0;
    loop {
        match engine.poll_output() {
            Output::Transmit(transmit) => {
                buffer.clear();
                encode_into(black_box(&transmit.packet), buffer);
                sent += 1;
            }
            Output::Timeout(Some(due)) if due < Instant::ORIGIN + FLUSHED => {
                engine.handle_timeout(due);
            }
            Output::Timeout(_) => return sent,
            _ => {}
        }
    }
}
