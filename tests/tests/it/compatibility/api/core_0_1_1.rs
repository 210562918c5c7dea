//! `convoke-core`: what release 0.1.1 added, one item per line.

use std::error::Error;
use std::fmt::Debug;
use std::hash::Hash;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::codec::{DecodeError, decode_vote, encode_vote};
use convoke_core::config::ConfigError;
use convoke_core::services::*;
use convoke_core::sim::chaos::quorum::{Report, Rule, partitions, replacements};
use convoke_core::stats::RttHistogram;
use convoke_core::voting::*;
use convoke_core::{Class, Config, Contact, Engine, Instant, NodeId, NodeName, Start, Stats, Target};

use super::{any, has, is};

fn uses_encode_vote(packet: &VotePacket) -> Vec<u8> { encode_vote(packet) }
fn uses_decode_vote(bytes: &[u8]) -> Result<Option<VotePacket>, DecodeError> { decode_vote(bytes) }
fn config_quorum_overlap_max(it: &Config) -> Duration { it.quorum_overlap_max() }
fn uses_config_error() where ConfigError: Send + Sync {}
fn config_error_field(it: &ConfigError) -> &'static str { it.field() }
fn config_validate(it: &Config) -> Result<(), ConfigError> { it.validate() }
fn engine_set_address(it: &mut Engine, now: Instant, address: SocketAddr) { it.set_address(now, address) }
fn engine_concede_name(it: &mut Engine, now: Instant) { it.concede_name(now) }
fn engine_slowdown(it: &Engine) -> u32 { it.slowdown() }
fn engine_dial_slowdown(it: &Engine) -> u32 { it.dial_slowdown() }
fn engine_admit_dial(it: &mut Engine, now: Instant, to: &Target, class: Class) -> bool { it.admit_dial(now, to, class) }
fn engine_with_voting(config: Config, start: Start, stored: Option<VoteRecord>, bootstrap: Bootstrap, seed: u64, now: Instant) -> Engine { Engine::with_voting(config, start, stored, bootstrap, seed, now) }
fn engine_handle_vote(it: &mut Engine, now: Instant, from: &Contact, packet: VotePacket) { it.handle_vote(now, from, packet) }
fn engine_poll_vote(it: &mut Engine) -> Option<(Contact, VotePacket)> { it.poll_vote() }
fn engine_vote_record(it: &Engine) -> Option<&VoteRecord> { it.vote_record() }
fn engine_unstored_votes(it: &Engine) -> Option<u64> { it.unstored_votes() }
fn engine_votes_stored(it: &mut Engine, now: Instant, revision: u64) { it.votes_stored(now, revision) }
fn engine_set_bootstrap(it: &mut Engine, now: Instant, bootstrap: Bootstrap) { it.set_bootstrap(now, bootstrap) }
fn engine_quorum_status(it: &Engine) -> QuorumStatus { it.quorum_status() }
fn engine_handle_pause(it: &mut Engine, now: Instant) { it.handle_pause(now) }
fn uses_services_config(it: ServicesConfig) where ServicesConfig: Send + Sync + Clone + Debug + Eq { is::<usize>(it.value_bytes_max); is::<usize>(it.kv_bytes_max); is::<usize>(it.tombstones_max); is::<usize>(it.writers_max); is::<Duration>(it.orphan_grace); is::<Duration>(it.event_window); is::<Duration>(it.sync_interval); }
fn uses_services_config_error(it: ServicesConfigError) where ServicesConfigError: Send + Sync { is::<&'static str>(it.field); is::<&'static str>(it.expected); }
fn services_config_validate(it: &ServicesConfig) -> Result<(), ServicesConfigError> { it.validate() }
fn services_config_kv_bytes_hard_max(it: &ServicesConfig) -> usize { it.kv_bytes_hard_max() }
fn uses_now() -> Now where Now: Send + Sync + Copy + Debug + Eq { Now { instant: any::<Instant>(), wall_ms: any::<u64>() } }
fn uses_stamp() where Stamp: Send + Sync + Copy + Debug + Default + Ord {}
fn stamp_millis(it: Stamp) -> u64 { it.millis() }
fn stamp_counter(it: Stamp) -> u16 { it.counter() }
fn uses_key(it: Key) where Key: Send + Sync + Clone + Debug + Ord + Hash { is::<Arc<str>>(it.name); is::<Option<NodeName>>(it.owner); }
fn key_owned(owner: &NodeName, name: &str) -> Key { Key::owned(owner, name) }
fn uses_entry() where Entry: Send + Sync + Clone + Debug + Eq {}
fn entry_key(it: &Entry) -> &Key { it.key() }
fn entry_value(it: &Entry) -> &[u8] { it.value() }
fn entry_is_deletion(it: &Entry) -> bool { it.is_deletion() }
fn entry_stamp(it: &Entry) -> Stamp { it.stamp() }
fn entry_writer(it: &Entry) -> &NodeName { it.writer() }
fn entry_bytes(it: &Entry) -> usize { it.bytes() }
fn uses_kv_change() where KvChange: Send + Sync + Clone + Debug + Eq { use KvChange as E; has([E::Put(any::<Arc<Entry>>()), E::Deleted(any::<Key>()), E::Conflict(any::<Conflict>())]) }
fn uses_conflict(it: Conflict) where Conflict: Send + Sync + Clone + Debug + Eq { is::<Arc<Entry>>(it.lost); is::<Arc<Entry>>(it.kept); }
fn kv_change_key(it: &KvChange) -> &Key { it.key() }
fn uses_record() where Record: Send + Sync + Clone + Debug {}
fn record_is_complete(it: &Record) -> bool { it.is_complete() }
fn record_values(it: &Record) -> impl Iterator<Item = &Arc<Entry>> { it.values() }
fn record_encode(it: &Record) -> Vec<u8> { it.encode() }
fn record_decode(bytes: &[u8]) -> Result<Record, Malformed> { Record::decode(bytes) }
fn uses_kv_usage(it: KvUsage) where KvUsage: Send + Sync + Copy + Debug + Default + Eq { is::<usize>(it.keys); is::<usize>(it.bytes); is::<usize>(it.tombstones); }
fn uses_services() where Services: Send + Sync + Debug {}
fn services_new(config: ServicesConfig, me: NodeName, stored: impl IntoIterator<Item = Record>, seed: u64, now: Now) -> Services { Services::new(config, me, stored, seed, now) }
fn services_set_members(it: &mut Services, now: Now, members: impl IntoIterator<Item = (NodeId, bool)>) { it.set_members(now, members) }
fn services_change_cluster(it: &mut Services, now: Now) { it.change_cluster(now) }
fn services_clear_kv(it: &mut Services, now: Now) -> Option<Record> { it.clear_kv(now) }
fn services_sync_with(it: &mut Services, now: Now, peer: NodeId) { it.sync_with(now, peer) }
fn services_write(it: &mut Services, now: Now, key: Key, value: Option<Payload>) -> Result<bool, Rejected> { it.write(now, key, value) }
fn services_get<'a>(it: &'a Services, key: &Key) -> Option<&'a Arc<Entry>> { it.get(key) }
fn services_list<'a>(it: &'a Services, prefix: &'a str) -> impl Iterator<Item = &'a Arc<Entry>> { it.list(prefix) }
fn services_usage(it: &Services) -> KvUsage { it.usage() }
fn services_take_record(it: &mut Services) -> Option<Record> { it.take_record() }
fn services_request_snapshot(it: &mut Services) { it.request_snapshot() }
fn services_send_event(it: &mut Services, now: Now, name: &str, payload: Payload) -> Result<u64, Rejected> { it.send_event(now, name, payload) }
fn services_query(it: &mut Services, now: Now, name: &str, payload: Payload, targets: Vec<NodeName>, timeout: Duration) -> Result<QueryId, Rejected> { it.query(now, name, payload, targets, timeout) }
fn services_cancel_query(it: &mut Services, id: QueryId) { it.cancel_query(id) }
fn services_reply(it: &mut Services, now: Now, query: &Query, reply: QueryReply) { it.reply(now, query, reply) }
fn services_handle_message(it: &mut Services, now: Now, from: &NodeName, message: Message) { it.handle_message(now, from, message) }
fn services_handle_timeout(it: &mut Services, now: Now) { it.handle_timeout(now) }
fn services_poll_output(it: &mut Services) -> Option<Output> { it.poll_output() }
fn services_deadline(it: &Services) -> Option<Instant> { it.deadline() }
fn uses_output() where Output: Send + Sync + Clone + Debug { use Output as E; has([E::Send(any::<NodeId>(), any::<Message>()), E::Kv(any::<KvChange>()), E::Synced, E::Overflow, E::Event(any::<Arc<UserEvent>>()), E::Gap(any::<Gap>()), E::Query(any::<Query>()), E::Progress(any::<QueryId>(), any::<QueryUpdate>())]) }
fn uses_rejected() where Rejected: Send + Sync + Clone + Eq + Error { use Rejected as E; has([E::InvalidName { what: any::<&'static str>(), limit: any::<usize>() }, E::TooLarge { what: any::<&'static str>(), bytes: any::<usize>(), limit: any::<usize>() }, E::Full { bytes: any::<usize>(), limit: any::<usize>() }, E::NotOwner, E::InvalidTimeout { limit: any::<Duration>() }, E::Busy { retry_after: any::<Duration>() }]) }
const _: &str = ZONE_TAG;
fn uses_owners<'a, T>(key: &[u8], count: usize, candidates: impl IntoIterator<Item = (NodeId, Option<&'a str>, T)>) -> Vec<T> { owners(key, count, candidates) }
const _: usize = PAYLOAD_BYTES_MAX;
const _: usize = VALUE_BYTES_MAX;
const _: usize = KEY_BYTES_MAX;
fn uses_payload() where Payload: Send + Sync + Clone + Default + Eq + Hash {}
fn payload_as_str(it: &Payload) -> Option<&str> { it.as_str() }
fn payload_check(it: &Payload, what: &'static str, limit: usize) -> Result<(), Rejected> { it.check(what, limit) }
fn uses_check_name(what: &'static str, name: &str) -> Result<(), Rejected> { check_name(what, name) }
fn uses_is_supported_by(version: &str) -> bool { is_supported_by(version) }
const _: Duration = QUERY_TIMEOUT_MAX;
fn uses_query_id() where QueryId: Send + Sync + Copy + Debug + Ord + Hash {}
fn uses_query(it: Query) where Query: Send + Sync + Clone + Debug + Eq { is::<NodeName>(it.from); is::<Arc<str>>(it.name); is::<Payload>(it.payload); is::<Duration>(it.timeout); }
fn uses_query_reply() where QueryReply: Send + Sync + Clone + Debug + Eq { use QueryReply as E; has([E::None, E::Answer(any::<Payload>()), E::Failed(any::<String>())]) }
fn uses_query_update() where QueryUpdate: Send + Sync + Clone + Debug + Eq { use QueryUpdate as E; has([E::Acknowledged(any::<NodeName>()), E::Answered(any::<NodeName>(), any::<Payload>()), E::Failed(any::<NodeName>(), any::<String>()), E::Finished(any::<QuerySummary>())]) }
fn uses_query_summary(it: QuerySummary) where QuerySummary: Send + Sync + Clone + Debug + Default + Eq { is::<usize>(it.asked); is::<usize>(it.answered); is::<usize>(it.failed); is::<Vec<NodeName>>(it.missing); is::<Vec<NodeName>>(it.unfinished); is::<Vec<NodeName>>(it.unsupported); }
fn uses_user_event(it: UserEvent) where UserEvent: Send + Sync + Clone + Debug + Eq { is::<NodeName>(it.sender); is::<u64>(it.sequence); is::<Arc<str>>(it.name); is::<Payload>(it.payload); }
fn uses_gap(it: Gap) where Gap: Send + Sync + Clone + Debug + Eq { is::<NodeName>(it.sender); is::<u64>(it.first); is::<u64>(it.last); }
fn user_event_bytes(it: &UserEvent) -> usize { it.bytes() }
const _: usize = MESSAGE_BYTES_MAX;
fn uses_message() where Message: Send + Sync + Clone + Debug {}
fn uses_malformed() where Malformed: Send + Sync {}
fn message_encode(it: &Message, buffer: Vec<u8>) -> Vec<u8> { it.encode(buffer) }
fn message_decode(bytes: &[u8]) -> Result<Message, Malformed> { Message::decode(bytes) }
fn uses_stats(it: Stats) { is::<u64>(it.records_sent); is::<u64>(it.dials_refused); is::<RttHistogram>(it.probe_rtt); }
fn uses_rtt_histogram() where RttHistogram: Send + Sync + Clone + Debug + Default + Eq {}
fn rtt_histogram_buckets(it: &RttHistogram) -> impl Iterator<Item = (Option<Duration>, u64)> { it.buckets() }
fn rtt_histogram_count(it: &RttHistogram) -> u64 { it.count() }
fn rtt_histogram_sum(it: &RttHistogram) -> Duration { it.sum() }
fn uses_bootstrap() where Bootstrap: Send + Sync + Clone + Debug + Default + Eq { use Bootstrap as E; has([E::Alone, E::Seeds(any::<Vec<Seed>>()), E::Expect(any::<u32>())]) }
fn uses_seed() where Seed: Send + Sync + Clone + Debug + Ord { use Seed as E; has([E::Name(any::<NodeName>()), E::Address(any::<SocketAddr>())]) }
fn uses_vote_packet() where VotePacket: Send + Sync + Clone + Debug + Eq {}
fn vote_packet_class(it: &VotePacket) -> Class { it.class() }
fn uses_vote_record() where VoteRecord: Send + Sync + Clone + Debug + Eq + Hash {}
fn uses_quorum_status() where QuorumStatus: Send + Sync + Clone + Debug + Default {}
fn uses_no_quorum() where NoQuorum: Send + Sync + Clone + Debug + Eq { use NoQuorum as E; has([E::NoVoterSet, E::VotersUnreachable(any::<Vec<NodeName>>()), E::Unconfirmed(any::<Vec<NodeName>>()), E::TooFewMembers, E::Overloaded]) }
fn quorum_status_epoch(it: &QuorumStatus) -> Option<u64> { it.epoch() }
fn quorum_status_voters(it: &QuorumStatus) -> impl Iterator<Item = &NodeName> { it.voters() }
fn quorum_status_unreachable(it: &QuorumStatus) -> Vec<NodeName> { it.unreachable() }
fn quorum_status_reason(it: &QuorumStatus) -> Option<&NoQuorum> { it.reason() }
const _: usize = VOTERS_MAX;
fn uses_bootstrap_reason(it: NoQuorum) { if let NoQuorum::Bootstrap { met, needed, seeds, .. } = it { has::<(usize, usize, Vec<Seed>)>((met, needed, seeds)) } }
fn uses_conversions() where Key: From<&'static str> + From<String>, Payload: From<&'static str> + From<String> + From<Vec<u8>> + std::ops::Deref<Target = [u8]> {}
fn uses_quorum_trials() -> [fn(u64, Rule) -> Report; 2] { has([Rule::Voting, Rule::MemberCount]); [partitions, replacements] }
fn uses_report(it: Report) -> (Option<String>, Duration, String, u64) { (it.violation, it.overlap, it.log, it.trace) }
