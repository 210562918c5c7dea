//! The static strategy: nodes form a cluster from configured seeds, without a join command.

use convoke_tests::discovering::{
    die_and_find_each_other_again, leave_and_stay_left, never_meet, start_and_tell, start_another,
    start_at_once, start_in_rounds,
};
use convoke_tests::{Fleet, Launch, Node, lasting, rounds};

/// Node `n`, with the names of nodes `1..=seeds` as its seeds.
fn launch(fleet: &Fleet, n: u8, seeds: u8) -> Launch {
    let names: Vec<String> = (1..=seeds).map(|seed| fleet.name(seed)).collect();
    listed(fleet.launch(n), &names)
}

fn listed(launch: Launch, names: &[String]) -> Launch {
    launch
        .env("CONVOKE_CLUSTER_DISCOVERY", "static")
        .env("CONVOKE_CLUSTER_STATIC_SEEDS", names.join(","))
}

#[test]
fn five_nodes_that_start_at_once_form_one_cluster_and_a_sixth_joins() {
    let fleet = Fleet::new();
    let launches = (1..=5).map(|n| launch(&fleet, n, 5)).collect();
    let mut nodes = start_and_tell("five with static", launches);
    start_another(&mut nodes, launch(&fleet, 6, 2));
}

#[test]
#[ignore = "long: twin is twins::formation::ten_nodes_that_start_at_once_are_one_cluster_every_time"]
fn ten_nodes_that_start_at_once_are_one_cluster_every_time() {
    start_in_rounds("ten with static", rounds(3, 20), || {
        let fleet = Fleet::new();
        (1..=10).map(|n| launch(&fleet, n, 3)).collect()
    });
}

#[test]
fn after_a_total_outage_all_find_each_other_again() {
    let fleet = Fleet::new();
    let mut nodes = start_at_once((1..=3).map(|n| launch(&fleet, n, 3)).collect());
    die_and_find_each_other_again(&mut nodes);
}

#[test]
fn a_node_that_left_stays_out_though_it_is_a_seed_of_all_others() {
    let fleet = Fleet::new();
    let launches = (1..=3).map(|n| launch(&fleet, n, 3));
    let launches = launches.map(|launch| launch.env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms"));
    let nodes = start_at_once(launches.collect());
    leave_and_stay_left(&nodes, "static", lasting(8, 60));
}

#[test]
fn clusters_of_other_names_and_secrets_never_meet() {
    let fleet = Fleet::new();
    let names: Vec<String> = (1..=6).map(|n| fleet.name(n)).collect();
    let of = |n: u8, name: &str, home: &str| {
        let launch = match home {
            "" => fleet.launch(n),
            home => fleet.launch(n).at_home(home),
        };
        let launch = launch.env("CONVOKE_CLUSTER_NAME", name);
        listed(launch, &names).env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
    };
    let clusters = [("one", ""), ("two", ""), ("one", "another")];
    let clusters: Vec<_> = (1..)
        .step_by(2)
        .zip(clusters)
        .map(|(n, (name, home))| {
            let launches = vec![of(n, name, home), of(n + 1, name, home)];
            start_at_once(launches)
        })
        .collect();
    never_meet(&clusters, lasting(5, 30));
}

#[test]
fn no_strategy_exits_because_its_source_is_unavailable_at_start() {
    let fleet = Fleet::new();
    let dead = format!("{}:1", fleet.address(251));
    let cases = [
        ("dns", format!("dns.name=nodes.test dns.server={dead}")),
        ("etcd", format!("etcd.server=http://{dead}")),
        ("mcast", "mcast.iface=late0".into()),
    ];
    for (n, (strategy, settings)) in (1..).zip(cases) {
        let mut launch = fleet.launch(n).env("CONVOKE_CLUSTER_DISCOVERY", strategy);
        for setting in settings.split(' ') {
            launch = launch.args(&["--set", &format!("cluster.{setting}")]);
        }
        let mut node = launch.start();
        convoke_tests::discovering::wait_for_trouble(&node);
        assert!(!node.has_ended(), "{strategy}");
    }
}

#[test]
fn the_seed_flag_takes_the_lines_of_a_file() {
    let fleet = Fleet::new();
    let list = format!(
        "\u{feff}{}\r\n\r\n# Rack 2, row 1\n {} # new\r",
        fleet.name(1),
        fleet.name(2)
    );
    let nodes = start_at_once(
        [1, 2]
            .map(|n| fleet.launch(n).args(&["--seed", &list]))
            .into(),
    );
    nodes[0].wait_for_status_line(&["static, 2 seeds found"]);
    let only_comments = fleet.launch(3).args(&["--seed", "# none\n"]).run_to_end();
    only_comments.expect_code(78).expect_complaint(&["seed"]);
}

#[test]
fn a_waiting_host_takes_the_keys_of_the_cluster_that_adds_it() {
    let fleet = Fleet::new();
    let members = start_at_once((1..=2).map(|n| launch(&fleet, n, 2)).collect());
    Node::wait_until_voters(&members);
    members[0]
        .convoke(&["kv", "put", "db", "production"])
        .expect_code(0);
    let histories: [&[&str]; 3] = [&[], &["put"], &["put", "restart"]];
    for (n, history) in (3..).zip(histories) {
        let mut host = listed(fleet.launch(n), &[fleet.name(8), fleet.name(9)]).start();
        if history.contains(&"put") {
            // A waiting host takes no cluster-wide write.
            host.convoke(&["kv", "put", "--owned", "db", "trial"])
                .expect_code(0);
        }
        if history.contains(&"restart") {
            host.kill();
            host.restart();
        }
        let said = members[0].join(&host.name).stdout;
        assert!(!said.contains("merged"), "{said}");
        crate::services::wait_for_output(&host, &["kv", "get", "db"], "production");
        crate::services::wait_for_output(&members[0], &["kv", "get", "db"], "production");
        host.terminate();
    }
}
