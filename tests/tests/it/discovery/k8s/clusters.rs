//! Nodes in dual-stack pods with the manifest's service account, against a real API server.

use std::net::IpAddr;

use convoke_tests::discovering::{leave_and_stay_left, stay_whole};
use convoke_tests::server::{Dnsmasq, Kubernetes, Pod};
use convoke_tests::{Launch, Network, Node, lasting};

use super::{expect_status, expect_text};

const CONTROL_PLANE: u8 = 4;

fn domain(pod: u8) -> String {
    format!("p{pod}.convoke.fleet.svc")
}

fn on_host(launch: Launch, network: &Network, host: u8) -> Launch {
    let address = format!("{}:4370", Network::address(host));
    launch
        .on(network.host(host))
        .env("CONVOKE_NODE_ADVERTISE", address)
}

fn launch(api: &Kubernetes, network: &Network, pod: u8) -> Launch {
    let launch = network.launch_named(pod, &format!("convoke@{}", domain(pod)));
    let server = Network::address(CONTROL_PLANE);
    api.in_pod(on_host(launch, network, pod))
        .resolver(&format!("nameserver {server}\n"))
        .env("CONVOKE_NODE_LISTEN", "0.0.0.0:4370")
        .env("CONVOKE_NODE_RPC_LISTEN", "0.0.0.0:5370")
        .env("CONVOKE_CLUSTER_DISCOVERY", "k8s")
        .env("CONVOKE_CLUSTER_K8S_ADDRESS_TYPE", "hostname")
        .env("CONVOKE_CLUSTER_K8S_SUFFIX", "svc")
        // Nothing listens at this proxy address. Only the first pod tries the proxy, because the
        // other pods have the API server in `NO_PROXY`.
        .env("HTTPS_PROXY", "http://user:hunter2@127.0.0.1:3128")
        .env(
            "NO_PROXY",
            if pod == 1 {
                String::new()
            } else {
                format!("{server}/24")
            },
        )
}

/// Lists pods 1 to 3 on these hosts, none of them ready.
fn publish(api: &Kubernetes, hosts: [u8; 3]) {
    let slice = |address: fn(u8) -> IpAddr| {
        let pod = |(n, host)| Pod {
            address: address(host),
            hostname: Some(format!("p{n}")),
            ready: false,
        };
        (1..).zip(hosts).map(pod).collect()
    };
    api.set_slices(
        "convoke",
        &[
            slice(|n| Network::address(n).into()),
            slice(|n| Network::address_v6(n).into()),
        ],
    );
}

fn wait_until_one(nodes: &[Node]) {
    Node::wait_until_one(&Vec::from_iter(nodes));
}

/// The pod knows its seeds only by their host names, and still refuses a join that would risk the keys.
fn expect_held(pod: &Node, network: &Network) {
    let tried = network.launch(5).start();
    for node in [pod, &tried] {
        node.convoke(&["kv", "put", "db", &node.name])
            .expect_code(0);
    }
    pod.convoke(&["cluster", "discovery", "run"]).expect_code(0);
    let refused = pod.convoke(&["cluster", "join", &tried.name]);
    refused
        .expect_code(1)
        .expect_complaint(&["nothing has changed"]);
}

/// Pods on hosts 1 and 2 whose names do not begin with `app_name` say how to set it.
fn expect_advice_on_app_name(api: &Kubernetes, network: &Network) {
    let pod = |host| Pod {
        address: Network::address(host).into(),
        hostname: None,
        ready: false,
    };
    api.set_slices("shop", &[vec![pod(1), pod(2)]]);
    let mut nodes = Node::start_all((1..=2).map(|host| {
        api.in_pod(network.launch_named(host, &format!("shop@{}", Network::address(host))))
            .env("CONVOKE_CLUSTER_DISCOVERY", "k8s")
            .env("CONVOKE_CLUSTER_NAME", "shop")
            .env("CONVOKE_CLUSTER_EXPECT", "2")
            .env("CONVOKE_CLUSTER_K8S_SERVICE_NAME", "shop")
    }));
    nodes[0].wait_for_log(&["WARN", r#"set cluster.k8s.app_name = "shop""#]);
    nodes[0].wait_for_status_line(&["is another node", "cluster.k8s.app_name"]);
    Node::kill_together(&mut nodes);
    for node in &mut nodes {
        node.restart_as(|launch| launch.env("CONVOKE_CLUSTER_K8S_APP_NAME", "shop"));
    }
    wait_until_one(&nodes);
}

#[test]
fn pods_form_a_cluster_and_move_while_dns_is_stale() {
    let network = Network::new(7);
    let (host, ip) = (network.host(CONTROL_PLANE), Network::address(CONTROL_PLANE));
    let mut api = Kubernetes::start(ip, Some(host));
    let stale =
        [1, 2, 3].map(|n| format!("host-record={},{}", domain(n), Network::address(100 + n)));
    let _dns = Dnsmasq::start_on(host, ip.into(), 53, &stale);
    publish(&api, [1, 2, 3]);

    api.allow_only("watch");
    let mut nodes = Node::start_all([1, 2, 3].map(|n| launch(&api, &network, n)).into_iter());
    expect_status(&nodes[1], &[r#"resources: ["endpointslices"]"#]);
    expect_text(&["through the proxy 127.0.0.1:3128", "NO_PROXY"], || {
        nodes[0].log()
    });
    api.apply_manifest();
    wait_until_one(&nodes);
    expect_text(&["discovery succeeded"], || {
        nodes[0].convoke(&["cluster", "discovery", "run"]);
        nodes[0].log()
    });
    assert!(!nodes[1].log().contains("through the proxy"));

    Node::wait_until_voters(&nodes);
    expect_held(&nodes[0], &network);
    Node::kill_together(&mut nodes);
    publish(&api, [5, 6, 7]);
    for (node, host) in nodes.iter_mut().zip(5..) {
        node.restart_as(|launch| on_host(launch, &network, host));
    }
    wait_until_one(&nodes);
    leave_and_stay_left(&nodes, "k8s", lasting(2, 60));
    expect_advice_on_app_name(&api, &network);

    api.kill();
    nodes[1]
        .convoke(&["cluster", "discovery", "run"])
        .expect_code(1)
        .expect_complaint(&["cannot reach the API server"]);
    stay_whole(&nodes, lasting(2, 30));
    for log in nodes.iter().map(Node::log) {
        for unwanted in ["[fd77:", "hunter2", "kube_client"] {
            assert!(!log.contains(unwanted), "{unwanted}: {log}");
        }
    }
}
