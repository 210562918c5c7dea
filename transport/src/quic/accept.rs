//! Accepts gossip connections, and serves every established connection until it closes.
//!
//! Concurrent handshakes are limited; under load a client must first validate its address. Only a
//! connection with a certified node name enters the pool.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::{Contact, Target};
use quinn::{Connection, ConnectionError, Incoming, VarInt};
use tokio::sync::Semaphore;

use crate::identity;
use crate::quic::canonical;
use crate::quic::errors;
use crate::quic::hello;
use crate::quic::input::Input;
use crate::quic::link::{Close, Link};
use crate::quic::shared::Shared;
use crate::runtime::timeout::within;
use crate::view::publish::Published;

/// How long a handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Handshakes of others at a time. More wait, and beyond QUIC's own limit they are refused.
const HANDSHAKES_MAX: usize = 256;
/// With so many going on, a stranger must prove its address before it costs any more.
const HANDSHAKES_UNPROVEN: usize = 64;

/// Takes connections until the endpoint closes.
pub(crate) async fn accept(shared: Arc<Shared>, published: Arc<Published>) {
    let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    let Some(endpoints) = shared.endpoints() else {
        return;
    };
    while let Some(incoming) = endpoints.gossip.accept().await {
        let permit = handshakes.clone().acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        let busy = HANDSHAKES_MAX - handshakes.available_permits() > HANDSHAKES_UNPROVEN;
        if busy && incoming.may_retry() && !incoming.remote_address_validated() {
            // Fails only where a retry is not possible: checked above.
            let _ = incoming.retry();
            continue;
        }
        let (task_shared, published) = (shared.clone(), published.clone());
        shared.tasks.spawn(async move {
            take(&task_shared, incoming, &published).await;
            drop(permit);
        });
    }
}

async fn take(shared: &Arc<Shared>, incoming: Incoming, published: &Arc<Published>) {
    let address = canonical(incoming.remote_address());
    shared.counters.handshakes_received.add();
    let connection = match within(HANDSHAKE_TIMEOUT, async { incoming.await }).await {
        Some(Ok(connection)) => connection,
        Some(Err(error)) => return refused(shared, address, &error),
        None => return shared.counters.handshakes_refused.add(),
    };
    if hello::is_asked(&connection) {
        return hello::send(shared, &connection, published).await;
    }
    match identity::peer_name(&connection) {
        Ok(name) => drop(establish(
            shared,
            connection,
            Contact { name, address },
            None,
        )),
        Err(unnamed) => {
            shared.counters.handshakes_refused.add();
            connection.close(
                VarInt::from_u32(Close::Unnamed as u32),
                unnamed.to_string().as_bytes(),
            );
            shared.log_limited(address, || format!("was refused: {unnamed}"));
        }
    }
}

fn refused(shared: &Shared, address: SocketAddr, error: &ConnectionError) {
    shared.counters.handshakes_refused.add();
    if errors::is_refusal(error) {
        shared.log_limited(address, || errors::describe(error));
    }
}

/// Enters a connection into the pool and reads it until it ends. `dialed` is whom this node
/// dialed, if it did.
pub(crate) fn establish(
    shared: &Arc<Shared>,
    connection: Connection,
    contact: Contact,
    dialed: Option<Target>,
) -> Arc<Link> {
    let link = Link::new(
        connection,
        contact,
        dialed,
        shared.name().id(),
        shared.now(),
    );
    let link = Arc::new(link);
    shared.pool.insert(link.clone());
    let (task_shared, read) = (shared.clone(), link.clone());
    shared.tasks.spawn(async move {
        task_shared.submit(Input::Opened(read.clone())).await;
        let ended = read.read(&task_shared).await;
        task_shared.pool.remove(&read);
        // Boxed, for the task would hold room for it as long as the connection lasts.
        Box::pin(report(&task_shared, &read, &ended)).await;
    });
    link
}

/// The end of a connection is a hint for the engine where the peer refused this node, or where its
/// process has ended. Why a peer refuses a connection is seen only now, after the handshake.
async fn report(shared: &Shared, link: &Link, ended: &ConnectionError) {
    if errors::is_refusal(ended) {
        shared.log_limited(link.contact().address, || errors::describe(ended));
    }
    if Close::Failed.ended(ended) {
        shared.submit(Input::HungUp(link.contact().clone())).await;
    }
    let restarted = *ended == ConnectionError::Reset;
    let own_doing = *ended == ConnectionError::LocallyClosed;
    let target = link.refused_target().filter(|_| !own_doing);
    let target = target.or_else(|| restarted.then(|| Target::Node(link.contact().clone())));
    if let Some(target) = target {
        shared
            .submit(Input::Unreachable {
                target,
                cause: link.describe(ended),
            })
            .await;
    }
}
