//! Answers RPC requests from authenticated peers.
//!
//! Connections, concurrent requests, request rate, request size and request time are all limited.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;
use quinn::{RecvStream, SendStream, VarInt};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::wire::{MESSAGE_BYTES_MAX, Request, Response};
use super::{absent_list, credentials, markers};
use crate::identity::SERVICES_ALPN;
use crate::links::quic::accept::authenticate;
use crate::links::quic::hello;
use crate::links::quic::peers::{Admitted, Port};
use crate::links::shared::Shared;
use crate::view::View;
use crate::view::publish::Published;
use crate::view::why;

/// How long a caller may take for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long an answer waits for gossip that the caller expects.
const GOSSIP_WAIT: Duration = Duration::from_millis(500);
/// Requests handled concurrently. Further ones wait in their QUIC streams.
const CALLS_MAX: usize = 64;
/// Clients that may be connected at a time.
const CALLERS_MAX: usize = 128;
/// An idle client is disconnected after this long, to make room for others.
const CALLER_IDLE_MAX: Duration = Duration::from_secs(5);

/// Answers calls until the endpoint closes. Connections for the services are passed to `services`.
pub(crate) async fn serve(
    shared: Arc<Shared>,
    published: Arc<Published>,
    services: impl Fn(Admitted, NodeName) + Clone + Send + Sync + 'static,
) {
    let callers = Arc::new(Semaphore::new(CALLERS_MAX));
    let calls = Arc::new(Semaphore::new(CALLS_MAX));
    let Some(endpoints) = shared.endpoints() else {
        return;
    };
    while let Some(arrival) = shared.peers.gate(Port::Rpc).next(&endpoints.rpc).await {
        let (task_shared, published) = (shared.clone(), published.clone());
        let (callers, calls, services) = (callers.clone(), calls.clone(), services.clone());
        shared.tasks.spawn(async move {
            let Some(connection) = authenticate(&task_shared, arrival, Port::Rpc, || ()).await
            else {
                return;
            };
            if hello::protocol(&connection).is_some_and(|protocol| protocol == SERVICES_ALPN) {
                let peer = connection.peer().clone();
                return services(connection, peer);
            }
            // The permit is taken after the handshake, so that clients without credentials hold none.
            let Ok(_place) = callers.try_acquire() else {
                return connection.close(VarInt::from_u32(0), b"too many callers");
            };
            serve_connection(&task_shared, &connection, &published, &calls).await;
        });
    }
}

async fn serve_connection(
    shared: &Arc<Shared>,
    connection: &Admitted,
    published: &Arc<Published>,
    calls: &Arc<Semaphore>,
) {
    while let Ok(Ok((mut send, receive))) = timeout(CALLER_IDLE_MAX, connection.accept_bi()).await {
        // Reset requests on a draining connection, so that the client repeats them on a new one.
        // The first request is still served, because a client does not retry after a fresh dial.
        if connection.is_draining() && send.id().index() > 0 {
            let _ = send.reset(VarInt::from_u32(0));
            continue;
        }
        let work = connection.work();
        connection.pace(|| shared.now()).await;
        let permit = calls
            .clone()
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        let (task_shared, published) = (shared.clone(), published.clone());
        let peer = connection.peer().clone();
        shared.tasks.spawn(async move {
            let answer = respond(send, receive, &peer, &task_shared, &published);
            let _ = timeout(REQUEST_TIMEOUT, answer).await;
            drop((permit, work));
        });
    }
}

async fn respond(
    mut send: SendStream,
    mut receive: RecvStream,
    peer: &NodeName,
    shared: &Shared,
    published: &Published,
) {
    let Ok(bytes) = receive.read_to_end(MESSAGE_BYTES_MAX).await else {
        return;
    };
    let view = published.view.load_full();
    let request = postcard::take_from_bytes(&bytes).ok();
    let request = request.filter(|(_, trailer)| !view.is_foreign(trailer));
    let response = match request.map(|(request, _)| request) {
        Some(Request::Fingerprint) => Response::Fingerprint {
            cluster: view.cluster_id(),
            fingerprint: view.fingerprint(),
            size: u32::try_from(view.size()).unwrap_or(u32::MAX),
        },
        Some(Request::Why(about)) => {
            let findings = published.findings.load();
            Response::Why {
                cluster: view.cluster_id(),
                findings: why::tell(&findings, &about, shared.now()),
            }
        }
        Some(Request::Service(name)) => Response::Service {
            cluster: view.cluster_id(),
            address: published.services.get(&name).map(|entry| *entry),
        },
        Some(Request::Credentials) => credentials::status(shared, &view),
        Some(Request::Rotate { cluster, step }) => {
            credentials::rotate(shared, &view, peer, cluster, step).await
        }
        Some(Request::Draining) => credentials::draining(shared, &view),
        Some(Request::Absent { known, after }) => {
            let Some(response) = absent_list::page(shared, &view, peer, known, after).await else {
                return;
            };
            response
        }
        Some(Request::Markers { run }) => {
            let Some(response) = markers::ages(shared, &view, run).await else {
                return;
            };
            response
        }
        Some(Request::Knows(life)) => {
            // A node that does not list the caller as running does not choose it either.
            let is_known = |view: &View| {
                let caller = view.running_member(peer);
                caller
                    .is_none_or(|it| it.profile().life >= life)
                    .then_some(())
            };
            let settled = async {
                published.wait(is_known).await;
                shared.calls.arrived(peer.id(), life).await;
            };
            let is_known = timeout(GOSSIP_WAIT, settled).await.is_ok();
            let cluster = view.cluster_id();
            Response::Knows { cluster, is_known }
        }
        Some(Request::Instances) => Response::Instances {
            cluster: view.cluster_id(),
            held: Arc::unwrap_or_clone(published.held.load_full()),
        },
        None => Response::Unknown,
    };
    let mut bytes = postcard::to_vec(&response).expect("a response is plain data");
    view.append_identity(&mut bytes);
    if send.write_all(&bytes).await.is_ok() && send.finish().is_ok() {
        let _ = send.stopped().await;
    }
}
