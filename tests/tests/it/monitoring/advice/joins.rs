//! Hosts that run outside their cluster.

use convoke_tests::{Cut, Node, run};

use super::Incident;
use super::incident::with_seeds;
use super::operator::{GONE, JOINED, NETWORK_WORKS, ONLY_COPY, kept};
use crate::services::output;

/// Each has the other as its first seed.
pub(super) fn two_removed_hosts() -> Incident {
    let mut incident = Incident::seeded(&[3, 2, 1], "majority");
    for n in [3, 2] {
        incident.remove(1, n);
        incident.wait_for_voters(1, usize::from(n) - 1);
    }
    incident.write_new_keys(1);
    incident[2].wait_for_status_line(&["withdrawn:"]);
    let diagnosis = output(&incident[2], &["diagnose", &incident[3].name]);
    assert!(diagnosis.contains(&kept(1)), "{diagnosis}");
    for n in [2, 3] {
        incident.follow_status(n, &["withdrawn"], &[]);
    }
    incident
}

/// Two members without discovery, which a join would move, and a new host 3.
fn pair_and_new_host() -> Incident {
    let mut incident = Incident::new(4, "majority");
    let first = incident.start(1).name.clone();
    incident.start(2).join(&first);
    incident.wait_for_voters(1, 2);
    incident.write_new_keys(1);
    incident.start(3);
    incident
}

pub(super) fn diagnosis_on_the_new_host() -> Incident {
    diagnose(3, 1)
}

pub(super) fn diagnosis_on_a_member() -> Incident {
    diagnose(1, 3)
}

pub(super) fn diagnosis_of_a_member_that_left() -> Incident {
    let mut incident = pair_and_new_host();
    incident[3].join(&incident[1].name);
    incident.wait_for_voters(1, 3);
    output(&incident[3], &["cluster", "leave"]);
    incident[1].wait_for_state(&incident[3].name, "left");
    let advice = output(&incident[1], &["diagnose", &incident[3].name]);
    incident.follow(1, &advice, &[]);
    incident
}

/// Host 3 is all that remains of another pair.
pub(super) fn diagnosis_on_a_stale_host() -> Incident {
    let mut incident = pair_and_new_host();
    incident.start(4);
    incident[4].join(&incident[3].name);
    incident.wait_for_voters(3, 2);
    incident.kill(&[4]);
    let advice = diagnose_without_quorum(&incident, 3, 1, 1);
    incident.follow(3, &advice, &[&kept(3)]);
    incident
}

pub(super) fn diagnosis_on_a_member_without_quorum() -> Incident {
    let mut incident = pair_and_new_host();
    incident.kill(&[2]);
    let advice = diagnose_without_quorum(&incident, 1, 3, 0);
    incident.follow(1, &advice, &[&kept(3)]);
    incident[2].restart();
    incident
}

/// The exit code is 1 if the target is in a cluster with another identity.
fn diagnose_without_quorum(incident: &Incident, on: u8, target: u8, code: i32) -> String {
    incident.remedies(on, &["no_quorum"]);
    let target = &incident[target].name;
    let diagnosis = incident[on].convoke(&["diagnose", target]);
    let advice = diagnosis.expect_code(code).stdout.clone();
    let first = advice
        .split("`convoke cluster join ")
        .nth(1)
        .expect(&advice);
    assert!(
        first.starts_with(&format!("{target}` on this node")),
        "{advice}"
    );
    advice
}

fn diagnose(on: u8, target: u8) -> Incident {
    let mut incident = pair_and_new_host();
    incident.campaign(1);
    incident.campaign(2);
    let advice = output(&incident[on], &["diagnose", &incident[target].name]);
    assert!(advice.contains("That replaces"), "{advice}");
    incident.follow(on, &advice, &[]);
    incident
}

/// It has no job, because the slip itself makes two clusters.
pub(super) fn join_on_the_wrong_host() -> Incident {
    let mut incident = pair_and_new_host();
    let notes = incident[2].join(&incident[3].name).stdout;
    let left = format!("left the cluster of {}.", incident[1].name);
    assert!(
        notes.contains(&left) && notes.contains("same join on that host"),
        "{notes}"
    );
    for n in [2, 3] {
        incident.follow(n, &notes, &[ONLY_COPY]);
    }
    incident
}

pub(super) fn leave_through_a_url() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    let mut leave = incident.launch(1).command(&["cluster", "leave"]);
    leave.args([
        "--url",
        &incident[2].http_address().to_string(),
        "--token-file",
    ]);
    leave.arg(incident[2].data_dir().join("http.token"));
    let left = run(&mut incident.network.host(2).wrap(&leave));
    incident.write_new_keys(1);
    incident.follow(1, &left.expect_code(0).stdout, &[]);
    incident
}

pub(super) fn member_with_discovery_off() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    output(&incident[2], &["cluster", "discovery", "disable"]);
    incident.write_new_keys(1);
    follow_refused_lookup(&mut incident, &[]);
    expect_discovery(&incident[2]);
    incident
}

pub(super) fn writes_after_a_leave() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    let notes = output(&incident[2], &["cluster", "leave"]);
    assert!(!notes.contains("force-leave"), "{notes}");
    incident.write_new_keys(1);
    output(&incident[2], &["kv", "put", "db", "foreign"]);
    follow_refused_lookup(&mut incident, &[JOINED]);
    incident.follow(2, &notes, &[]);
    expect_discovery(&incident[2]);
    incident
}

fn follow_refused_lookup(incident: &mut Incident, untrue: &[&str]) {
    let refused = incident[2].convoke(&["cluster", "discovery", "run"]);
    incident.follow(2, &refused.expect_code(1).stderr, untrue);
}

pub(super) fn expect_discovery(node: &Node) {
    let details = node.api().json("/v1/node").expect("the node answers");
    assert_eq!(details["discovery"]["enabled"], true);
}

/// Host 1 is cut off from the other two.
fn cut_without_autoheal() -> Incident {
    let mut incident = Incident::new(3, "majority");
    incident.form(&[1, 2, 3], |launch| {
        with_seeds(launch, &[1, 2, 3]).env("CONVOKE_CLUSTER_AUTOHEAL", "false")
    });
    incident.begin_work();
    incident.network.cut(&Cut::sides(&[1..=1, 2..=3]));
    incident.write_new_keys(1);
    for (n, lost) in [(1, 2), (1, 3), (2, 1), (3, 1)] {
        incident[n].wait_for_state(&incident[lost].name, "failed");
    }
    incident
}

pub(super) fn sides_without_autoheal() -> Incident {
    let mut incident = cut_without_autoheal();
    let remedies = incident.remedies(1, &["partition"]);
    // Dials and pings that are still pending heal a short cut even without autoheal.
    std::thread::sleep(std::time::Duration::from_secs(15));
    incident.network.mend();
    incident.follow(1, &remedies, &[GONE]);
    incident
}

pub(super) fn dead_side_without_autoheal() -> Incident {
    let mut incident = cut_without_autoheal();
    incident.kill(&[2, 3]);
    incident.follow_status(1, &["partition", "no_quorum"], &[NETWORK_WORKS]);
    incident
}
