//! Hello requests are limited: a client with the secret gets only a few at a time, and membership
//! is unaffected.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use convoke::identity::server_name;
use convoke::{Node, TlsIdentity};
use quinn::{Connection, ConnectionError, Endpoint};

use crate::common::*;

const PROTOCOL: &[u8] = b"convoke-hello/1";
/// Far more than are served at a time.
const CLIENTS: usize = 100;

async fn ask(endpoint: &Endpoint, identity: &TlsIdentity, node: &Node) -> Connection {
    let config = identity.client_config(PROTOCOL);
    let name = server_name(node.name().id());
    let connecting = endpoint.connect_with(config, node.gossip_address(), &name);
    connecting.unwrap().await.unwrap()
}

fn is_refused(connection: &Connection) -> bool {
    let reason = connection.close_reason();
    reason.is_some_and(|end| matches!(end, ConnectionError::ApplicationClosed(close) if close.reason == "too many ask"))
}

#[tokio::test(start_paused = true)]
async fn hello_requests_beyond_the_limit_are_refused() {
    let (cluster, nodes) = fleet(2, |_| ()).await;
    let endpoint = client(&cluster[1]);
    let identity = identity(&cluster[1], "asker@127.0.0.2");
    // The clients never read, so each hello holds its slot until the node closes the connection.
    let mut asking = Vec::new();
    for _ in 0..CLIENTS {
        asking.push(ask(&endpoint, &identity, &nodes[0]).await);
    }
    until(ms(100), "most requests were refused or timed out", || {
        let open = asking.iter().filter(|of| of.close_reason().is_none());
        let open = open.count();
        (open > 16).then(|| format!("{open} are open"))
    })
    .await;
    assert!(asking.iter().any(is_refused), "the limit was reached");

    until(secs(2), "the slots are free again", || {
        let open = asking.iter().filter(|of| of.close_reason().is_none());
        let open = open.count();
        (open > 0).then(|| format!("{open} are open"))
    })
    .await;
    let last = ask(&endpoint, &identity, &nodes[0]).await;
    let mut said = last.accept_uni().await.unwrap();
    assert!(!said.read_to_end(4096).await.unwrap().is_empty());
    converged(ms(100), &nodes).await;
    let view = nodes[0].view();
    assert_eq!(
        view.members().count(),
        2,
        "a hello client is not a member: {view:?}"
    );
}
