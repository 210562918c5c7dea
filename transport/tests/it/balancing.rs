//! The guide's services under tower's `Balance`, against servers that refuse connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tokio::net::{TcpSocket, TcpStream};
use tower::balance::p2c::Balance;
use tower::load::{CompleteOnResponse, PendingRequestsDiscover};
use tower::{Service as _, ServiceExt as _, service_fn};

use crate::common::*;

#[tokio::test]
async fn while_all_servers_refuse_each_call_fails_after_one_attempt() {
    let nodes = fleet(2, |_| ()).await;
    // A socket that is bound and does not listen refuses connections.
    let bind = |node: &convoke::Node| {
        let socket = TcpSocket::new_v4().unwrap();
        socket
            .bind((node.gossip_address().ip(), 18_080).into())
            .unwrap();
        socket
    };
    let sockets = Vec::from_iter(nodes.iter().map(bind));
    let attempts = Arc::new(AtomicUsize::new(0));
    let counted = attempts.clone();
    let endpoints = nodes[0].endpoints([].into(), move |member| {
        let (address, counted) = (
            SocketAddr::new(member.address.ip(), 18_080),
            counted.clone(),
        );
        Some(service_fn(move |()| {
            counted.fetch_add(1, Relaxed);
            TcpStream::connect(address)
        }))
    });
    let loaded = PendingRequestsDiscover::new(endpoints, CompleteOnResponse::default());
    let mut balancer = Balance::new(loaded);
    let mut call = async || balancer.ready().await.unwrap().call(()).await;

    for calls in 1..=20 {
        let error = within(PATIENCE, call()).await.unwrap_err().to_string();
        assert!(error.contains("refused"), "{error}");
        assert_eq!(attempts.load(Relaxed), calls);
    }
    let _listeners = Vec::from_iter(sockets.into_iter().map(|it| it.listen(32).unwrap()));
    for _ in 0..20 {
        within(PATIENCE, call()).await.unwrap();
    }
}
