//! Tests whether a suspect's kernel accepts a connection, which it does even for a frozen process.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use convoke_core::Contact;
use socket2::SockRef;

use super::{bind, descriptor};
use crate::host::runtime::timeout::within;
use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::net::reachability::socket::source;

/// Allows for one lost packet, which TCP sends again after a second.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Starts a host check, and reports its result as [`Input::HostChecked`]. There is none behind a
/// proxy, which would accept the connection for a dead host too.
pub(crate) fn check_host(shared: &Arc<Shared>, at: Contact) {
    if shared.is_tcp_proxied.load(Relaxed) {
        return;
    }
    let Ok(descriptor) = descriptor() else {
        return shared.counters.port_checks_dropped.add();
    };
    let (node, local) = (shared.clone(), shared.bound().gossip);
    shared.tasks.spawn(async move {
        let answered = node.network.carries_port_check(local, at.address)
            && matches!(
                within(TIMEOUT, connect(local.ip(), at.address)).await,
                Some(Ok(()))
            );
        drop(descriptor);
        node.submit(Input::HostChecked(at, answered)).await;
    });
}

async fn connect(local: IpAddr, to: SocketAddr) -> io::Result<()> {
    let socket = bind((source(local, to), 0).into())?;
    // Close with a reset, which leaves no state behind on this host.
    SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
    socket.connect(to).await.map(drop)
}
