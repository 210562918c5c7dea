//! Answers RPC requests from any holder of the cluster secret.
//!
//! Connections, concurrent requests, request size and request time are all limited.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;
use quinn::{Connection, Incoming, RecvStream, SendStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::wire::{MESSAGE_BYTES_MAX, Request, Response};
use crate::quic::shared::Shared;
use crate::quic::{canonical, errors, hello};
use crate::view::publish::Published;
use crate::{identity, why};

/// How long a caller may take for its handshake, and for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Calls that are answered at a time. More wait in QUIC.
const CALLS_MAX: usize = 64;
/// Clients that may be connected at a time.
const CALLERS_MAX: usize = 128;
/// A caller that has asked nothing for this long gives its place to others.
const CALLER_IDLE_MAX: Duration = Duration::from_secs(5);

/// Answers calls until the endpoint closes. Connections for the services are passed to `services`.
pub(crate) async fn serve(
    shared: Arc<Shared>,
    published: Arc<Published>,
    services: impl Fn(Connection, NodeName) + Clone + Send + Sync + 'static,
) {
    let callers = Arc::new(Semaphore::new(CALLERS_MAX));
    let calls = Arc::new(Semaphore::new(CALLS_MAX));
    let Some(endpoints) = shared.endpoints() else {
        return;
    };
    while let Some(incoming) = endpoints.rpc.accept().await {
        let Ok(permit) = callers.clone().try_acquire_owned() else {
            incoming.refuse();
            continue;
        };
        // Who can't be reached at its address holds no place: it has to prove that address first.
        if !incoming.remote_address_validated() && callers.available_permits() < CALLERS_MAX / 2 {
            // A retry can't be asked for twice; then the attempt is just dropped.
            let _ = incoming.retry();
            continue;
        }
        let (task_shared, published, calls) = (shared.clone(), published.clone(), calls.clone());
        let services = services.clone();
        shared.tasks.spawn(async move {
            attend(&task_shared, incoming, &published, &calls, services).await;
            drop(permit);
        });
    }
}

async fn attend(
    shared: &Arc<Shared>,
    incoming: Incoming,
    published: &Arc<Published>,
    calls: &Arc<Semaphore>,
    services: impl Fn(Connection, NodeName),
) {
    let address = canonical(incoming.remote_address());
    let connection = match timeout(REQUEST_TIMEOUT, async { incoming.await }).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) if errors::is_refusal(&error) => {
            return shared.log_limited(address, || errors::describe(&error));
        }
        _ => return,
    };
    let Ok(peer) = identity::peer_name(&connection) else {
        return;
    };
    if hello::protocol(&connection).is_some_and(|protocol| protocol == identity::SERVICES_ALPN) {
        return services(connection, peer);
    }
    while let Ok(Ok((send, receive))) = timeout(CALLER_IDLE_MAX, connection.accept_bi()).await {
        let permit = calls
            .clone()
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        let (task_shared, published) = (shared.clone(), published.clone());
        shared.tasks.spawn(async move {
            let answer = respond(send, receive, &task_shared, &published);
            let _ = timeout(REQUEST_TIMEOUT, answer).await;
            drop(permit);
        });
    }
}

async fn respond(
    mut send: SendStream,
    mut receive: RecvStream,
    shared: &Shared,
    published: &Published,
) {
    let Ok(bytes) = receive.read_to_end(MESSAGE_BYTES_MAX).await else {
        return;
    };
    let view = published.view.load();
    let response = match postcard::from_bytes(&bytes) {
        Ok(Request::Fingerprint) => Response::Fingerprint {
            cluster: view.cluster_id(),
            fingerprint: view.fingerprint(),
            size: u32::try_from(view.size()).unwrap_or(u32::MAX),
        },
        Ok(Request::Why(about)) => Response::Why {
            cluster: view.cluster_id(),
            findings: why::tell(&published.findings.load(), &about, shared.now()),
        },
        Ok(Request::Service(name)) => Response::Service {
            cluster: view.cluster_id(),
            address: published.services.get(&name).map(|entry| *entry),
        },
        Err(_) => Response::Unknown,
    };
    let bytes = postcard::to_stdvec(&response).expect("a response is plain data");
    if send.write_all(&bytes).await.is_ok() && send.finish().is_ok() {
        let _ = send.stopped().await;
    }
}
