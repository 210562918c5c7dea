//! The TCP listener of `http.listen`.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use axum::Router;
use convoke::Warning;
use convoke::shortage::Shortage;
use convoke_core::NodeName;
use convoke_core::name::HTTP_PORT_BASE;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::task::AbortOnDropHandle;

use super::access::{Caller, Policy};
use super::connections::{Connections, Server};
use super::service::Service;
use super::tls::Tls;
use super::{http_addresses, routes};
use crate::agent::borrowed_port;
use crate::config::http::{Http, Listen};
use crate::exit::{self, Code, Exit};

const BACKLOG: u32 = 1024;

/// A bound listener with its access policy, not yet serving.
pub(crate) struct Endpoint {
    listener: TcpListener,
    address: SocketAddr,
    advertised: SocketAddr,
    policy: Policy,
    tls: Option<Arc<Tls>>,
}

impl Endpoint {
    /// Binds the listener and loads or generates the tokens. Returns `None` if HTTP is off.
    ///
    /// # Errors
    /// If a configured address or file is unusable, or in a shortage. With the defaults, another failure only
    /// adds to `warnings`: a listener that nobody asked for must not keep the node from starting.
    pub(crate) fn open(
        settings: &Http,
        name: &NodeName,
        data_dir: &Path,
        warnings: &mut Vec<Warning>,
    ) -> anyhow::Result<Option<Self>> {
        let listener = match settings.listen {
            Some(Listen::Off) => return Ok(None),
            Some(Listen::Address(address)) => bind_configured(address),
            Some(Listen::Ip(ip)) => conventional_port(name)
                .map_err(|error| anyhow!("http.listen needs a port: {error}"))
                .and_then(|port| bind_configured((ip, port).into())),
            None => bind_default(name, warnings),
        };
        let opened =
            listener.and_then(|listener| Self::new(listener, settings, data_dir, warnings));
        match opened.map_err(|error| exit::blame_shortage(error, Shortage::of)) {
            Ok(endpoint) => Ok(Some(endpoint)),
            // The next start may have HTTP, whereas this one would lack it for good.
            Err(error) if exit::code(&error) == Code::Temporary => Err(error),
            Err(error) if *settings == Http::default() => {
                warnings.push(Warning::UntilRestart(format!("HTTP is off: {error:#}")));
                Ok(None)
            }
            Err(error) if error.is::<Exit>() => Err(error),
            Err(error) => Err(Exit::error(Code::Configuration, format!("{error:#}"))),
        }
    }

    fn new(
        listener: TcpListener,
        settings: &Http,
        data_dir: &Path,
        warnings: &mut Vec<Warning>,
    ) -> anyhow::Result<Self> {
        let address = listener.local_addr()?;
        let tls = Tls::load(settings).map_err(|error| {
            let message = format!("{}: {}", error.key, error.message);
            if error.is_shortage {
                Exit::error(Code::Temporary, message)
            } else {
                anyhow!(message)
            }
        })?;
        let policy = Policy::load(settings, data_dir, warnings);
        Ok(Self {
            listener,
            address,
            advertised: settings.advertise.map_or(address, |advertise| advertise.0),
            policy: policy.map_err(|error| exit::blame_shortage(error, Shortage::of_file))?,
            tls: tls.map(Arc::new),
        })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Present if the listener serves HTTPS.
    pub(super) fn tls(&self) -> Option<Arc<Tls>> {
        self.tls.clone()
    }

    /// The file with the operator token.
    pub(crate) fn token_file(&self) -> &Path {
        self.policy.token_file()
    }

    /// Serves the API, and `extra` under the same access rules and limits.
    pub(crate) fn serve(self, service: Service, extra: Router) -> Server {
        http_addresses::advertise(&service.node, self.advertised, self.tls.is_some());
        let reloading = self
            .tls()
            .map(|tls| AbortOnDropHandle::new(tokio::spawn(tls.follow())));
        let mut connections = Connections::new(|| routes::tcp(service, extra, self.policy));
        Server::new(tokio::spawn(async move {
            let _reloading = reloading;
            loop {
                let (stream, peer) = connections
                    .accept(&self.listener, || self.listener.accept())
                    .await;
                // Failure only delays small writes.
                let _ = stream.set_nodelay(true);
                let caller = Caller::over_tcp(peer, stream.local_addr().ok());
                let tls = self.tls.as_deref().map(Tls::acceptor);
                connections.admit(stream, tls, caller).await;
            }
        }))
    }
}

pub(super) fn conventional_port(name: &NodeName) -> anyhow::Result<u16> {
    let offset = name.port_offset().ok();
    Ok(HTTP_PORT_BASE + offset.with_context(|| format!("{name} has no conventional HTTP port"))?)
}

/// The address that the listener tries first. `None` if it is off, or has no port.
pub(crate) fn address(settings: &Http, name: &NodeName) -> Option<SocketAddr> {
    match (settings.listen, conventional_port(name)) {
        (Some(Listen::Address(address)), _) => Some(address),
        (Some(Listen::Ip(ip)), Ok(port)) => Some((ip, port).into()),
        (None, Ok(port)) => Some((Ipv4Addr::LOCALHOST, port).into()),
        _ => None,
    }
}

/// Waits while the listener's port is [borrowed](borrowed_port). Call it before the node starts, so that
/// the other members see no node that comes and goes. Other errors are left to [`Endpoint::open`].
pub(crate) async fn await_port(settings: &Http, name: &NodeName) -> anyhow::Result<()> {
    let Some(address) = address(settings, name) else {
        return Ok(());
    };
    // Several agents on a host share the default port, and finding its holder reads the kernel's whole
    // TCP table.
    if settings.listen.is_none() && !borrowed_port::is_ephemeral(address.port()) {
        return Ok(());
    }
    match borrowed_port::retry(|| std::future::ready(bind_configured(address))).await {
        // The default port has a fallback.
        Err(error) if borrowed_port::is_cause(&error) && settings.listen.is_some() => Err(error),
        _ => Ok(()),
    }
}

fn bind_configured(address: SocketAddr) -> anyhow::Result<TcpListener> {
    bind(address).map_err(|error| {
        let failure = format!("cannot listen on {address} (tcp): {error}");
        if let Some(shortage) = Shortage::of(&error) {
            return Exit::of_shortage(shortage, failure).into();
        }
        let code = match error.kind() {
            io::ErrorKind::AddrNotAvailable => Code::Temporary,
            _ => Code::Configuration,
        };
        let message = format!(
            "{failure}: set http.listen to a free port on an address of this host, or to \"off\""
        );
        let exit = Exit::new(code, message);
        match error.kind() {
            io::ErrorKind::AddrInUse => borrowed_port::classify("tcp", address.port(), exit),
            _ => exit.into(),
        }
    })
}

fn bind_default(name: &NodeName, warnings: &mut Vec<Warning>) -> anyhow::Result<TcpListener> {
    let loopback = |port| {
        bind((Ipv4Addr::LOCALHOST, port).into())
            .with_context(|| format!("cannot use HTTP port {port}"))
    };
    conventional_port(name).and_then(loopback).or_else(|error| {
        let listener = loopback(0)?;
        let address = listener.local_addr()?;
        warnings.push(Warning::UntilRestart(format!(
            "{error:#}; serving HTTP on {address} instead: set http.listen for a fixed port"
        )));
        Ok(listener)
    })
}

/// The IPv6 wildcard serves both families, or IPv4 alone on a kernel without IPv6.
fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => match TcpSocket::new_v6() {
            Ok(socket) => SockRef::from(&socket).set_only_v6(false).map(|()| socket)?,
            Err(_) if address.ip() == Ipv6Addr::UNSPECIFIED => {
                return bind((Ipv4Addr::UNSPECIFIED, address.port()).into());
            }
            Err(error) => return Err(error),
        },
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}
