//! Accepts gossip connections, and serves every established connection until it closes.
//!
//! Only a connection that passes the port's limits and has a certified node name enters the pool.

use std::sync::Arc;

use convoke_core::{Contact, Target};
use quinn::ConnectionError;

use crate::links::quic::errors;
use crate::links::quic::gate::Arrival;
use crate::links::quic::hello;
use crate::links::quic::link::{Close, Link};
use crate::links::quic::peers::{Admitted, Port};
use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::view::publish::Published;

/// Accepts connections until the endpoint closes.
pub(crate) async fn accept(shared: Arc<Shared>, published: Arc<Published>) {
    let Some(endpoints) = shared.endpoints() else {
        return;
    };
    while let Some(arrival) = shared
        .peers
        .gate(Port::Gossip)
        .next(&endpoints.gossip)
        .await
    {
        shared
            .tasks
            .spawn(take(shared.clone(), arrival, published.clone()));
    }
}

async fn take(shared: Arc<Shared>, arrival: Arrival, published: Arc<Published>) {
    let address = arrival.address;
    shared.counters.handshakes_received.add();
    let refused = || shared.counters.handshakes_refused.add();
    let Some(connection) = authenticate(&shared, arrival, Port::Gossip, refused).await else {
        return;
    };
    if hello::is_requested(&connection) {
        return hello::send(&shared, &connection, &published).await;
    }
    let name = connection.peer().clone();
    establish(&shared, connection, Contact { name, address }, None);
}

/// Completes an inbound handshake on either port. A refusal is logged.
pub(crate) async fn authenticate(
    shared: &Shared,
    arrival: Arrival,
    port: Port,
    on_failure: impl Fn(),
) -> Option<Admitted> {
    let (address, before) = (arrival.address, shared.identity.credentials());
    let handshake = arrival.handshake(shared.slowdown(), |error| {
        on_failure();
        if let Some(error) = error.filter(errors::is_refusal) {
            shared.log_limited(address, || errors::describe(&error));
        }
    });
    let admitted = shared.peers.admit(handshake.await?, port);
    let refused = |words| {
        on_failure();
        shared.log_limited(address, || words);
    };
    let connection = admitted.map_err(refused).ok()?;
    shared.peers.renew_late(&shared.tasks, &before, &connection);
    Some(connection)
}

/// Adds a connection to the pool and reads it until it ends. `dialed` is the target of an outgoing
/// connection.
pub(crate) fn establish(
    shared: &Arc<Shared>,
    connection: Admitted,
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
    let pooled = Pooled::new(shared, &link);
    let (task_shared, read) = (shared.clone(), link.clone());
    shared.tasks.spawn(async move {
        task_shared.submit(Input::Opened(read.clone())).await;
        let ended = read.read(&task_shared).await;
        drop(pooled);
        // Boxed, so that the task does not reserve space for it while the connection lasts.
        Box::pin(report(&task_shared, &read, &ended)).await;
    });
    link
}

/// Keeps a connection in the pool until it is dropped. A connection holds the node's socket open, so
/// it must leave the pool even if its task is aborted.
struct Pooled(Arc<Shared>, Arc<Link>);

impl Pooled {
    fn new(shared: &Arc<Shared>, link: &Arc<Link>) -> Self {
        shared.pool.insert(link.clone());
        Self(shared.clone(), link.clone())
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        self.0.pool.remove(&self.1);
    }
}

/// Tells the engine if a connection ended because the peer refused this node, declared it failed, or
/// restarted. The dialing side learns only here that its certificate was refused, because its handshake
/// completes before the server checks that certificate.
async fn report(shared: &Shared, link: &Arc<Link>, ended: &ConnectionError) {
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
                failure: link.failure(ended),
            })
            .await;
    }
    if link.is_severed(ended) {
        // This input must follow any answer that has arrived, and any other report of this close.
        link.finish_streams().await;
        shared.submit(Input::Severed(Arc::downgrade(link))).await;
    }
}
