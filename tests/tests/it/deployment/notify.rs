//! What the agent sends to its service manager.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use convoke_tests::{Fleet, TIMEOUT, eventually};
use rustix::process::Signal;

#[test]
fn a_node_without_quorum_feeds_the_watchdog_on_an_abstract_socket() {
    let fleet = Fleet::new();
    let name = format!("convoke-notify-{}", fleet.address(1));
    let systemd = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let expect = |expected: &str| {
        eventually(expected, || {
            let mut buffer = [0; 512];
            let length = systemd.recv(&mut buffer).unwrap();
            let message = String::from_utf8_lossy(&buffer[..length]).into_owned();
            message.contains(expected).then_some(()).ok_or(message)
        });
    };
    let mut node = fleet
        .launch(1)
        .env("CONVOKE_CLUSTER_EXPECT", "3")
        .env("NOTIFY_SOCKET", format!("@{name}"))
        .env("WATCHDOG_USEC", "2000000")
        .start();
    expect("READY=1\n");
    for _ in 0..3 {
        expect("WATCHDOG=1\nSTATUS=Cluster of 1, no quorum\n");
    }
    node.signal(Signal::TERM);
    expect("STOPPING=1\n");
    assert_eq!(node.wait_until_ended(), Some(0));
}
