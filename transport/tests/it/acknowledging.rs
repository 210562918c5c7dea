//! Which side of a connection asks for immediate QUIC acknowledgements.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use convoke::identity::{GOSSIP_ALPN, server_name};
use convoke::{Identity, NodeName, Secret};
use quinn::{Endpoint, TokioRuntime};
use tokio::time::{sleep, timeout};

#[tokio::test]
async fn only_the_server_asks_for_immediate_acknowledgements() {
    let secret = Secret::generate();
    let names: [NodeName; 2] = ["a@127.0.0.1", "b@127.0.0.1"].map(|name| name.parse().unwrap());
    let [(here, from), (there, to)] = names.map(|name| {
        let identity = Identity::new(&name, &secret).unwrap();
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let server = identity.server_config(GOSSIP_ALPN);
        let config = identity.endpoint_config();
        let endpoint = Endpoint::new(config, Some(server), socket, Arc::new(TokioRuntime));
        (identity, endpoint.unwrap())
    });
    let (address, server) = (to.local_addr().unwrap(), server_name(there.name().id()));
    let dialing = from.connect_with(here.client_config(GOSSIP_ALPN), address, &server);
    let taking = async { to.accept().await.unwrap().await.unwrap() };
    let (dialing, dialed) = tokio::join!(dialing.unwrap(), taking);
    let dialing = dialing.unwrap();
    let asked = async {
        while dialing.stats().frame_rx.ack_frequency == 0 {
            sleep(Duration::from_millis(1)).await;
        }
    };
    let asked = timeout(Duration::from_secs(10), asked).await;
    asked.expect("the server asks for immediate acknowledgements");
    dialing.send_datagram("question".into()).unwrap();
    dialed.read_datagram().await.unwrap();
    assert_eq!(dialing.stats().frame_tx.ack_frequency, 0);
}
