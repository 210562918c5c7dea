//! `convoke_core`: messages, the codec and reconciliation.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::SocketAddr;
use std::sync::Arc;

use convoke_core::codec::DecodeError;
use convoke_core::member::{Admission, Fingerprint, Incarnation, Life, Profile, Standing};
use convoke_core::message::{
    Ack, ClusterId, ClusterTag, Compare, Contact, Failed, IdPrefix, Intent, JoinGranted,
    JoinRefused, JoinRequest, Message, Messages, Nack, Packet, Ping, PingRequest, Range, RangeHash,
    Refusal, Refutation, Refutations, Rumor, SeqNo, Short, Summaries, Suspect,
};
use convoke_core::name::{NodeId, NodeName};
use convoke_core::reconcile::{CompareAnswer, Facts, SummariesAnswer};
use serde::Serialize;
use serde::de::DeserializeOwned;
use smallvec::SmallVec;

use super::{has, is};

const _: u8 = convoke_core::codec::WIRE_VERSION;
const _: usize = convoke_core::codec::HEADER_BYTES;
const _: usize = convoke_core::codec::PACKET_BYTES_MAX;
const _: usize = convoke_core::codec::MESSAGES_MAX;
const _: usize = convoke_core::codec::RANGES_MAX;
const _: usize = convoke_core::codec::ITEMS_MAX;
const _: usize = convoke_core::codec::WANT_MAX;
const _: usize = convoke_core::codec::VERDICTS_MAX;
const _: usize = convoke_core::codec::REFUTATIONS_MAX;
const _: usize = convoke_core::codec::RECORDS_MAX;
const _: usize = convoke_core::codec::GRANTED_MEMBERS_MAX;
const _: usize = convoke_core::codec::CLUSTER_NAME_BYTES_MAX;
const _: fn(&Packet) -> Vec<u8> = convoke_core::codec::encode;
const _: fn(&Packet, &mut Vec<u8>) = convoke_core::codec::encode_into;
const _: fn(&[u8]) -> Result<Packet, DecodeError> = convoke_core::codec::decode;
const _: fn(&Message) -> usize = convoke_core::codec::message_bytes;
const _: usize = convoke_core::reconcile::LISTED_MAX;

fn uses_decode_error(value: DecodeError)
where
    DecodeError: Send + Sync + Clone + Eq + Error,
{
    match value {
        DecodeError::TooLarge { bytes } => has::<usize>(bytes),
        DecodeError::Header => {}
        DecodeError::Version { theirs } => has::<u8>(theirs),
        DecodeError::TooManyMessages => {}
        DecodeError::Truncated { kind } => has::<u8>(kind),
        DecodeError::Malformed { kind } => has::<u8>(kind),
        DecodeError::Rule { kind, rule } => has::<(u8, &'static str)>((kind, rule)),
    }
}

fn uses_id_prefix(_: IdPrefix)
where
    IdPrefix: Send + Sync + Copy + Debug + Eq + Serialize + DeserializeOwned,
{
    let _: fn([u8; 3]) -> IdPrefix = IdPrefix;
}

fn uses_refutation(value: Refutation)
where
    Refutation: Send + Sync + Copy + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Refutation {
        prefix: is::<IdPrefix>(value.prefix),
        incarnation: is::<u16>(value.incarnation),
        side: is::<u16>(value.side),
        digest: is::<u32>(value.digest),
    };
}

fn uses_refutations(value: Refutations)
where
    Refutations: Send + Sync + Clone + Debug + Default + Eq + Serialize + DeserializeOwned,
{
    let _ = Refutations {
        sides: is::<Vec<Option<NodeId>>>(value.sides),
        living: is::<Vec<Refutation>>(value.living),
    };
}

fn uses_short(value: Short)
where
    Short: Send + Sync + Copy + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Short {
        prefix: is::<IdPrefix>(value.prefix),
        life: is::<u16>(value.life),
        judge: is::<IdPrefix>(value.judge),
        flags: is::<u8>(value.flags),
    };
}

fn uses_cluster_id(_: ClusterId)
where
    ClusterId: Send + Sync + Copy + Ord + Hash + Serialize + DeserializeOwned + Display + Debug,
{
    let _: fn(u128) -> ClusterId = ClusterId;
    let _: fn(&str) -> ClusterId = ClusterId::from_name;
    let _: fn(ClusterId) -> ClusterTag = ClusterId::tag;
}

fn uses_cluster_tag(_: ClusterTag)
where
    ClusterTag: Send + Sync + Copy + Eq + Hash + Serialize + DeserializeOwned + Debug,
{
    let _: fn(u32) -> ClusterTag = ClusterTag;
}

fn uses_seq_no(_: SeqNo)
where
    SeqNo: Send + Sync + Copy + Debug + Default + Ord + Hash + Serialize + DeserializeOwned,
{
    let _: fn(u32) -> SeqNo = SeqNo;
}

fn uses_packet(value: Packet)
where
    Packet: Send + Sync + Clone + Debug + PartialEq,
{
    let _ = Packet {
        cluster: is::<ClusterTag>(value.cluster),
        fingerprint: is::<Fingerprint>(value.fingerprint),
        messages: is::<Messages>(value.messages),
    };
}

fn uses_messages(value: Messages) -> SmallVec<[Message; 1]> {
    value
}

fn uses_message(value: Message)
where
    Message: Send + Sync + Clone + Debug + PartialEq,
{
    match value {
        Message::Ping(a) => has::<Ping>(a),
        Message::Ack(a) => has::<Ack>(a),
        Message::PingRequest(a) => has::<PingRequest>(a),
        Message::Nack(a) => has::<Nack>(a),
        Message::Suspect(a) => has::<Suspect>(a),
        Message::Rumor(a) => has::<Rumor>(a),
        Message::Verdicts(a) => has::<Vec<Short>>(a),
        Message::Refutations(a) => has::<Refutations>(a),
        Message::JoinRequest(a) => has::<Box<JoinRequest>>(a),
        Message::JoinGranted(a) => has::<Box<JoinGranted>>(a),
        Message::JoinRefused(a) => has::<JoinRefused>(a),
        Message::Compare(a) => has::<Compare>(a),
        Message::Summaries(a) => has::<Summaries>(a),
        Message::Records(a) => has::<Vec<Rumor>>(a),
        Message::Want(a) => has::<Vec<NodeId>>(a),
        Message::WrongCluster => {}
    }
}

fn uses_ping(value: Ping)
where
    Ping: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Ping {
        seq: is::<SeqNo>(value.seq),
        suspect: is::<Option<Life>>(value.suspect),
        taken: is::<u32>(value.taken),
        round_trip: is::<u16>(value.round_trip),
    };
    const fn new(seq: SeqNo, suspect: Option<Life>) -> Ping {
        Ping::new(seq, suspect)
    }
}

fn uses_ack(value: Ack)
where
    Ack: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Ack {
        seq: is::<SeqNo>(value.seq),
        absent: is::<u32>(value.absent),
        turn: is::<u16>(value.turn),
    };
}

fn uses_ping_request(value: PingRequest)
where
    PingRequest: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = PingRequest {
        seq: is::<SeqNo>(value.seq),
        target: is::<NodeId>(value.target),
        suspect: is::<Option<Life>>(value.suspect),
        nack_after_ms: is::<u16>(value.nack_after_ms),
    };
}

fn uses_nack(value: Nack)
where
    Nack: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Nack {
        seq: is::<SeqNo>(value.seq),
    };
}

fn uses_suspect(value: Suspect)
where
    Suspect: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Suspect {
        id: is::<NodeId>(value.id),
        life: is::<Life>(value.life),
        refused: is::<bool>(value.refused),
    };
}

fn uses_rumor(value: Rumor)
where
    Rumor: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    match value {
        Rumor::Alive(a) => has::<Arc<Profile>>(a),
        Rumor::Failed(a) => has::<Failed>(a),
        Rumor::Left { id, life } => has::<(NodeId, Life)>((id, life)),
        Rumor::Removed { id, admission } => has::<(NodeId, Admission)>((id, admission)),
        Rumor::Absent {
            profile,
            standing,
            age,
            refused,
            heard,
        } => has::<(Arc<Profile>, Standing, u32, bool, bool)>((
            profile, standing, age, refused, heard,
        )),
    }
    let _: fn(&Rumor) -> NodeId = Rumor::id;
    let _: fn(&Rumor) -> Standing = Rumor::standing;
}

fn uses_failed(value: Failed)
where
    Failed: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Failed {
        id: is::<NodeId>(value.id),
        life: is::<Life>(value.life),
        by: is::<NodeId>(value.by),
        accusers: is::<u8>(value.accusers),
        doubtful: is::<bool>(value.doubtful),
        refused: is::<bool>(value.refused),
        heard: is::<bool>(value.heard),
    };
}

fn uses_intent(value: Intent)
where
    Intent: Send + Sync + Copy + Debug + Eq + Serialize + DeserializeOwned,
{
    match value {
        Intent::Explicit => {}
        Intent::Discovered => {}
        Intent::Return => {}
    }
}

fn uses_join_request(value: JoinRequest)
where
    JoinRequest: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = JoinRequest {
        seq: is::<SeqNo>(value.seq),
        intent: is::<Intent>(value.intent),
        cluster_name: is::<Arc<str>>(value.cluster_name),
        cluster: is::<ClusterId>(value.cluster),
        size: is::<u32>(value.size),
        admitted: is::<bool>(value.admitted),
        profile: is::<Arc<Profile>>(value.profile),
    };
}

fn uses_join_granted(value: JoinGranted)
where
    JoinGranted: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = JoinGranted {
        seq: is::<SeqNo>(value.seq),
        cluster: is::<ClusterId>(value.cluster),
        admission: is::<Admission>(value.admission),
        floor: is::<Incarnation>(value.floor),
        size: is::<u32>(value.size),
        quorum: is::<bool>(value.quorum),
        members: is::<Vec<Arc<Profile>>>(value.members),
    };
}

fn uses_join_refused(value: JoinRefused)
where
    JoinRefused: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = JoinRefused {
        seq: is::<SeqNo>(value.seq),
        refusal: is::<Refusal>(value.refusal),
    };
}

fn uses_refusal(value: Refusal)
where
    Refusal: Send + Sync + Clone + Eq + Serialize + DeserializeOwned + Error,
{
    match value {
        Refusal::NameInUse { address } => has::<SocketAddr>(address),
        Refusal::ClusterName { theirs, ours } => has::<(Arc<str>, Arc<str>)>((theirs, ours)),
        Refusal::Removed { admission } => has::<Admission>(admission),
        Refusal::SmallerCluster => {}
        Refusal::Busy => {}
        Refusal::Full { members_max } => has::<u32>(members_max),
        Refusal::Withdrawn => {}
        Refusal::Down => {}
    }
    let _: fn(&Refusal) -> bool = Refusal::is_ordinary;
}

fn uses_range(value: Range)
where
    Range: Send + Sync + Copy + Debug + Ord + Serialize + DeserializeOwned,
{
    let _ = Range {
        prefix: is::<u64>(value.prefix),
        bits: is::<u8>(value.bits),
    };
    let _: Range = Range::ALL;
}

fn uses_range_hash(value: RangeHash)
where
    RangeHash: Send + Sync + Copy + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = RangeHash {
        range: is::<Range>(value.range),
        count: is::<u32>(value.count),
        sum: is::<u64>(value.sum),
    };
}

fn uses_compare(value: Compare)
where
    Compare: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Compare {
        cluster: is::<ClusterId>(value.cluster),
        ranges: is::<Vec<RangeHash>>(value.ranges),
    };
}

fn uses_summaries(value: Summaries)
where
    Summaries: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Summaries {
        cluster: is::<ClusterId>(value.cluster),
        ranges: is::<Vec<Range>>(value.ranges),
        items: is::<Vec<(NodeId, Standing)>>(value.items),
    };
}

fn uses_contact(value: Contact)
where
    Contact: Send + Sync + Clone + Debug + Eq,
{
    let _ = Contact {
        name: is::<NodeName>(value.name),
        address: is::<SocketAddr>(value.address),
    };
    let _: fn(&Contact) -> NodeId = Contact::id;
}

fn uses_compare_answer(value: CompareAnswer)
where
    CompareAnswer: Send + Sync + Clone + Debug + Default + Eq,
{
    let _ = CompareAnswer {
        compare: is::<Vec<RangeHash>>(value.compare),
        ranges: is::<Vec<Range>>(value.ranges),
        items: is::<Vec<(NodeId, Standing)>>(value.items),
    };
}

fn uses_summaries_answer(value: SummariesAnswer)
where
    SummariesAnswer: Send + Sync + Clone + Debug + Default + Eq,
{
    let _ = SummariesAnswer {
        send: is::<Vec<NodeId>>(value.send),
        want: is::<Vec<NodeId>>(value.want),
    };
}

fn uses_facts() {
    struct Minimal;
    impl Facts for Minimal {
        fn hash(&self, _: Range) -> RangeHash {
            unreachable!()
        }
        fn within(&self, _: Range) -> Vec<(NodeId, Standing)> {
            unreachable!()
        }
    }
    let _: &dyn Facts = &Minimal;
}

fn call_opening(facts: &(impl Facts + ?Sized)) -> Vec<RangeHash> {
    convoke_core::reconcile::opening(facts)
}

fn call_answer_compare(facts: &(impl Facts + ?Sized), question: &Compare) -> CompareAnswer {
    convoke_core::reconcile::answer_compare(facts, question)
}

fn call_answer_summaries(facts: &(impl Facts + ?Sized), summaries: &Summaries) -> SummariesAnswer {
    convoke_core::reconcile::answer_summaries(facts, summaries)
}
