//! Several instances of a service on one node.

use convoke_tests::{Fleet, Node};
use rustix::process::Signal;

use super::{SERVICE, run, wait_for_tags};
use crate::monitoring::conditions::wait_for_warnings;
use crate::services::applications::wait_for_states;
use crate::services::dns_interface::{server, wait_for_records};
use crate::services::output;
use crate::upgrades::rolling::released_binary;

const CONDITIONS: &[&str] = &["instance_tags_left_out", "hold_refused"];

#[test]
fn srv_lists_each_port_before_and_after_an_upgrade() {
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
    wait_for_ports(&[80, 81]);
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
    expect("a.zone", &[81, 82, 90]);
    expect("on.web", &[81]);
    expect("on.admin", &[90]);

    let _cart = serve("beta=on --tag cart_port=70");
    let record = |port| format!("1 1 {port} convoke2.{}.node.convoke.", fleet.address(2));
    wait_for_records(&fleet, "_cart._tcp.on.beta.tag.convoke SRV", &[70], record);
    expect("on.beta", &[]);
    // The release still tells the instances of one service apart, and hides every scope.
    wait_for_states(&nodes[2], "cart", "70 passing");
    let listed = output(&nodes[2], &["services", "http", "--tag", "canary=on"]);
    assert!(
        listed.lines().count() == 2 && !listed.contains('['),
        "{listed}"
    );
}

/// The tags of three services, which take half of the limit. Telling them apart would take nearly all
/// of it.
fn three_services() -> [(&'static str, [String; 5]); 3] {
    [("web", 80), ("api", 81), ("admin", 82)].map(|(name, port)| {
        let tags = [
            format!("{name}=on"),
            format!("{name}_version=2.14.1"),
            format!("{name}_team=shop"),
            format!("http_port={port}"),
            format!("metrics_port=90{port}"),
        ];
        (name, tags)
    })
}

/// Waits until each of the three services is in the answer for its tag.
fn wait_for_three_services(fleet: &Fleet, node: &Node) {
    let record = |port| format!("1 1 {port} convoke1.{}.node.convoke.", fleet.address(1));
    wait_for_records(fleet, "_http._tcp.convoke SRV", &[80, 81, 82], record);
    for (name, port) in [("web", 80), ("api", 81), ("admin", 82)] {
        let question = format!("_http._tcp.on.{name}.tag.convoke SRV");
        wait_for_records(fleet, &question, &[port], record);
    }
    // The tag that would narrow this answer is the longest.
    let question = "_metrics._tcp.shop.admin_team.tag.convoke SRV";
    let record = |port| format!("1 1 90{port} convoke1.{}.node.convoke.", fleet.address(1));
    wait_for_records(fleet, question, &[80, 81, 82], record);
    wait_for_warnings(node, CONDITIONS, &CONDITIONS[..1]);
}

#[test]
fn services_under_run_keep_their_tags_where_the_added_ones_do_not_fit() {
    let fleet = Fleet::new();
    let mut node = server(&fleet).start();
    let flags = |tags: &[String]| format!("--tag {}", tags.join(" --tag "));
    let mut services = three_services().map(|(_, tags)| run(&node, &flags(&tags), SERVICE));
    wait_for_three_services(&fleet, &node);
    node.terminate();
    node.restart();
    wait_for_three_services(&fleet, &node);

    node.wait_for_status_line(&["Remedy:", "such as web_port"]);
    for (service, (name, tags)) in services.iter_mut().zip(three_services()) {
        let flags = flags(&tags).replace("http_port", &format!("{name}_port"));
        let flags = flags.replace("metrics_port", &format!("{name}-metrics_port"));
        service.signal(Signal::KILL);
        *service = run(&node, &flags, SERVICE);
    }
    let record = |port| format!("1 1 {port} convoke1.{}.node.convoke.", fleet.address(1));
    for (name, port) in [("web", 80), ("api", 81), ("admin", 82)] {
        wait_for_records(
            &fleet,
            &format!("_{name}._tcp.convoke SRV"),
            &[port],
            record,
        );
    }
    wait_for_warnings(&node, CONDITIONS, &[]);
}

#[test]
fn configured_checks_keep_their_tags_where_the_added_ones_do_not_fit() {
    let fleet = Fleet::new();
    let table =
        |(name, tags)| format!("node.checks.{name} = {{ command = 'true', tags = {tags:?} }}\n");
    let file = fleet.folder().join("c.toml");
    std::fs::write(&file, three_services().map(table).concat()).unwrap();
    let file = file.to_str().unwrap();
    fleet.convoke(&["config", "check", file]).expect_code(0);
    let node = server(&fleet).args(&["--config", file]).start();
    wait_for_three_services(&fleet, &node);
}

#[test]
fn a_hold_that_is_refused_after_a_restart_is_a_condition_until_it_returns() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    let _service = run(&node, "--tag role=web", SERVICE);
    wait_for_tags(&node, &node, "role=web");
    node.terminate();
    node.restart_as(|launch| launch.args(&["--tag", "role=db"]));
    wait_for_warnings(&node, CONDITIONS, &CONDITIONS[1..]);
    node.wait_for_status_line(&[CONDITIONS[1], "[role=web]"]);
    node.convoke(&["tags", "delete", "role"]).expect_code(0);
    wait_for_tags(&node, &node, "role=web");
    wait_for_warnings(&node, CONDITIONS, &[]);
}
