//! Samples of every released message kind and nested variant.
//!
//! Fields of the same type have distinct values, so swapping two of them changes the bytes. A type
//! with several flags has enough samples to tell any two flags apart.

use std::sync::Arc;

use crate::model::identity::{IdentityTag, Rank, Side};
use crate::model::member::Standing;
use crate::wire::message::*;
use crate::{Admission, Fingerprint, Incarnation, Instance, Life, NodeId, Profile};

pub(crate) const ID: NodeId = NodeId(0x1112_1314_1516_1718);
pub(crate) const OTHER_ID: NodeId = NodeId(0x2122_2324_2526_2728);
pub(super) const CLUSTER: ClusterId = ClusterId(0x3132_3334_3536_3738_393a_3b3c_3d3e_3f40);
pub(super) const SEQ: SeqNo = SeqNo(0x4142_4344);
pub(crate) const LIFE: Life = Life {
    admission: Admission(70_001),
    incarnation: Incarnation(1_782_120_000_123),
};
const LATER_LIFE: Life = Life {
    admission: Admission(70_002),
    incarnation: Incarnation(1_782_120_999_456),
};
const RANGE: Range = Range {
    prefix: 0xabc << 52,
    bits: 12,
};
pub(super) const RANGE_HASH: RangeHash = RangeHash {
    range: RANGE,
    count: 70_003,
    sum: 0x5152_5354_5556_5758,
};
pub(super) const SHORT: Short = Short {
    prefix: IdPrefix([0x61, 0x62, 0x63]),
    life: 0x6465,
    judge: IdPrefix([0x66, 0x67, 0x68]),
    flags: 0xa9,
};
pub(super) const REFUTATION: Refutation = Refutation {
    prefix: IdPrefix([0x71, 0x72, 0x73]),
    incarnation: 0x7475,
    side: 1,
    digest: 0x7677_7879,
};

const IDENTITY: IdentityTag = IdentityTag(0xd1d2_d3d4);
pub(super) const PROCESS: Instance = Instance(0xe1e2_e3e4_e5e6_e7e8);
const SIDE: Side = Side {
    rank: Rank::Bound,
    identity: Some(IDENTITY),
    founded: Some(Instance(0xa1a2_a3a4_a5a6_a7a8)),
    weight: 70_009,
};

type Samples<T> = Vec<(&'static str, T)>;

pub(super) fn messages() -> Samples<Message> {
    let mut all = [probes(), joins(), batches()].concat();
    for (name, rumor) in rumors() {
        all.push((name, Message::Rumor(rumor)));
    }
    for (name, refusal) in refusals() {
        all.push((name, refused(refusal)));
    }
    all
}

pub(super) fn packet(messages: impl IntoIterator<Item = Message>) -> Packet {
    Packet {
        cluster: ClusterTag(0xc1c2_c3c4),
        identity: Some(IDENTITY),
        fingerprint: Fingerprint(0xf1f2_f3f4_f5f6_f7f8),
        messages: messages.into_iter().collect(),
    }
}

pub(crate) fn profile() -> Profile {
    Profile {
        name: "alpha1@192.0.2.1".parse().unwrap(),
        life: LIFE,
        instance: Instance::new(1_782_119_000_789, 0x0012_3456),
        address: "192.0.2.9:4371".parse().unwrap(),
        rpc_port: 5371,
        version: "7.8.9".into(),
        side: Some(OTHER_ID),
        tags: [("role".into(), "db".into()), ("zone".into(), "süd".into())].into(),
    }
}

pub(super) fn ipv6_profile() -> Profile {
    Profile {
        name: "beta2@node.example.org".parse().unwrap(),
        address: "[2001:db8::2]:4372".parse().unwrap(),
        version: "".into(),
        side: None,
        tags: [].into(),
        ..profile()
    }
}

pub(crate) fn failed(may_be_isolated: bool, refused: bool, heard: bool) -> Failed {
    Failed {
        id: ID,
        life: LIFE,
        by: OTHER_ID,
        reporters: 131,
        may_be_isolated,
        refused,
        heard,
    }
}

pub(super) fn join_request(intent: Intent, cluster_name: &str) -> Message {
    join_request_from(SIDE, intent, cluster_name)
}

fn join_request_from(side: Side, intent: Intent, cluster_name: &str) -> Message {
    Message::JoinRequest(Box::new(JoinRequest {
        side,
        seq: SEQ,
        intent,
        cluster_name: cluster_name.into(),
        cluster: CLUSTER,
        size: 70_004,
        admitted: intent == Intent::Return,
        profile: profile().into(),
    }))
}

pub(super) fn granted(members: Vec<Arc<Profile>>) -> Message {
    granted_by_side(false, members)
}

fn granted_by_side(is_dead_end: bool, members: Vec<Arc<Profile>>) -> Message {
    Message::JoinGranted(Box::new(JoinGranted {
        is_dead_end,
        side: SIDE,
        seq: SEQ,
        cluster: CLUSTER,
        admission: LATER_LIFE.admission,
        floor: LATER_LIFE.incarnation,
        size: 70_005,
        quorum: true,
        members,
    }))
}

pub(super) fn refused(refusal: Refusal) -> Message {
    Message::JoinRefused(JoinRefused { seq: SEQ, refusal })
}

pub(super) fn compare(ranges: Vec<RangeHash>) -> Message {
    Message::Compare(Compare {
        cluster: CLUSTER,
        ranges,
    })
}

pub(super) fn summaries(ranges: Vec<Range>, items: Vec<(NodeId, Standing)>) -> Message {
    Message::Summaries(Summaries {
        cluster: CLUSTER,
        ranges,
        items,
    })
}

pub(super) fn refutations(sides: Vec<Option<NodeId>>, living: Vec<Refutation>) -> Message {
    Message::Refutations(Refutations { sides, living })
}

/// One member in each state, sorted by id.
pub(super) fn states() -> Vec<(NodeId, Standing)> {
    vec![
        (ID, Standing::alive(LIFE)),
        (OTHER_ID, Standing::failed(LATER_LIFE)),
        (NodeId(0x8182_8384_8586_8788), Standing::left(LIFE)),
        (NodeId(u64::MAX), Standing::removed(LIFE.admission)),
    ]
}

fn probes() -> Samples<Message> {
    let ping = |suspect| Ping {
        seq: SEQ,
        suspect,
        taken: 70_006,
        round_trip: 301,
    };
    let ack = Ack {
        seq: SEQ,
        absent: 0x9192_9394,
        turn: 302,
    };
    let request = |suspect| PingRequest {
        seq: SEQ,
        target: ID,
        suspect,
        nack_after_ms: 303,
    };
    let suspect = Suspect {
        id: ID,
        life: LIFE,
        refused: true,
    };
    vec![
        ("ping", Message::Ping(ping(None))),
        ("ping.suspect", Message::Ping(ping(Some(LIFE)))),
        ("ack", Message::Ack(ack)),
        ("ping_request", Message::PingRequest(request(None))),
        (
            "ping_request.suspect",
            Message::PingRequest(request(Some(LIFE))),
        ),
        ("nack", Message::Nack(Nack { seq: SEQ })),
        ("suspect", Message::Suspect(suspect)),
    ]
}

fn joins() -> Samples<Message> {
    let members = vec![profile().into(), ipv6_profile().into()];
    let ranked = |rank| {
        let side = Side {
            rank,
            ..Side::default()
        };
        join_request_from(side, Intent::Discovered, "prod")
    };
    vec![
        ("join.new", ranked(Rank::New)),
        ("join.singleton", ranked(Rank::Singleton)),
        ("join.standalone", ranked(Rank::Standalone)),
        ("join.young", ranked(Rank::Young)),
        ("join.explicit", join_request(Intent::Explicit, "prod")),
        ("join.discovered", join_request(Intent::Discovered, "prod")),
        ("join.return", join_request(Intent::Return, "prod")),
        ("join_granted", granted(members.clone())),
        ("join_granted.dead_end", granted_by_side(true, members)),
        ("wrong_cluster", Message::WrongCluster(PROCESS)),
    ]
}

fn batches() -> Samples<Message> {
    let single = Range {
        prefix: ID.0,
        bits: 64,
    };
    let ranges = vec![Range::ALL, RANGE, single];
    let records = rumors().into_iter().map(|(_, rumor)| rumor).collect();
    // An index above 127 distinguishes a varint from a byte.
    let mut sides = vec![None; 130];
    sides[1] = Some(ID);
    let last = Refutation {
        side: 129,
        ..REFUTATION
    };
    vec![
        ("compare", compare(vec![RANGE_HASH])),
        ("summaries", summaries(ranges, states())),
        ("records", Message::Records(records)),
        ("want", Message::Want(vec![ID, OTHER_ID])),
        ("verdicts", Message::Failures(vec![SHORT])),
        ("refutations", refutations(sides, vec![REFUTATION, last])),
    ]
}

fn rumors() -> Samples<Rumor> {
    let absent = |standing, refused: bool| Rumor::Absent {
        profile: profile().into(),
        standing,
        age: 70_007,
        refused,
        heard: !refused,
    };
    let admission = LIFE.admission;
    vec![
        ("alive", Rumor::Alive(profile().into())),
        ("alive.ipv6", Rumor::Alive(ipv6_profile().into())),
        ("failed.doubtful", Rumor::Failed(failed(true, false, false))),
        ("failed.refused", Rumor::Failed(failed(false, true, false))),
        ("failed.heard", Rumor::Failed(failed(false, false, true))),
        ("left", Rumor::Left { id: ID, life: LIFE }),
        ("removed", Rumor::Removed { id: ID, admission }),
        ("absent.failed", absent(Standing::failed(LATER_LIFE), true)),
        ("absent.left", absent(Standing::left(LATER_LIFE), false)),
    ]
}

fn refusals() -> Samples<Refusal> {
    let (address, admission, members_max) = (profile().address, LIFE.admission, 70_008);
    let (theirs, ours) = ("prod".into(), "staging".into());
    vec![
        ("refused.name_in_use", Refusal::NameInUse { address }),
        ("refused.cluster", Refusal::ClusterName { theirs, ours }),
        ("refused.removed", Refusal::Removed { admission }),
        ("refused.smaller_cluster", Refusal::WrongDirection),
        ("refused.busy", Refusal::Busy),
        ("refused.full", Refusal::Full { members_max }),
        ("refused.withdrawn", Refusal::Withdrawn),
        ("refused.down", Refusal::Down),
        ("refused.old_release", Refusal::OldRelease),
    ]
}
