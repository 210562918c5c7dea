//! `convoke`: identities, networks, ports and diagnosis.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;

use convoke::diagnose::{Check, Diagnosis, Outcome};
use convoke::faults::{FaultHandle, FaultyNetwork};
use convoke::identity::{Identity, IdentityError, Unnamed};
use convoke::network::{Network, Udp};
use convoke::options::Options;
use convoke::peer::{Peer, PeerError, ResolveError};
use convoke::port_map::{PortError, PortFuture, PortMap, PortRule};
use convoke::secret::{Secret, SecretError};
use convoke_core::name::{NameError, NodeId, NodeName, OffsetError};
use quinn::{AsyncUdpSocket, ClientConfig, Connection, EndpointConfig, ServerConfig};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use zeroize::Zeroizing;

use super::{has, is};

const _: &[u8] = convoke::identity::GOSSIP_ALPN;
const _: &[u8] = convoke::identity::RPC_ALPN;
const _: fn(&Secret) -> String = convoke::identity::fingerprint;
const _: fn(NodeId) -> String = convoke::identity::server_name;
const _: fn(&Connection) -> Result<NodeName, Unnamed> = convoke::identity::peer_name;
const _: usize = convoke::secret::SECRET_BYTES;

fn uses_check(value: Check)
where
    Check: Send + Sync + Copy + Debug + Ord + Hash + Display,
{
    match value {
        Check::Name => {}
        Check::Port => {}
        Check::Udp => {}
        Check::Tls => {}
        Check::Secret => {}
        Check::Identity => {}
        Check::Cluster => {}
        Check::Version => {}
        Check::Admission => {}
        Check::Return => {}
        _ => {}
    }
    let _: [Check; 10] = Check::ALL;
    let _: fn(Check) -> &'static str = Check::as_str;
}

fn uses_outcome(value: Outcome)
where
    Outcome: Send + Sync + Clone + Debug + Eq,
{
    match value {
        Outcome::Good(a) => has::<String>(a),
        Outcome::Bad { found, fix } => has::<(String, String)>((found, fix)),
        Outcome::Untested => {}
    }
}

fn uses_diagnosis(value: Diagnosis)
where
    Diagnosis: Send + Sync + Clone + Debug + Eq,
{
    let _ = Diagnosis {
        peer: is::<Peer>(value.peer),
        address: is::<Option<SocketAddr>>(value.address),
        answered: is::<Option<NodeName>>(value.answered),
        is_myself: is::<bool>(value.is_myself),
        steps: is::<Vec<(Check, Outcome)>>(value.steps),
    };
    let _: fn(&Diagnosis) -> Option<Check> = Diagnosis::failed;
}

fn call_diagnose(
    options: &Options,
    peer: &Peer,
) -> impl Future<Output = Result<Diagnosis, String>> + Send {
    convoke::diagnose::diagnose(options, peer)
}

fn uses_faulty_network(_: FaultyNetwork)
where
    FaultyNetwork: Send + Sync + Clone + Debug + Network,
{
    let _: fn(u64) -> (FaultyNetwork, FaultHandle) = FaultyNetwork::new;
}

fn uses_fault_handle(_: FaultHandle)
where
    FaultHandle: Send + Sync + Clone + Debug,
{
    let _: fn(&FaultHandle, f64) = FaultHandle::set_loss;
    let _: fn(&FaultHandle, &[Vec<SocketAddr>]) = FaultHandle::cut;
    let _: fn(&FaultHandle, SocketAddr) = FaultHandle::silence;
    let _: fn(&FaultHandle, SocketAddr) = FaultHandle::unsilence;
    let _: fn(&FaultHandle) = FaultHandle::heal;
    let _: fn(&FaultHandle) -> u64 = FaultHandle::dropped;
}

fn uses_identity(_: Identity)
where
    Identity: Send + Sync + Clone + Debug,
{
    let _: fn(&NodeName, &Secret) -> Result<Identity, IdentityError> = Identity::new;
    let _: fn(&Identity) -> &NodeName = Identity::name;
    let _: fn(&Identity, &[u8]) -> ClientConfig = Identity::client_config;
    let _: fn(&Identity, &[u8]) -> ServerConfig = Identity::server_config;
    let _: fn(&Identity) -> EndpointConfig = Identity::endpoint_config;
    let _: fn(&Identity) -> String = Identity::fingerprint;
    let _: fn(&Identity) -> &CertificateDer<'static> = Identity::certificate;
    let _: fn(&Identity) -> PrivatePkcs8KeyDer<'static> = Identity::private_key;
}

fn uses_identity_error(_: IdentityError)
where
    IdentityError: Send + Sync + Error,
{
}

fn uses_unnamed(_: Unnamed)
where
    Unnamed: Send + Sync + Clone + Eq + Error,
{
    let _ = Unnamed;
}

fn uses_network() {
    #[derive(Debug)]
    struct Minimal;
    impl Network for Minimal {
        fn bind(&self, _: SocketAddr) -> std::io::Result<Arc<dyn AsyncUdpSocket>> {
            unreachable!()
        }
    }
    #[derive(Debug)]
    struct Complete;
    impl Network for Complete {
        fn bind(&self, _: SocketAddr) -> std::io::Result<Arc<dyn AsyncUdpSocket>> {
            unreachable!()
        }
        fn carries_knock(&self, _: SocketAddr, _: SocketAddr) -> bool {
            unreachable!()
        }
    }
    let _: &dyn Network = &Minimal;
}

fn uses_udp(_: Udp)
where
    Udp: Send + Sync + Copy + Debug + Default + Network,
{
    let _ = Udp;
}

fn uses_peer(value: Peer)
where
    Peer: Send
        + Sync
        + Clone
        + Debug
        + Eq
        + Hash
        + FromStr
        + Display
        + From<NodeName>
        + From<SocketAddr>,
{
    match value {
        Peer::Name(a) => has::<NodeName>(a),
        Peer::Address(a) => has::<SocketAddr>(a),
    }
}

fn uses_peer_error(value: PeerError)
where
    PeerError: Send + Sync + Clone + Eq + Error + From<NameError>,
{
    match value {
        PeerError::Name(a) => has::<NameError>(a),
        PeerError::Neither(a) => has::<String>(a),
    }
}

fn uses_resolve_error(value: ResolveError)
where
    ResolveError: Send + Sync + Clone + Eq + Error + From<PortError>,
{
    match value {
        ResolveError::Port(a) => has::<PortError>(a),
        ResolveError::Host { name, cause } => has::<(NodeName, String)>((name, cause)),
    }
}

fn uses_port_future<'a, T>(
    value: PortFuture<'a, T>,
) -> Pin<Box<dyn Future<Output = Result<T, PortError>> + Send + 'a>> {
    value
}

fn uses_port_error(value: PortError)
where
    PortError: Send + Sync + Clone + Eq + Error + From<OffsetError>,
{
    match value {
        PortError::Offset(a) => has::<OffsetError>(a),
        PortError::Service(a) => has::<String>(a),
    }
}

fn uses_port_map() {
    #[derive(Debug)]
    struct Minimal;
    impl PortMap for Minimal {
        fn gossip_ports(&self, _: &NodeName) -> Result<RangeInclusive<u16>, OffsetError> {
            unreachable!()
        }
        fn rpc_port(&self, _: &NodeName) -> Result<u16, OffsetError> {
            unreachable!()
        }
        fn announce<'a>(&'a self, _: &'a NodeName, _: u16) -> PortFuture<'a, ()> {
            unreachable!()
        }
        fn look_up<'a>(&'a self, _: &'a NodeName, _: IpAddr) -> PortFuture<'a, u16> {
            unreachable!()
        }
        fn words(&self) -> String {
            unreachable!()
        }
        fn is_fixed(&self) -> bool {
            unreachable!()
        }
    }
    let _: &dyn PortMap = &Minimal;
}

fn uses_port_rule(_: PortRule)
where
    PortRule: Send + Sync + Copy + Debug + Default + PortMap,
{
    let _ = PortRule;
}

fn uses_secret(_: Secret)
where
    Secret: Send + Sync + Clone + Eq + FromStr + Debug,
{
    let _: fn() -> Secret = Secret::generate;
    let _: fn(&Path) -> Result<Secret, SecretError> = Secret::load;
    let _: fn(&Path) -> Result<(Secret, bool), SecretError> = Secret::load_or_create;
    let _: fn(&Secret) -> String = Secret::to_text;
    let _: fn(&Secret, &str) -> Zeroizing<[u8; 32]> = Secret::derive_key;
}

fn uses_secret_error(value: SecretError)
where
    SecretError: Send + Sync + Error,
{
    match value {
        SecretError::Malformed => {}
        SecretError::Weak => {}
        SecretError::Content { path, cause } => has::<(PathBuf, Box<SecretError>)>((path, cause)),
        SecretError::Exposed { path, mode } => has::<(PathBuf, u32)>((path, mode)),
        SecretError::Missing { path } => has::<PathBuf>(path),
        SecretError::Io {
            action,
            path,
            cause,
        } => has::<(&'static str, PathBuf, std::io::Error)>((action, path, cause)),
    }
}
