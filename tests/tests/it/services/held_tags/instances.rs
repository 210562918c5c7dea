//! Several instances of a service on one node.

use convoke_tests::{Fleet, Node};
use rustix::process::Signal;

use super::{SERVICE, run, wait_for_tags};
use crate::services::dns_interface::{server, wait_for_records};
use crate::upgrades::rolling::{is_at_least, released_binary};

#[test]
fn srv_lists_each_port_and_a_member_of_0_1_3_lists_one_that_works() {
    let (fleet, released) = (Fleet::new(), released_binary());
    let old = server(&fleet).binary(Some(&released));
    let mut nodes = [old.start(), fleet.start(2)];
    Node::form_cluster(&nodes);
    let serve = |node, port: u8| {
        let flags = format!("--tag role=web --tag http_port={port} --stop-delay 1h");
        run(node, &flags, SERVICE)
    };
    let wait_for_ports = |ports: &[u8]| {
        let record = |port| format!("1 1 {port} convoke2.{}.node.convoke.", fleet.address(2));
        for name in ["_http._tcp", "_http._tcp.web.role.tag.prefer-local-zone"] {
            wait_for_records(&fleet, &format!("{name}.convoke SRV"), ports, record);
        }
    };
    let blue = serve(&nodes[1], 80);
    wait_for_ports(&[80]);
    let _green = serve(&nodes[1], 81);
    wait_for_tags(
        &nodes[0],
        &nodes[1],
        "http_port=80 http_port.81=81 role=web",
    );
    match is_at_least(&released, [0, 1, 4]) {
        true => wait_for_ports(&[80, 81]),
        false => wait_for_ports(&[80]),
    }
    blue.signal(Signal::TERM);
    wait_for_ports(&[81]);

    let _next = serve(&nodes[1], 82);
    assert_eq!(nodes[0].terminate().0, Some(0));
    nodes[0].restart_as(|launch| launch.binary(None));
    wait_for_ports(&[81, 82]);
}
