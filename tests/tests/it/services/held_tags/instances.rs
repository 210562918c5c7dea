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

#[test]
fn an_srv_name_with_tags_lists_only_the_instances_that_have_them() {
    let fleet = Fleet::new();
    let old = fleet.launch(3).binary(Some(&released_binary()));
    let host = fleet.launch(2).args(&["--tag", "zone=a"]);
    let nodes = [server(&fleet), host, old].map(|it| it.start());
    Node::form_cluster(&nodes);
    let serve = |tags: &str| run(&nodes[1], &format!("--tag {tags} --stop-delay 1h"), SERVICE);
    let expect = |tags: &str, ports: &[u8]| {
        let record = |port| format!("1 1 {port} convoke2.{}.node.convoke.", fleet.address(2));
        for name in ["tag", "a.zone.tag", "tag.prefer-local-zone"] {
            let question = format!("_http._tcp.{tags}.{name}.convoke SRV");
            wait_for_records(&fleet, &question, ports, record);
        }
    };
    let web = serve("web=on --tag http_port=80");
    expect("on.web", &[80]);
    let _admin = serve("admin=on --tag http_port=90");
    expect("on.admin", &[90]);
    expect("on.web", &[80]);
    expect("on.web.on.admin", &[]);
    let tags = "admin=on http_port=80 http_port.90=90 http_port[admin]=90 http_port[web]=80 web=on";
    wait_for_tags(&nodes[2], &nodes[1], &format!("{tags} zone=a"));

    let _canary = serve("web=on --tag canary=on --tag http_port=81");
    expect("on.canary", &[81]);
    expect("on.web", &[80, 81]);
    expect("a.zone", &[80, 81, 90]);
    let _bare = serve("http_port=82");
    web.signal(Signal::TERM);
    expect("on.web", &[81, 82]);
    expect("on.admin", &[82, 90]);
}

#[test]
fn config_check_counts_the_tags_that_tell_instances_apart() {
    let fleet = Fleet::new();
    let check = |keys: [&str; 2]| {
        let table = |(key, port): (&&str, u8)| {
            let tags = format!("['{}=on', 'http_port={port}']", key.repeat(150));
            format!("node.checks.c{port} = {{ command = 'true', tags = {tags} }}\n")
        };
        let config = String::from_iter(keys.iter().zip(80..).map(table));
        std::fs::write(fleet.folder().join("c.toml"), config).unwrap();
        fleet.convoke(&["config", "check", "c.toml"])
    };
    check(["a", "a"]).expect_code(0);
    let refused = check(["a", "b"]);
    assert_ne!(refused.code, Some(0));
    refused.expect_complaint(&["exceed 512 bytes"]);
}
