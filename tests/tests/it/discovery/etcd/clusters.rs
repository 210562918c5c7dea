//! Clusters of real nodes that discover each other through etcd.

use std::time::Duration;

use convoke_tests::discovering::{
    die_and_find_each_other_again, leave_and_stay_left, never_meet, start_and_tell, start_another,
    start_at_once, start_in_rounds, stay_whole,
};
use convoke_tests::server::Etcd;
use convoke_tests::{Fleet, Launch, Network, Node, eventually, lasting, rounds};

/// A renewal may be late by two thirds of this.
const TTL: Duration = Duration::from_secs(8);

/// Configures etcd discovery, with a pass every second in addition to the watch.
fn by(etcd: &Etcd, launch: Launch) -> Launch {
    launch
        .env("CONVOKE_CLUSTER_DISCOVERY", "etcd")
        .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "1s")
        .env("CONVOKE_CLUSTER_ETCD_SERVER", etcd.urls().join(","))
        .env(
            "CONVOKE_CLUSTER_ETCD_NODE_TTL",
            format!("{}s", TTL.as_secs()),
        )
}

/// Like [`by`], with a client certificate.
pub(super) fn over_tls(etcd: &Etcd, launch: Launch) -> Launch {
    let shown = |file: &std::path::Path| file.display().to_string();
    let tls = etcd.tls();
    by(etcd, launch)
        .env(
            "CONVOKE_CLUSTER_ETCD_SSL_CACERTFILE",
            shown(&tls.authority.certificate()),
        )
        .env(
            "CONVOKE_CLUSTER_ETCD_SSL_CERTFILE",
            shown(&tls.client.certificate),
        )
        .env("CONVOKE_CLUSTER_ETCD_SSL_KEYFILE", shown(&tls.client.key))
}

fn launches(etcd: &Etcd, fleet: &Fleet, nodes: std::ops::RangeInclusive<u8>) -> Vec<Launch> {
    nodes.map(|n| by(etcd, fleet.launch(n))).collect()
}

fn key(name: &str) -> String {
    format!("convokecl/convoke/nodes/{name}")
}

#[test]
fn five_nodes_form_one_cluster_and_need_etcd_only_to_find_a_sixth() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    let mut nodes = start_and_tell("five with etcd", launches(&etcd, &fleet, 1..=5));
    let mut keys: Vec<String> = nodes.iter().map(|node| key(&node.name)).collect();
    keys.sort_unstable();
    eventually("all nodes are registered", || match etcd.keys("") {
        found if found == keys => Ok(()),
        found => Err(format!("{found:?}")),
    });
    let found = nodes[0].convoke(&["cluster", "discovery", "run"]);
    found.expect_code(0);
    assert!(found.stdout.contains("Discovery (etcd) found"), "{found:?}");
    let asked = format!(
        "Source: keys under convokecl/convoke/nodes/ at {}",
        etcd.urls()[0]
    );
    assert!(found.stdout.contains(&asked), "{found:?}");

    etcd.kill(0);
    stay_whole(&nodes, lasting(5, 30));
    // A node also starts while etcd is down, and waits for it.
    nodes.push(by(&etcd, fleet.launch(6)).start());
    nodes[5].expect_alone();
    eventually("the status shows the connection error", || {
        let status = nodes[5].convoke(&["cluster", "status"]);
        match status.stdout.contains("cannot connect") {
            true => Ok(()),
            false => Err(format!("{status:?}")),
        }
    });
    etcd.start_again(0);
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    let told = nodes[0].log().matches("discovery failed").count();
    assert!(
        told <= 2,
        "the failure is not logged at every retry: {}",
        nodes[0].log()
    );
}

#[test]
fn losing_one_of_three_servers_affects_neither_members_nor_a_joiner() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start_three(&fleet);
    let mut nodes = start_at_once(launches(&etcd, &fleet, 1..=2));
    for lost in 0..3 {
        etcd.kill(lost);
        start_another(&mut nodes, by(&etcd, fleet.launch(3 + lost as u8)));
        etcd.start_again(lost);
    }
    for node in &nodes {
        let log = node.log();
        assert!(!log.contains("discovery failed"), "{log}");
        assert!(!log.contains("registration failed"), "{log}");
    }
}

#[test]
fn a_stop_does_not_wait_out_the_retries_while_etcd_has_no_quorum() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start_three(&fleet);
    etcd.kill(0);
    etcd.kill(1);
    let mut node = by(&etcd, fleet.launch(1)).start();
    assert_eq!(node.terminate().0, Some(0));
    node.wait_for_log(&["did not respond within 6s", "remains until it expires"]);
    let log = node.log();
    assert!(!log.contains("graceful leave timed out"), "{log}");
}

#[test]
fn after_a_total_outage_all_find_each_other_again() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    let mut nodes = start_at_once(launches(&etcd, &fleet, 1..=3));
    etcd.kill(0);
    etcd.start_afresh(0);
    die_and_find_each_other_again(&mut nodes);
}

#[test]
fn ten_nodes_that_start_at_once_are_one_cluster_every_time() {
    let mut testbed = Vec::new();
    start_in_rounds("ten with etcd", rounds(1, 20), || {
        // Stop the previous round's server.
        testbed.clear();
        let fleet = Fleet::new();
        let etcd = Etcd::start(&fleet);
        let launches = launches(&etcd, &fleet, 1..=10);
        testbed.push((fleet, etcd));
        launches
    });
}

#[test]
fn clusters_of_other_names_or_secrets_in_one_etcd_never_meet() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let named = |n: u8| by(&etcd, fleet.launch(n)).env("CONVOKE_CLUSTER_NAME", "other/nodes");
    let secret = |n: u8| by(&etcd, fleet.launch(n)).at_home("elsewhere");
    let clusters = [
        start_at_once(launches(&etcd, &fleet, 1..=2)),
        start_at_once(vec![named(3), named(4)]),
        start_at_once(vec![secret(5), secret(6)]),
    ];
    never_meet(&clusters, lasting(5, 30));
    assert_eq!(etcd.keys("convokecl/other%2Fnodes/nodes/").len(), 2);
    assert_eq!(etcd.keys("convokecl/convoke/nodes/").len(), 4);
}

#[test]
fn a_node_that_leaves_is_unregistered_until_discovery_is_enabled() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    // The TTL exceeds the test's timeout, so only a revocation can delete the key.
    let patient = |n| by(&etcd, fleet.launch(n)).env("CONVOKE_CLUSTER_ETCD_NODE_TTL", "5m");
    let nodes = start_at_once((1..=3).map(patient).collect());
    let all_written = || {
        eventually("all nodes are registered", || {
            let keys = etcd.keys("");
            (keys.len() == 3).ok_or(format!("{keys:?}"))
        });
    };
    all_written();
    std::thread::scope(|scope| {
        let gone = scope.spawn(|| {
            eventually("its key is gone", || {
                let keys = etcd.keys(&key(&nodes[2].name));
                keys.is_empty().ok_or(format!("{keys:?}"))
            });
        });
        leave_and_stay_left(&nodes, "etcd", lasting(8, 60));
        gone.join().expect("the node's key was deleted");
    });
    all_written();
}

#[test]
fn a_registration_ends_with_a_graceful_stop_or_with_the_lease_after_a_kill() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let mut nodes = start_at_once(launches(&etcd, &fleet, 1..=3));
    eventually("all nodes are registered", || match etcd.keys("").len() {
        3 => Ok(()),
        other => Err(format!("{other}")),
    });
    let (code, _) = nodes[1].terminate();
    assert_eq!(code, Some(0));
    assert_eq!(
        etcd.keys(&key(&nodes[1].name)),
        [""; 0],
        "the key is deleted before the process exits"
    );
    etcd.expect_leases_of(TTL);
    nodes[2].kill();
    eventually("its lease runs out", || match etcd.keys("").len() {
        1 => Ok(()),
        other => Err(format!("{other}")),
    });
}

#[test]
fn tls_and_a_user_work_as_configured_and_errors_are_reported() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start_tls(&fleet);
    etcd.enable_users("convoke", "a word", "convokecl/convoke/nodes/");
    let configured = |n: u8, password: &str| {
        over_tls(&etcd, fleet.launch(n))
            .env("CONVOKE_CLUSTER_ETCD_USERNAME", "convoke")
            .env("CONVOKE_CLUSTER_ETCD_PASSWORD", password)
    };
    start_at_once(vec![configured(1, "a word"), configured(2, "a word")]);
    let wrong = configured(3, "another word").start();
    eventually("the status tells what is wrong", || {
        let status = wrong.convoke(&["cluster", "status"]);
        match status
            .stdout
            .contains("authentication failed for user \"convoke\"")
        {
            true => Ok(()),
            false => Err(format!("{status:?}")),
        }
    });
    wrong.expect_alone();
    assert!(
        !wrong.log().contains("another word"),
        "the password is in the log"
    );
}

#[test]
fn a_node_joins_among_five_thousand_registrations() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let mut nodes = start_at_once(launches(&etcd, &fleet, 1..=2));
    // Most have the address of a member. One of each batch has its own, so a lost page changes the count.
    let member = nodes[0].view().members[0].address.to_string();
    for batch in 0..40 {
        let own = format!("{}:{}", fleet.address(9), 4400 + batch);
        let put = |n| {
            let address = if n == 0 { &own } else { &member };
            let value = serde_json::json!({"address": address}).to_string();
            format!(
                "put {} {value:?}\n",
                key(&format!("n{batch:02}-{n}@127.1.0.1"))
            )
        };
        etcd.transaction(&(0..125).map(put).collect::<String>());
    }
    start_another(&mut nodes, by(&etcd, fleet.launch(3)));
    for node in &nodes {
        node.wait_for_status_line(&["etcd, 43 seeds found"]);
    }
}

#[test]
fn a_loopback_node_warns_only_with_a_remote_server_and_its_advice_works() {
    let network = Network::new(4);
    let etcd = Etcd::start_three_tls(&network);
    let launch = |host, name: &str| over_tls(&etcd, network.launch_named(host, name));
    let local = launch(1, "local1@127.0.0.1")
        .env("CONVOKE_CLUSTER_ETCD_SERVER", etcd.urls()[0].clone())
        .env("CONVOKE_CLUSTER_NAME", "local")
        .start();
    local.wait_for_log(&["discovery succeeded"]);

    let mut unnamed = launch(4, "convoke@127.0.0.1").start();
    let name = format!("convoke@{}", Network::address(4));
    let flag = format!("`--node-name {name}`");
    unnamed.wait_for_log(&["WARN", "loopback", &flag]);
    unnamed.wait_for_status_line(&[&flag]);
    unnamed.wait_for_status_line(&["met 1, need 2"]);
    unnamed.terminate();

    let named = start_at_once(vec![launch(4, &name), launch(2, &Network::name(2))]);
    for log in named.iter().chain([&local]).map(Node::log) {
        assert!(!log.contains("--node-name"), "{log}");
    }
}
