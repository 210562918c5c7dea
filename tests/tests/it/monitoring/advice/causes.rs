//! Incidents whose cause is easily misnamed. The operator reads only the first advice, and runs it unchanged.

use convoke_tests::{Launch, Network, eventually};

use super::Incident;
use super::incident::{HARMLESS, with_seeds};
use super::joins::expect_discovery;
use super::operator::{GONE, kept, move_aside};
use crate::monitoring::conditions::text;
use crate::services::{output, wait_for_output};

/// The most words in which `health` or `force-leave` may warn of a lost quorum.
const WARNING_WORDS_MAX: usize = 70;

impl Incident {
    /// Waits until the node's first condition has these words, and checks that `cluster status` and `why`
    /// print it. Returns its message and its remedy.
    #[track_caller]
    fn first_condition(&self, n: u8, cause: &str) -> (String, String) {
        let node = &self[n];
        eventually(&format!("host {n} reports {cause:?} first"), || {
            let status = node.api().json("/v1/status")?;
            let mut all = status["conditions"].as_array().into_iter().flatten();
            let first = all.find(|it| !HARMLESS.contains(&text(&it["id"])));
            let first = first.filter(|it| text(&it["message"]).contains(cause));
            let first = first.ok_or(status["conditions"].to_string())?;
            let [message, remedy] = ["message", "remedy"].map(|it| text(&first[it]).to_owned());
            for command in [&["cluster", "status"][..], &["why", &node.name]] {
                let printed = node.convoke(command).stdout;
                (printed.contains(&message) && printed.contains(&remedy)).ok_or(printed)?;
            }
            Ok((message, remedy))
        })
    }

    /// The same for an unready node, whose refusals must name that cause too. Returns what `health` prints.
    #[track_caller]
    fn advice(&self, n: u8, cause: &str, refused: &[&[&str]]) -> String {
        let (message, remedy) = self.first_condition(n, cause);
        let health = self[n].convoke(&["health"]);
        let advice = health.expect_code(1).stderr.replace(".\n", ". ");
        assert!(
            advice.contains(&message) && advice.contains(&remedy),
            "{advice}"
        );
        assert!(!advice.contains("NODE"), "{advice}");
        for command in refused {
            self[n].convoke(command).expect_complaint(&[&message]);
        }
        advice
    }
}

pub(super) fn lost_quorum() -> Incident {
    let mut incident = Incident::seeded(&[1, 2, 3], "majority");
    incident.write_new_keys(1);
    incident.kill(&[2, 3]);
    let lost = format!("{}, {}", incident[2].name, incident[3].name);
    let cause = format!("waiting for unreachable voters: {lost}");
    let advice = incident.advice(1, &cause, &[&["leader", "job"], &["owner", "k"]]);
    let notes = incident.follow(1, &advice, &[]);
    for warning in [advice, notes] {
        assert!(
            warning.split_whitespace().count() <= WARNING_WORDS_MAX,
            "{warning}"
        );
    }
    incident
}

/// Hosts 1 and 2 have formed a new cluster on empty disks, and host 3 returns with its own. Returns the
/// advice on host 3. There is no job, because the loss of the disks itself makes two clusters.
fn old_host(has_seeds: bool, has_keys_to_keep: bool) -> (Incident, String) {
    let launch = |launch: Launch| {
        with_seeds(launch, &[1, 2, 3]).env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "1s")
    };
    let form = |incident: &mut Incident, hosts: &[u8]| {
        if has_seeds {
            return incident.form(hosts, launch);
        }
        let first = incident.start(1).name.clone();
        for &n in &hosts[1..] {
            incident.start(n).join(&first);
        }
        let voters = format!("{} (epoch", hosts.len());
        for &n in hosts {
            incident[n].wait_for_status_line(&["Voters:", &voters]);
        }
    };
    let mut incident = Incident::new(3, "majority");
    form(&mut incident, &[1, 2, 3]);
    let [on_old, on_rebuilt] = if has_keys_to_keep {
        ["new", "foreign"]
    } else {
        ["foreign", "new"]
    };
    output(&incident[3], &["kv", "put", "db", on_old]);
    incident.kill(&[1, 2, 3]);
    for n in [1, 2] {
        move_aside(&incident[n].data_dir());
    }
    form(&mut incident, &[1, 2]);
    output(&incident[1], &["kv", "put", "db", on_rebuilt]);
    wait_for_output(&incident[2], &["kv", "get", "db"], on_rebuilt);
    incident[3].restart();

    let [first, second] = [1, 2].map(Network::name);
    let cause = format!("{first} runs in another cluster");
    let removal = ["cluster", "force-leave", &first, &second];
    let advice = incident.advice(3, &cause, &[&["services", "http"], &removal]);
    assert!(
        advice.contains("replaces this node's keys (up to 1)"),
        "{advice}"
    );
    let status = output(&incident[3], &["cluster", "status"]);
    assert!(
        !status.contains("unreachable") && !status.contains("force-leave"),
        "{status}"
    );
    let why = incident[3].convoke(&["why", &first]);
    why.expect_code(1).expect_complaint(&[&cause]);
    let diagnosis = incident[3].convoke(&["diagnose", &first]);
    assert!(
        diagnosis.expect_code(1).stdout.contains(&cause),
        "{diagnosis:?}"
    );
    (incident, advice)
}

pub(super) fn old_host_beside_the_cluster_to_keep(has_seeds: bool) -> Incident {
    let (mut incident, advice) = old_host(has_seeds, false);
    incident.follow(3, &advice, &[&kept(3)]);
    incident
}

pub(super) fn old_host_with_the_only_keys() -> Incident {
    let (mut incident, advice) = old_host(true, true);
    incident.follow(3, &advice, &[&kept(1)]);
    // The advice is to repeat the join on every other node of that cluster.
    incident[2].join(&incident[3].name);
    incident
}

/// The cause outlasts a restart.
pub(super) fn removed_host(rule: &'static str) -> Incident {
    const CAUSE: &str = "this node was removed from its cluster";
    let mut incident = Incident::seeded(&[1, 2, 3], rule);
    incident.remove(1, 3);
    incident[2].wait_for_status_line(&["removed seeds:", &incident[3].name]);
    incident.write_new_keys(1);
    incident.follow_status(2, &["members_missing"], &[GONE]);
    incident.first_condition(3, CAUSE);
    incident[3].terminate();
    incident[3].restart();
    let advice = incident.advice(3, CAUSE, &[&["services", "http"], &["kv", "put", "k", "v"]]);
    let diagnosis = output(&incident[3], &["diagnose", &incident[1].name]);
    assert!(diagnosis.contains(CAUSE), "{diagnosis}");
    incident.follow(3, &advice, &[]);
    expect_discovery(&incident[3]);
    incident
}

/// Host 2 has the configuration of host 1.
pub(super) fn copied_name() -> Incident {
    let mut incident = Incident::new(2, "majority");
    let first = incident.start(1).name.clone();
    incident.write_new_keys(1);
    let refused = incident.network.launch_named(2, &first).run_to_end();
    let remedy = refused.stderr.split(". ").nth(1).unwrap_or_default();
    assert!(
        remedy.ends_with("give this node its own node.name"),
        "{refused:?}"
    );
    incident.start(2).join(&first);
    incident
}

/// Both hosts advertise the address of their own NAT, as under Vagrant.
pub(super) fn shared_nat_address() -> Incident {
    const ADVERTISE: &str = "CONVOKE_NODE_ADVERTISE";
    let mut incident = Incident::new(2, "majority");
    for n in [1, 2] {
        incident
            .network
            .host(n)
            .ip("address add 10.0.2.15/32 dev lo");
    }
    let seeds = [1, 2].map(|n| Network::address(n).to_string()).join(",");
    incident.form(&[1, 2], |launch| {
        let launch = launch.args(&["--listen", "0.0.0.0:4370", "--seed", &seeds]);
        launch.env(ADVERTISE, "10.0.2.15")
    });
    for (n, other) in [(1, 2), (2, 1)] {
        let (_, remedy) = incident.first_condition(n, "this node advertises 10.0.2.15");
        assert!(remedy.contains("set node.advertise"), "{remedy}");
        let diagnosis = incident[n].convoke(&["diagnose", &incident[other].name]);
        let found = "which is this node's address too";
        assert!(
            diagnosis.expect_code(1).stdout.contains(found),
            "{diagnosis:?}"
        );
    }
    for n in [1, 2] {
        incident[n].terminate();
        incident[n].restart_as(|launch| launch.env(ADVERTISE, Network::address(n).to_string()));
    }
    incident.write_new_keys(1);
    incident
}

pub(super) fn blocked_rpc_port() -> Incident {
    let mut incident = Incident::new(2, "majority");
    let first = incident.start(1).name.clone();
    incident.write_new_keys(1);
    let details = incident[1]
        .api()
        .json("/v1/node")
        .expect("the node answers");
    let (_, port) = text(&details["rpc"]).rsplit_once(':').expect("an address");
    incident.network.host(1).firewall(&format!(
        "table inet rpc {{ chain input {{ type filter hook input priority 0; udp dport {port} drop; udp sport {port} drop; }}; }}\n"
    ));
    incident.start(2).join(&first);
    let (message, remedy) = incident.first_condition(2, "RPC port");
    incident[2]
        .convoke(&["health"])
        .expect_complaint(&[&message]);
    assert!(
        remedy.starts_with("Test the RPC ports with `convoke diagnose --all`"),
        "{remedy}"
    );
    let diagnosis = incident[2].convoke(&["diagnose", "--all"]);
    assert!(
        diagnosis.stdout.contains("rpc check failed"),
        "{diagnosis:?}"
    );
    incident.network.host(1).firewall("delete table inet rpc\n");
    incident
}
