//! Ports and addresses that the operating system refuses.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::net::{SocketAddr, UdpSocket};
use std::num::NonZeroU16;

use convoke::{Node, Options, Secret, StartError};

use crate::common::*;

#[tokio::test]
async fn a_taken_port_is_an_error_but_a_default_rpc_port_gives_way() {
    let secret = Secret::generate();
    let ip = own_ip();
    let at = |port| SocketAddr::new(ip, port);
    let defaults = |text: &str| Options::new(name(&format!("{text}@{ip}")), secret.clone());
    let taken = |text: &str, listen, rpc_listen| {
        Node::start(Options {
            listen,
            rpc_listen,
            ..defaults(text)
        })
    };
    let socket = UdpSocket::bind(at(0)).unwrap();
    let holder = socket.local_addr().unwrap();
    let error = taken("a", Some(holder), None)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains(&holder.to_string()) && error.contains("Options::listen"),
        "{error}"
    );
    let error = taken("a", Some(at(0)), Some(holder))
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("Options::rpc_listen"), "{error}");

    let _default = UdpSocket::bind(at(5375)).unwrap();
    let node = taken("a5", None, None).await.unwrap();
    assert_eq!(node.gossip_address(), at(4375));
    assert_ne!(node.rpc_address().port(), 5375);
    assert!(node.warnings()[0].contains("5375"), "{:?}", node.warnings());
    let error = Node::start(defaults("a1000")).await;
    assert!(error.unwrap_err().to_string().contains("Options::listen"));
    let foreign = Options::new(name("a@192.0.2.1"), secret.clone());
    let error = Node::start(foreign).await.unwrap_err().to_string();
    assert!(
        error.contains("192.0.2.1:4370") && error.contains("Options::listen"),
        "{error}"
    );
}

#[tokio::test]
async fn a_name_without_ports_takes_a_free_rpc_port_only_beside_a_free_gossip_port() {
    const UUID: &str = "0192f3c1-7a4e-7b20-9c55-426614174000";
    let (secret, ip) = (Secret::generate(), own_ip());
    let on_port = |local_part: &str, port| Options {
        listen: Some(SocketAddr::new(ip, port)),
        engine: patient(),
        ..Options::new(name(&format!("{local_part}@{ip}")), secret.clone())
    };
    let forwarded = Options {
        rpc_advertise_port: NonZeroU16::new(15_370),
        ..on_port(UUID, 0)
    };
    for options in [on_port(UUID, 14_370), forwarded] {
        let error = Node::start(options).await.unwrap_err();
        assert_matches!(error, StartError::Offset(_), "{error}");
    }

    let mut nodes = Vec::new();
    for local_part in ["ip-10-0-3-217", UUID, "n1000"] {
        nodes.push(Node::start(on_port(local_part, 0)).await.unwrap());
    }
    assert_eq!(nodes[0].rpc_address().port(), 5587);
    for node in &nodes[1..] {
        assert_eq!(node.warnings(), [""; 0]);
        node.join(&address(&nodes[0])).await.unwrap();
    }
    converged(PATIENCE, &nodes).await;
    // This asks each member at its RPC port.
    let answers = nodes[0].member_credentials(PATIENCE).await;
    assert!(
        answers.len() == 3 && answers.iter().all(|(_, answer)| answer.is_ok()),
        "{answers:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_starts_right_after_its_predecessor_was_dropped() {
    let (dir, name) = (
        tempfile::tempdir().unwrap(),
        name(&format!("a7@{}", own_ip())),
    );
    let options = Options {
        data_dir: Some(dir.path().join("data")),
        ..Options::new(name, Secret::generate())
    };
    for _ in 0..20 {
        let node = Node::start(options.clone()).await.unwrap();
        assert_eq!(node.rpc_address().port(), 5377);
        assert_eq!(node.warnings(), [""; 0]);
    }
}

#[test]
fn a_predecessor_whose_runtime_does_not_run_is_a_temporary_error() {
    let runtime = || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_all().build().unwrap()
    };
    let options = Options::new(name(&format!("a8@{}", own_ip())), Secret::generate());
    let (idle, next) = (runtime(), runtime());
    drop(idle.block_on(Node::start(options.clone())).unwrap());
    let error = next.block_on(Node::start(options.clone())).unwrap_err();
    assert!(
        error.is_temporary() && error.to_string().contains("this process"),
        "{error}"
    );
    drop(idle);
    next.block_on(Node::start(options)).unwrap();
}
