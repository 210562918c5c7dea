//! `convoke_discovery`: etcd, Kubernetes and epmd.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use convoke_discovery::epmd::codec::{DecodeError, Entry, Registered, Request};
use convoke_discovery::epmd::{
    EpmdError, Listed, Place, PlaceError, Registering, Registration, Server, Standing,
};
use convoke_discovery::etcd::{ClientFiles, Credentials, Etcd, EtcdOptions, ServerError, TlsFiles};
use convoke_discovery::k8s::{AddressType, K8s, K8sOptions, K8sOptionsError};
use convoke_discovery::{Me, Strategy};

use super::{has, is};

const _: usize = convoke_discovery::epmd::codec::NAME_BYTES_MAX;
const _: usize = convoke_discovery::epmd::codec::REQUEST_BYTES_MAX;
const _: usize = convoke_discovery::epmd::codec::FOUND_BYTES_MAX;
const _: usize = convoke_discovery::epmd::codec::NAMES_BYTES_MAX;
const _: &[u8] = convoke_discovery::epmd::codec::KILL_DENIED;
const _: fn(Option<&Entry>) -> Vec<u8> = convoke_discovery::epmd::codec::encode_found;
const _: fn(&[u8]) -> Result<Option<Entry>, DecodeError> =
    convoke_discovery::epmd::codec::decode_found;
const _: fn(&[u8]) -> Result<Vec<(String, u16)>, DecodeError> =
    convoke_discovery::epmd::codec::decode_names;
const _: u16 = convoke_discovery::epmd::PORT;

fn uses_entry(value: Entry)
where
    Entry: Send + Sync + Clone + Eq + Debug,
{
    let _ = Entry {
        name: is::<String>(value.name),
        port: is::<u16>(value.port),
        kind: is::<u8>(value.kind),
        protocol: is::<u8>(value.protocol),
        highest: is::<u16>(value.highest),
        lowest: is::<u16>(value.lowest),
        extra: is::<Vec<u8>>(value.extra),
    };
    let _: fn(&str, u16) -> Entry = Entry::of;
}

fn uses_request(value: Request)
where
    Request: Send + Sync + Clone + Debug + Eq,
{
    match value {
        Request::Register(a) => has::<Entry>(a),
        Request::LookUp(a) => has::<String>(a),
        Request::Names => {}
        Request::Kill => {}
    }
    let _: fn(&Request) -> Vec<u8> = Request::encode;
    let _: fn(&[u8]) -> Result<Request, DecodeError> = Request::decode;
}

fn uses_decode_error(value: DecodeError)
where
    DecodeError: Send + Sync + Copy + Debug + Eq,
{
    match value {
        DecodeError::Incomplete => {}
        DecodeError::Strange(a) => has::<&'static str>(a),
    }
}

fn uses_registered(value: Registered)
where
    Registered: Send + Sync + Copy + Debug + Eq,
{
    let _ = Registered {
        taken_in: is::<bool>(value.taken_in),
        creation: is::<u32>(value.creation),
    };
    let _: fn(Registered, u16) -> Vec<u8> = Registered::encode;
    let _: fn(&[u8]) -> Result<Registered, DecodeError> = Registered::decode;
}

fn call_encode_names<'a>(port: u16, entries: impl Iterator<Item = &'a Entry>) -> Vec<u8> {
    convoke_discovery::epmd::codec::encode_names(port, entries)
}

fn uses_listed(value: Listed)
where
    Listed: Send + Sync + Clone + Debug + Eq,
{
    let _ = Listed {
        name: is::<String>(value.name),
        port: is::<u16>(value.port),
    };
}

fn call_look_up(
    name: &str,
    at: SocketAddr,
    limit: Duration,
) -> impl Future<Output = Result<u16, EpmdError>> + Send {
    convoke_discovery::epmd::look_up(name, at, limit)
}

fn call_names(
    at: SocketAddr,
    limit: Duration,
) -> impl Future<Output = Result<Vec<Listed>, EpmdError>> + Send {
    convoke_discovery::epmd::names(at, limit)
}

fn uses_epmd_error(value: EpmdError)
where
    EpmdError: Send + Sync + Clone + Eq + Error,
{
    match value {
        EpmdError::Unreachable { at, kind } => has::<(SocketAddr, ErrorKind)>((at, kind)),
        EpmdError::Timeout { at, after } => has::<(SocketAddr, Duration)>((at, after)),
        EpmdError::Truncated { at, bytes } => has::<(SocketAddr, usize)>((at, bytes)),
        EpmdError::Strange { at, what } => has::<(SocketAddr, &'static str)>((at, what)),
        EpmdError::Unknown { at, name } => has::<(SocketAddr, String)>((at, name)),
        EpmdError::Taken { at, name } => has::<(SocketAddr, String)>((at, name)),
        _ => {}
    }
}

fn uses_place(value: Place)
where
    Place: Send + Sync + Clone + Debug + Eq + Default,
{
    let _ = Place {
        port: is::<u16>(value.port),
        listen: is::<Vec<IpAddr>>(value.listen),
    };
    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Place, PlaceError> {
        Place::from_variables(variable)
    }
    let _: fn(&Place, IpAddr) -> SocketAddr = Place::of_host;
}

fn uses_place_error(_: PlaceError)
where
    PlaceError: Send + Sync + Clone + Eq + Error,
{
}

fn uses_registering(value: Registering)
where
    Registering: Send + Sync + Clone + Debug,
{
    let _ = Registering {
        name: is::<String>(value.name),
        port: is::<u16>(value.port),
        place: is::<Place>(value.place),
        embedded: is::<bool>(value.embedded),
    };
}

fn uses_registration(_: Registration)
where
    Registration: Send + Sync + Debug,
{
    fn begin(
        registering: Registering,
    ) -> impl Future<Output = Result<Registration, EpmdError>> + Send {
        Registration::begin(registering)
    }
    let _: fn(&Registration) -> Standing = Registration::standing;
    fn changed(this: &mut Registration) -> impl Future<Output = Standing> + Send {
        Registration::changed(this)
    }
}

fn uses_standing(value: Standing)
where
    Standing: Send + Sync + Clone + Debug + Eq,
{
    match value {
        Standing::Registered { at, embedded } => has::<(SocketAddr, bool)>((at, embedded)),
        Standing::Unregistered(a) => has::<EpmdError>(a),
    }
}

fn uses_server(_: Server)
where
    Server: Send + Sync + Debug,
{
    let _: fn(&Place) -> std::io::Result<Server> = Server::start;
}

fn uses_credentials(value: Credentials)
where
    Credentials: Send + Sync + Clone + Eq + Debug,
{
    let _ = Credentials {
        user: is::<String>(value.user),
        password: is::<String>(value.password),
    };
}

fn uses_etcd_server(_: convoke_discovery::etcd::Server)
where
    convoke_discovery::etcd::Server: Send + Sync + Clone + Debug + Eq + FromStr + Display,
{
    let _: fn(&convoke_discovery::etcd::Server) -> bool = convoke_discovery::etcd::Server::is_tls;
}

fn uses_server_error(_: ServerError)
where
    ServerError: Send + Sync + Clone + Eq + Error,
{
}

fn uses_client_files(value: ClientFiles)
where
    ClientFiles: Send + Sync + Clone + Debug + Eq,
{
    let _ = ClientFiles {
        certificate: is::<PathBuf>(value.certificate),
        key: is::<PathBuf>(value.key),
    };
}

fn uses_tls_files(value: TlsFiles)
where
    TlsFiles: Send + Sync + Clone + Debug + Eq,
{
    let _ = TlsFiles {
        ca: is::<PathBuf>(value.ca),
        client: is::<Option<ClientFiles>>(value.client),
    };
}

fn uses_etcd_options(value: EtcdOptions)
where
    EtcdOptions: Send + Sync + Clone + Debug + Eq + Default,
{
    let _ = EtcdOptions {
        servers: is::<Vec<convoke_discovery::etcd::Server>>(value.servers),
        prefix: is::<String>(value.prefix),
        node_ttl: is::<Duration>(value.node_ttl),
        tls: is::<Option<TlsFiles>>(value.tls),
        credentials: is::<Option<Credentials>>(value.credentials),
    };
}

fn uses_etcd(_: Etcd)
where
    Etcd: Send + Sync + Strategy,
{
    let _: fn(&Me, EtcdOptions) -> Etcd = Etcd::new;
}

fn uses_address_type(value: AddressType)
where
    AddressType: Send + Sync + Copy + Debug + Default + Eq,
{
    match value {
        AddressType::Ip => {}
        AddressType::Dns => {}
        AddressType::Hostname => {}
    }
}

fn uses_k8s_options(value: K8sOptions)
where
    K8sOptions: Send + Sync + Clone + Debug + Default + Eq,
{
    let _ = K8sOptions {
        apiserver: is::<Option<String>>(value.apiserver),
        service_name: is::<String>(value.service_name),
        namespace: is::<Option<String>>(value.namespace),
        address_type: is::<AddressType>(value.address_type),
        app_name: is::<String>(value.app_name),
        suffix: is::<String>(value.suffix),
        kubeconfig: is::<Option<PathBuf>>(value.kubeconfig),
    };
    let _: fn(&K8sOptions) -> Result<(), K8sOptionsError> = K8sOptions::check;
}

fn uses_k8s_options_error(value: K8sOptionsError)
where
    K8sOptionsError: Send + Sync + Clone + Eq + Error,
{
    match value {
        K8sOptionsError::Service(a) => has::<String>(a),
        K8sOptionsError::Namespace(a) => has::<String>(a),
        K8sOptionsError::App(a) => has::<String>(a),
        K8sOptionsError::Suffix(a) => has::<String>(a),
    }
}

fn uses_k8s(_: K8s)
where
    K8s: Send + Sync + Strategy,
{
    let _: fn(K8sOptions) -> K8s = K8s::new;
}
