//! `convoke_discovery`: the watch loop and the strategies at the crate root.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke_core::name::NodeName;
use convoke_discovery::{
    BeaconKey, BoxFuture, DiscoverError, Dns, DnsError, DnsOptions, DnsOptionsError, DnsRecord,
    Found, Iface, IfaceError, Manual, Mcast, McastError, McastOptions, McastOptionsError, Me, Pass,
    Registration, Seed, SeedError, Static, Status, Strategy, Watch, WatchOptions,
};

use super::{has, is};

const _: usize = convoke_discovery::PORTS_MAX;
const _: usize = convoke_discovery::SEEDS_MAX;

fn uses_dns(_: Dns)
where
    Dns: Send + Sync + Debug + Strategy,
{
    let _: fn(DnsOptions) -> Dns = Dns::new;
}

fn uses_dns_error(value: DnsError)
where
    DnsError: Send + Sync + Clone + Error + From<DnsOptionsError>,
{
    match value {
        DnsError::Silent {
            server,
            name,
            record,
        } => has::<(String, String, DnsRecord)>((server, name, record)),
        DnsError::Refused {
            server,
            name,
            record,
            code,
            hint,
        } => has::<(String, String, DnsRecord, String, &'static str)>((
            server, name, record, code, hint,
        )),
        DnsError::Failed {
            server,
            name,
            record,
            cause,
        } => has::<(String, String, DnsRecord, String)>((server, name, record, cause)),
        DnsError::System(a) => has::<String>(a),
        DnsError::Options(a) => has::<DnsOptionsError>(a),
        DnsError::Address { address, cause } => has::<(IpAddr, String)>((address, cause)),
    }
}

fn uses_dns_options(value: DnsOptions)
where
    DnsOptions: Send + Sync + Clone + Debug + Eq,
{
    let _ = DnsOptions {
        name: is::<String>(value.name),
        app: is::<String>(value.app),
        record: is::<DnsRecord>(value.record),
        server: is::<Option<SocketAddr>>(value.server),
    };
    let _: fn(&DnsOptions) -> Result<(), DnsOptionsError> = DnsOptions::check;
}

fn uses_dns_options_error(value: DnsOptionsError)
where
    DnsOptionsError: Send + Sync + Clone + Eq + Error,
{
    match value {
        DnsOptionsError::Name { name, cause } => has::<(String, String)>((name, cause)),
        DnsOptionsError::App(a) => has::<String>(a),
    }
}

fn uses_dns_record(value: DnsRecord)
where
    DnsRecord: Send + Sync + Copy + Debug + Default + Eq + Display,
{
    match value {
        DnsRecord::A => {}
        DnsRecord::Aaaa => {}
        DnsRecord::Srv => {}
    }
}

fn uses_manual(_: Manual)
where
    Manual: Send + Sync + Copy + Debug + Default + Strategy,
{
    let _ = Manual;
}

fn uses_beacon_key(_: BeaconKey)
where
    BeaconKey: Send + Sync + Clone + Debug,
{
    let _: fn(&[u8; 32]) -> BeaconKey = BeaconKey::new;
}

fn uses_iface(value: Iface)
where
    Iface: Send + Sync + Clone + Debug + Default + Eq + FromStr + Display,
{
    match value {
        Iface::Any => {}
        Iface::Address(a) => has::<IpAddr>(a),
        Iface::Name(a) => has::<String>(a),
        Iface::Index(a) => has::<u32>(a),
    }
}

fn uses_iface_error(value: IfaceError)
where
    IfaceError: Send + Sync + Clone + Eq + Error,
{
    match value {
        IfaceError::Missing(a) => has::<Iface>(a),
        IfaceError::NoIpv4(a) => has::<Iface>(a),
        IfaceError::Unlisted(a) => has::<String>(a),
    }
}

fn uses_mcast(_: Mcast)
where
    Mcast: Send + Sync + Debug + Strategy,
{
    let _: fn(Me, McastOptions, &BeaconKey) -> Mcast = Mcast::new;
    let _: fn(&Mcast) -> u64 = Mcast::strangers;
}

fn uses_mcast_error(value: McastError)
where
    McastError: Send
        + Sync
        + Clone
        + Error
        + From<McastOptionsError>
        + From<IfaceError>
        + From<std::io::Error>,
{
    match value {
        McastError::Options(a) => has::<McastOptionsError>(a),
        McastError::Iface(a) => has::<IfaceError>(a),
        McastError::PortsTaken { group, ports } => has::<(IpAddr, Vec<u16>)>((group, ports)),
        McastError::Join {
            group,
            iface,
            cause,
        } => has::<(IpAddr, Iface, Arc<std::io::Error>)>((group, iface, cause)),
        McastError::Send { to, iface, cause } => {
            has::<(SocketAddr, Iface, Arc<std::io::Error>)>((to, iface, cause))
        }
        McastError::Socket(a) => has::<Arc<std::io::Error>>(a),
    }
}

fn uses_mcast_options(value: McastOptions)
where
    McastOptions: Send + Sync + Clone + Debug + Eq,
{
    let _ = McastOptions {
        group: is::<IpAddr>(value.group),
        ports: is::<Vec<u16>>(value.ports),
        iface: is::<Iface>(value.iface),
        ttl: is::<u8>(value.ttl),
        loopback: is::<bool>(value.loopback),
    };
    let _: fn(&McastOptions) -> Result<(), McastOptionsError> = McastOptions::check;
}

fn uses_mcast_options_error(value: McastOptionsError)
where
    McastOptionsError: Send + Sync + Clone + Eq + Error,
{
    match value {
        McastOptionsError::Group(a) => has::<IpAddr>(a),
        McastOptionsError::Ports => {}
        McastOptionsError::Link(a) => has::<IpAddr>(a),
        McastOptionsError::Family { iface, group } => has::<(IpAddr, IpAddr)>((iface, group)),
    }
}

fn uses_me(value: Me)
where
    Me: Send + Sync + Clone + Debug + Eq,
{
    let _ = Me {
        name: is::<NodeName>(value.name),
        address: is::<SocketAddr>(value.address),
        cluster: is::<String>(value.cluster),
    };
}

fn uses_seed(value: Seed)
where
    Seed: Send + Sync + Clone + Debug + Ord + Hash + FromStr + Display,
{
    match value {
        Seed::Name(a) => has::<NodeName>(a),
        Seed::Address(a) => has::<SocketAddr>(a),
    }
}

fn uses_seed_error(_: SeedError)
where
    SeedError: Send + Sync + Clone + Eq + Error,
{
}

fn uses_static(_: Static)
where
    Static: Send + Sync + Debug + Strategy,
{
    let _: fn(Vec<Seed>) -> Static = Static::new;
    let _: fn(&Static, Vec<Seed>) = Static::replace;
}

fn uses_box_future<'a, T>(value: BoxFuture<'a, T>) -> Pin<Box<dyn Future<Output = T> + Send + 'a>> {
    value
}

fn uses_discover_error(value: DiscoverError)
where
    DiscoverError: Send + Sync + Clone + Error,
{
    match value {
        DiscoverError::Source(a) => has::<Arc<dyn Error + Send + Sync>>(a),
        DiscoverError::Timeout(a) => has::<Duration>(a),
        DiscoverError::Panicked(a) => has::<Arc<str>>(a),
        DiscoverError::Ended => {}
    }
    fn source(error: impl Into<Box<dyn Error + Send + Sync>>) -> DiscoverError {
        DiscoverError::source(error)
    }
}

fn uses_strategy() {
    struct Minimal;
    impl Strategy for Minimal {
        fn name(&self) -> &'static str {
            unreachable!()
        }
        fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
            unreachable!()
        }
    }
    struct Complete;
    impl Strategy for Complete {
        fn name(&self) -> &'static str {
            unreachable!()
        }
        fn source(&self) -> String {
            unreachable!()
        }
        fn remark(&self) -> Option<String> {
            unreachable!()
        }
        fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
            unreachable!()
        }
        fn register(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
            unreachable!()
        }
        fn withdraw(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
            unreachable!()
        }
        fn changed(&self) -> BoxFuture<'_, ()> {
            unreachable!()
        }
    }
    let _: &dyn Strategy = &Minimal;
}

fn uses_found(value: Found)
where
    Found: Send + Sync + Clone + Debug + Default + Eq,
{
    let _ = Found {
        seeds: is::<Vec<Seed>>(value.seeds),
    };
}

fn uses_pass(value: Pass)
where
    Pass: Send + Sync + Clone + Debug,
{
    let _ = Pass {
        at: is::<SystemTime>(value.at),
        outcome: is::<Result<Found, DiscoverError>>(value.outcome),
        since: is::<SystemTime>(value.since),
        failures: is::<u32>(value.failures),
    };
}

fn uses_registration(value: Registration)
where
    Registration: Send + Sync + Clone + Debug,
{
    let _ = Registration {
        outcome: is::<Result<(), DiscoverError>>(value.outcome),
        since: is::<SystemTime>(value.since),
    };
}

fn uses_status(value: Status)
where
    Status: Send + Sync + Clone + Debug,
{
    let _ = Status {
        strategy: is::<&'static str>(value.strategy),
        enabled: is::<bool>(value.enabled),
        last: is::<Option<Pass>>(value.last),
        registration: is::<Option<Registration>>(value.registration),
        next: is::<Option<SystemTime>>(value.next),
    };
}

fn uses_watch(_: Watch)
where
    Watch: Send + Sync + Debug,
{
    let _: fn(&Watch) = Watch::enable;
    let _: fn(&Watch) = Watch::disable;
    fn run_once(this: &Watch) -> impl Future<Output = Result<Found, DiscoverError>> + Send {
        Watch::run_once(this)
    }
    fn shutdown(this: &Watch) -> impl Future<Output = ()> + Send {
        Watch::shutdown(this)
    }
    let _: fn(&Watch) -> Status = Watch::status;
}

fn uses_watch_options(value: WatchOptions)
where
    WatchOptions: Send + Sync + Clone + Debug + Default,
{
    let _ = WatchOptions {
        interval: is::<Duration>(value.interval),
        timeout: is::<Duration>(value.timeout),
        enabled: is::<bool>(value.enabled),
        jitter_seed: is::<u64>(value.jitter_seed),
    };
}

fn call_watch<P>(strategy: Arc<dyn Strategy>, options: WatchOptions, propose: P) -> Watch
where
    P: Fn(Seed) -> BoxFuture<'static, ()> + Send + Sync + 'static,
{
    convoke_discovery::watch::<P>(strategy, options, propose)
}
