//! `convoke` and `convoke-discovery`: what release 0.1.1 added, one item per line.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{self, Debug, Display};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke::ca::*;
use convoke::discovery::{Discovery, Me, Seed, Strategy, beacon_key};
use convoke::metrics::prometheus_client::registry::Registry;
use convoke::metrics::{CONTENT_TYPE, NodeCollector, encode, render};
use convoke::secret::{Keyring, KeyringError, SECRETS_MAX};
use convoke::security::*;
use convoke::services::*;
use convoke::stats::{EventCounts, LimitStats, ServiceStats};
use convoke::{AddressError, Bootstrap, BootstrapSeed, ConfigError, Health, Interface, InterfaceError, MemberState, MemberView, NoQuorum, Node, NodeName, NodeStats, Options, Peer, QuorumStatus, ResolveError, RpcError, Secret, SecretError, StartError, StoreError, View};
use convoke_discovery::{BeaconKey, Counters, Mcast, McastOptions, Watch, WatchOptions};
use zeroize::Zeroizing;

use super::{any, has, is};

fn uses_address_error() where AddressError: Send + Sync + Clone + Eq + Error { use AddressError as E; has([E::Unresolved { name: any::<NodeName>(), cause: any::<String>() }, E::NotAssigned { host: any::<String>(), address: any::<IpAddr>() }, E::Family { listen: any::<IpAddr>(), advertise: any::<IpAddr>() }, E::NoMatch { interface: any::<Interface>(), available: any::<String>() }, E::Ambiguous { host: any::<String>(), address: any::<IpAddr>(), available: any::<String>() }]) }
fn address_error_is_temporary(it: &AddressError) -> bool { it.is_temporary() }
fn uses_interface() where Interface: Send + Sync + Clone + Debug + Eq {}
fn uses_interface_error() where InterfaceError: Send + Sync {}
fn uses_authority() where Authority: Send + Sync {}
fn uses_issued(it: Issued) where Issued: Send + Sync { is::<String>(it.certificate); is::<Zeroizing<String>>(it.key); is::<SystemTime>(it.expires); }
fn uses_ca_error() where CaError: Send + Sync + Error { use CaError as E; has([E::Exists(any::<PathBuf>()), E::Missing(any::<PathBuf>()), E::Foreign(any::<PathBuf>()), E::Expired, E::Lifetime, E::NotIssued(any::<String>()), E::File(any::<CredentialError>()), E::Io { path: any::<PathBuf>(), cause: any::<io::Error>() }]) }
fn authority_create(directory: &Path, lifetime: Duration) -> Result<Authority, CaError> { Authority::create(directory, lifetime) }
fn authority_open(directory: &Path) -> Result<Authority, CaError> { Authority::open(directory) }
fn authority_fingerprint(it: &Authority) -> String { it.fingerprint() }
fn authority_issue(it: &Authority, node: &NodeName, lifetime: Duration) -> Result<Issued, CaError> { it.issue(node, lifetime) }
fn authority_revoke_node(it: &Authority, node: &NodeName) -> Result<usize, CaError> { it.revoke_node(node) }
fn authority_revoke_file(it: &Authority, path: &Path) -> Result<usize, CaError> { it.revoke_file(path) }
fn issued_write(it: &Issued, certificate: &Path, key: &Path) -> Result<(), CaError> { it.write(certificate, key) }
fn uses_beacon_key(secret: &Secret) -> BeaconKey { beacon_key(secret) }
fn uses_start_error() { use StartError as E; has([E::Address(any::<AddressError>()), E::NameConflict(any::<SocketAddr>()), E::Credentials(any::<CredentialError>()), E::Config(any::<ConfigError>()), E::Services(any::<ServicesConfigError>()), E::ClusterName]) }
fn start_error_is_temporary(it: &StartError) -> bool { it.is_temporary() }
fn uses_store_error() { use StoreError as E; has([E::Timeout(any::<Duration>()), E::Stopped]) }
fn uses_rpc_error() { use RpcError as E; has([E::Unsupported]) }
fn uses_health() where Health: Send + Sync + Copy + Debug + Eq { use Health as E; has([E::Running, E::Stalled(any::<Duration>()), E::Panicked, E::Stopped]) }
const _: &str = CONTENT_TYPE;
fn uses_render(node: &Node) -> String { render(node) }
fn uses_encode(registry: &Registry) -> Result<String, fmt::Error> { encode(registry) }
fn uses_node_collector() where NodeCollector: Send + Sync + Debug {}
fn node_collector_new(node: &Node) -> NodeCollector { NodeCollector::new(node) }
async fn node_wait_for(it: &Node, condition: impl FnMut(&View) -> bool) -> Option<Arc<View>> { it.wait_for(condition).await }
fn node_health(it: &Node) -> Health { it.health() }
fn node_seed_failures(it: &Node) -> Vec<(SocketAddr, String)> { it.seed_failures() }
async fn node_set_bootstrap(it: &Node, bootstrap: Bootstrap) { it.set_bootstrap(bootstrap).await }
async fn node_flush(it: &Node) -> Result<(), StoreError> { it.flush().await }
fn node_credentials(it: &Node) -> CredentialStatus { it.credentials() }
async fn node_member_credentials(it: &Node, limit: Duration) -> Vec<(NodeName, Result<CredentialStatus, RpcError>)> { it.member_credentials(limit).await }
async fn node_set_security(it: &Node, security: Security) -> Result<(), CredentialError> { it.set_security(security).await }
fn node_check_force_leave(it: &Node) -> Result<(), NotPermitted> { it.check_force_leave() }
fn node_shared_keys(it: &Node, purpose: &str) -> impl Fn() -> Vec<Zeroizing<[u8; 32]>> + Send + Sync + use<> { it.shared_keys(purpose) }
fn options_check_credentials(it: &Options) -> Result<CredentialStatus, CredentialError> { it.check_credentials() }
fn uses_discovery() where Discovery: Send + Sync + Clone {}
fn node_discover(it: &Node, strategy: impl Strategy) -> Discovery { it.discover(strategy) }
fn node_discover_with(it: &Node, strategy: Arc<dyn Strategy>, options: WatchOptions) -> Discovery { it.discover_with(strategy, options) }
fn node_discovery_identity(it: &Node) -> Me { it.discovery_identity() }
fn discovery_watch(it: &Discovery) -> &Watch { it.watch() }
fn discovery_unresolved(it: &Discovery) -> Vec<(Seed, String)> { it.unresolved() }
async fn discovery_peers(it: &Discovery, seed: &Seed) -> Result<Vec<Peer>, ResolveError> { it.peers(seed).await }
fn node_kv(it: &Node) -> Kv<'_> { it.kv() }
async fn node_send_event(it: &Node, name: &str, payload: impl Into<Payload>) -> Result<u64, ServiceError> { it.send_event(name, payload).await }
fn node_user_events(it: &Node) -> Listener<Arc<UserEvent>> { it.user_events() }
async fn node_query(it: &Node, name: &str, payload: impl Into<Payload>, options: QueryOptions) -> Result<QueryResponses, ServiceError> { it.query(name, payload, options).await }
fn node_queries(it: &Node) -> Listener<IncomingQuery> { it.queries() }
async fn node_call(it: &Node, member: &NodeName, handler: &str, payload: impl Into<Payload>, timeout: Duration) -> Result<Payload, CallError> { it.call(member, handler, payload, timeout).await }
fn node_handle_calls<F, R, E>(it: &Node, name: &str, handler: impl Fn(Call) -> F + Send + Sync + 'static) -> Result<(), Rejected> where F: Future<Output = Result<R, E>> + Send + 'static, R: Into<Payload>, E: Display { it.handle_calls(name, handler) }
fn node_remove_call_handler(it: &Node, name: &str) -> bool { it.remove_call_handler(name) }
async fn node_rotate_secret(it: &Node, force: bool, report: impl FnMut(Progress)) -> Result<Rotated, RotationError> { it.rotate_secret(force, report).await }
fn node_advertise_service(it: &Node, service: &str, address: Option<SocketAddr>) { it.advertise_service(service, address) }
async fn node_service_address(it: &Node, member: &MemberView, service: &str, limit: Duration) -> Result<Option<SocketAddr>, RpcError> { it.service_address(member, service, limit).await }
fn node_tags(it: &Node) -> BTreeMap<String, String> { it.tags() }
async fn node_update_tags<K: Into<String>, V: Into<String>>(it: &Node, changes: impl IntoIterator<Item = (K, Option<V>)>) -> Result<BTreeMap<String, String>, ServiceError> { it.update_tags(changes).await }
fn uses_options(it: Options) { is::<Security>(it.security); is::<Limits>(it.limits); is::<Option<IpAddr>>(it.listen_ip); is::<Option<Interface>>(it.interface); is::<Option<NonZeroU16>>(it.rpc_advertise_port); is::<ServicesConfig>(it.services); is::<Bootstrap>(it.bootstrap); }
const _: usize = SECRETS_MAX;
fn uses_keyring() where Keyring: Send + Sync + Clone + Debug + Eq {}
fn uses_keyring_error() where KeyringError: Send + Sync + Error { use KeyringError as E; has([E::File(any::<SecretError>()), E::Line { path: any::<PathBuf>(), line: any::<usize>(), cause: any::<SecretError>() }, E::FileTooLong(any::<PathBuf>()), E::TooMany]) }
fn keyring_new(active: Secret, accepted: impl IntoIterator<Item = Secret>) -> Result<Keyring, KeyringError> { Keyring::new(active, accepted) }
fn keyring_load(path: &Path) -> Result<Keyring, KeyringError> { Keyring::load(path) }
fn keyring_active(it: &Keyring) -> &Secret { it.active() }
fn keyring_secrets(it: &Keyring) -> &[Secret] { it.secrets() }
fn uses_security() -> Security where Security: Send + Sync + Clone + Debug + Default + Eq { Security { mode: any::<Mode>(), accept_both: any::<bool>(), secrets: any::<Secrets>(), pki: any::<Option<PkiFiles>>(), force_leave_by: any::<Vec<String>>() } }
fn uses_mode() where Mode: Send + Sync + Copy + Debug + Default + Eq { use Mode as E; has([E::Secret, E::Pki]) }
fn uses_secrets() where Secrets: Send + Sync + Clone + Debug + Default + Eq { use Secrets as E; has([E::FromOptions, E::Fixed(any::<Keyring>()), E::File(any::<PathBuf>())]) }
fn uses_pki_files() -> PkiFiles where PkiFiles: Send + Sync + Clone + Debug + Eq { PkiFiles { ca: any::<PathBuf>(), cert: any::<PathBuf>(), key: any::<PathBuf>(), crl: any::<Option<PathBuf>>() } }
fn uses_limits() -> Limits where Limits: Send + Sync + Copy + Debug + Eq { Limits { handshakes: any::<u32>(), handshakes_per_source: any::<u32>(), connections_per_source: any::<u32>(), messages_per_peer: any::<u32>() } }
fn uses_credential_status(it: CredentialStatus) where CredentialStatus: Send + Sync + Clone + Debug + Default + Eq { is::<Mode>(it.mode); is::<Vec<String>>(it.secrets); is::<Option<String>>(it.next_secret); is::<bool>(it.secret_writable); is::<Vec<String>>(it.authorities); is::<Option<CertificateStatus>>(it.certificate); is::<u64>(it.revoked); is::<Option<String>>(it.reload_error); }
fn uses_certificate_status(it: CertificateStatus) where CertificateStatus: Send + Sync + Clone + Debug + Eq { is::<String>(it.authority); is::<u64>(it.expires); is::<u64>(it.renew_after); }
fn uses_credential_error() where CredentialError: Send + Sync + Error { use CredentialError as E; has([E::Secret(any::<KeyringError>()), E::File { purpose: any::<&'static str>(), path: any::<PathBuf>(), problem: any::<String>() }, E::NoPkiFiles, E::Generate(any::<String>())]) }
fn uses_not_permitted(it: NotPermitted) where NotPermitted: Send + Sync { is::<NodeName>(it.node); is::<Vec<String>>(it.allowed); }
fn security_pki(files: PkiFiles) -> Security { Security::pki(files) }
fn security_accepts(it: &Security, mode: Mode) -> bool { it.accepts(mode) }
fn pki_files_new(ca: impl Into<PathBuf>, cert: impl Into<PathBuf>, key: impl Into<PathBuf>) -> PkiFiles { PkiFiles::new(ca, cert, key) }
fn uses_stage() where Stage: Send + Sync + Copy + Debug + Eq { use Stage as E; has([E::Check, E::Install, E::Switch, E::Retire]) }
fn uses_progress(it: Progress) where Progress: Send + Sync + Copy + Debug + Eq { is::<Stage>(it.stage); is::<usize>(it.done); is::<usize>(it.members); }
fn uses_obstacle(it: Obstacle) where Obstacle: Send + Sync + Clone + Debug + Eq { is::<NodeName>(it.node); is::<String>(it.reason); }
fn uses_rotated(it: Rotated) where Rotated: Send + Sync + Clone + Debug + Eq { is::<String>(it.fingerprint); is::<usize>(it.members); is::<bool>(it.resumed); is::<Vec<Obstacle>>(it.skipped); }
fn uses_rotation_error() where RotationError: Send + Sync + Clone + Eq + Error { use RotationError as E; has([E::Blocked { stage: any::<Stage>(), obstacles: any::<Vec<Obstacle>>() }, E::Refused(any::<String>())]) }
const _: usize = CALL_BYTES_MAX;
const _: Duration = CALL_TIMEOUT_MAX;
fn uses_call(it: Call) where Call: Send + Sync + Clone + Debug { is::<NodeName>(it.from); is::<Payload>(it.payload); is::<tokio::time::Instant>(it.deadline); }
fn uses_call_error() where CallError: Send + Sync + Clone + Eq + Error { use CallError as E; has([E::Rejected(any::<Rejected>()), E::NotRunning(any::<NodeName>()), E::Unsupported(any::<NodeName>()), E::Unreachable(any::<String>()), E::Refused, E::NoHandler(any::<String>()), E::Busy, E::Failed(any::<String>()), E::Timeout(any::<Duration>()), E::Disconnected(any::<String>()), E::Stopped]) }
fn uses_service_error() where ServiceError: Send + Sync + Clone + Eq + Error { use ServiceError as E; has([E::Rejected(any::<Rejected>()), E::NotDurable(any::<String>()), E::InvalidTag, E::Storage(any::<String>()), E::Stopped]) }
fn uses_kv() where Kv<'static>: Send + Sync + Copy + Debug {}
async fn kv_put(it: Kv<'_>, key: impl Into<Key>, value: impl Into<Payload>) -> Result<(), ServiceError> { it.put(key, value).await }
async fn kv_delete(it: Kv<'_>, key: impl Into<Key>) -> Result<bool, ServiceError> { it.delete(key).await }
async fn kv_get(it: Kv<'_>, key: impl Into<Key>) -> Result<Option<Arc<Entry>>, ServiceError> { it.get(key).await }
async fn kv_list(it: Kv<'_>, prefix: &str) -> Result<Vec<Arc<Entry>>, ServiceError> { it.list(prefix).await }
async fn kv_watch(it: Kv<'_>, prefix: &str) -> Result<Listener<KvChange>, ServiceError> { it.watch(prefix).await }
async fn kv_conflicts(it: Kv<'_>) -> Result<Vec<(SystemTime, Conflict)>, ServiceError> { it.conflicts().await }
fn uses_missed() where Missed: Send + Sync + Clone + Eq + Error { use Missed as E; has([E::Lagged(any::<u64>()), E::Gap(any::<Gap>())]) }
fn uses_listener() where Listener<u8>: Send + Sync {}
async fn listener_next(it: &mut Listener<u8>) -> Option<Result<u8, Missed>> { it.next().await }
fn uses_query_options(it: QueryOptions) where QueryOptions: Send + Sync + Clone + Debug + Eq { is::<BTreeMap<String, String>>(it.tags); is::<Duration>(it.timeout); }
fn query_options_with_tag(it: QueryOptions, key: impl Into<String>, value: impl Into<String>) -> QueryOptions { it.with_tag(key, value) }
fn query_options_with_timeout(it: QueryOptions, timeout: Duration) -> QueryOptions { it.with_timeout(timeout) }
fn uses_query_responses() where QueryResponses: Send + Sync + Debug {}
async fn query_responses_next(it: &mut QueryResponses) -> Option<QueryUpdate> { it.next().await }
fn uses_incoming_query() where IncomingQuery: Send + Sync + Clone + Debug {}
fn incoming_query_from(it: &IncomingQuery) -> &NodeName { it.from() }
fn incoming_query_name(it: &IncomingQuery) -> &str { it.name() }
fn incoming_query_payload(it: &IncomingQuery) -> &Payload { it.payload() }
fn incoming_query_remaining(it: &IncomingQuery) -> Duration { it.remaining() }
fn incoming_query_answer(it: IncomingQuery, answer: impl Into<Payload>) { it.answer(answer) }
fn incoming_query_fail(it: IncomingQuery, reason: impl Into<String>) { it.fail(reason) }
fn uses_node_stats(it: NodeStats) { is::<u32>(it.slowdown); is::<LimitStats>(it.gossip_limits); is::<LimitStats>(it.rpc_limits); is::<u64>(it.connections_revoked); is::<u64>(it.removals_unconfirmed); is::<u64>(it.handshakes_received); is::<u64>(it.bytes_sent); is::<u64>(it.bytes_received); is::<EventCounts>(it.events); is::<u64>(it.inputs_queued); is::<u64>(it.rumors_queued); is::<u64>(it.dials_queued); is::<u64>(it.stream_buffer_bytes); is::<bool>(it.storage_failing); is::<ServiceStats>(it.services); }
fn uses_service_stats(it: ServiceStats) where ServiceStats: Send + Sync + Clone + Debug + Default + Eq { is::<u64>(it.kv_keys); is::<u64>(it.kv_bytes); is::<u64>(it.kv_conflicts); is::<u64>(it.kv_refused); is::<bool>(it.storage_failing); is::<u64>(it.user_events); is::<u64>(it.user_events_missed); is::<u64>(it.queries); is::<u64>(it.calls); is::<u64>(it.calls_refused); is::<u64>(it.connections); is::<u64>(it.dials_failed); is::<u64>(it.bytes_sent); is::<u64>(it.messages_dropped); is::<u64>(it.messages_malformed); }
fn uses_event_counts() where EventCounts: Send + Sync + Clone + Debug + Default + Eq {}
fn event_counts_iter(it: &EventCounts) -> impl Iterator<Item = (&'static str, u64)> { it.iter() }
fn uses_limit_stats(it: LimitStats) where LimitStats: Send + Sync + Clone + Debug + Default + Eq { is::<u64>(it.handshakes_open); is::<u64>(it.retries); is::<u64>(it.handshakes_delayed); is::<u64>(it.handshakes_ignored); is::<u64>(it.connections_refused); is::<u64>(it.messages_limited); }
fn view_quorum_status(it: &View) -> &QuorumStatus { it.quorum_status() }
fn view_count(it: &View, state: MemberState) -> usize { it.count(state) }
fn member_view_supports_services(it: &MemberView) -> bool { it.supports_services() }
const _: [MemberState; 4] = MemberState::ALL;
fn view_owners(it: &View, key: impl AsRef<[u8]>, count: usize) -> Vec<&MemberView> { it.owners(key, count) }
fn view_owners_tagged<'a>(it: &'a View, key: impl AsRef<[u8]>, count: usize, tags: &BTreeMap<String, String>) -> Vec<&'a MemberView> { it.owners_tagged(key, count, tags) }
fn uses_reexports(_: BootstrapSeed, _: NoQuorum, _: convoke::engine::Engine, _: impl convoke::Stream, _: impl convoke::StreamExt) { use convoke::{Call, CallError, Key, KvChange, Payload, QueryOptions, QueryUpdate, ServiceError, UserEvent}; has(any::<(Call, CallError, Key, KvChange, Payload, QueryOptions, QueryUpdate, ServiceError, UserEvent)>()) }
fn mcast_with_keys(me: Me, options: McastOptions, keys: fn() -> Vec<BeaconKey>) -> Mcast { Mcast::with_keys(me, options, keys) }
fn strategy_defaults(it: &dyn Strategy, name: &NodeName, address: SocketAddr) -> Vec<IpAddr> { it.invalidate_cache(); it.set_local_address(address); it.addresses_of(name) }
async fn watch_set_local_address(it: &Watch, address: SocketAddr) { it.set_local_address(address).await }
fn watch_counters(it: &Watch) -> [u64; 3] { let it: Counters = it.counters(); [it.runs, it.failures, it.registration_failures] }
