//! Which side of a connection asks for immediate QUIC acknowledgements.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use convoke::identity::{GOSSIP_ALPN, server_name};

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn only_the_server_asks_for_immediate_acknowledgements() {
    let cluster = hosts(2);
    let [(here, from), (there, to)] = [&cluster[0], &cluster[1]].map(|host| {
        let identity = identity(host, host.name().as_str());
        let server = identity.server_config(GOSSIP_ALPN);
        let endpoint = endpoint(host, identity.endpoint_config(), Some(server));
        (identity, endpoint)
    });
    let (address, server) = (to.local_addr().unwrap(), server_name(there.name().id()));
    let dialing = from.connect_with(here.client_config(GOSSIP_ALPN), address, &server);
    let taking = async { to.accept().await.unwrap().await.unwrap() };
    let (dialing, dialed) = tokio::join!(dialing.unwrap(), taking);
    let dialing = dialing.unwrap();
    until(
        ms(100),
        "the server asks for immediate acknowledgements",
        || (dialing.stats().frame_rx.ack_frequency == 0).then(String::new),
    )
    .await;
    dialing.send_datagram("question".into()).unwrap();
    dialed.read_datagram().await.unwrap();
    assert_eq!(dialing.stats().frame_tx.ack_frequency, 0);
}
