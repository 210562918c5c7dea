//! Backups and data directories that may or may not hold the only copy of the keys.

use std::fs;

use convoke_tests::{Launch, Network};

use super::Incident;
use super::incident::with_seeds;
use super::operator::{DISPENSABLE, GONE, JOINED, ONLY_COPY, move_aside};
use crate::services::output;

fn in_cluster(launch: Launch, name: &str) -> Launch {
    launch.env("CONVOKE_CLUSTER_NAME", name)
}

/// A survivor joins a cluster that was rebuilt, and has only owned keys.
pub(super) fn backup_with_the_only_copy() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    incident.form(&[3, 4], |launch| with_seeds(launch, &[3, 4]));
    incident.write_new_keys(1);
    output(&incident[3], &["kv", "put", "load", "1", "--owned"]);
    incident.kill(&[2]);
    incident[1].wait_for_state(&incident[2].name, "failed");
    let notes = incident[1].join(&incident[3].name).stdout;
    incident.follow(1, &notes, &["once that member is reachable", JOINED]);
    incident
}

pub(super) fn outdated_backup() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    incident.remove(1, 2);
    let remedies = incident.remedies(2, &["withdrawn"]);
    incident.write_new_keys(1);
    let notes = incident.follow(2, &remedies, &[]);
    assert!(notes.contains("may be outdated"), "{notes}");
    incident.follow(2, &notes, &[ONLY_COPY]);
    incident
}

/// To grow, a node gets another node name and another cluster name.
pub(super) fn renamed_single_node() -> Incident {
    let mut incident = Incident::new(2, "majority");
    let first = incident.network.launch_named(1, "first@127.0.0.1");
    incident.nodes.insert(1, first.start());
    incident.write_new_keys(1);
    incident[1].terminate();
    incident.form(&[1, 2], |launch| {
        in_cluster(with_seeds(launch, &[1, 2]), "the shop")
    });
    incident.follow_status(1, &["unused_data_directory"], &[]);
    incident
}

/// A host comes back under another address, with the same volume.
pub(super) fn moved_single_node() -> Incident {
    let mut incident = Incident::new(1, "majority");
    let name = Network::name(1);
    let (local, _) = name.split_once('@').expect("a node name");
    let first = (incident.network).launch_named(1, &format!("{local}@127.0.0.1"));
    incident.nodes.insert(1, first.start());
    incident.write_new_keys(1);
    incident[1].terminate();
    incident.start(1);
    follow_health(&mut incident);
    incident
}

pub(super) fn single_node_with_a_damaged_state_file() -> Incident {
    damaged_single_node("state.json", |bytes| bytes.truncate(1))
}

/// The damage is in the record of a third key.
pub(super) fn single_node_with_a_damaged_log() -> Incident {
    damaged_single_node("kv.log", |bytes| *bytes.last_mut().expect("a log") ^= 1)
}

fn damaged_single_node(file: &str, damage: fn(&mut Vec<u8>)) -> Incident {
    let mut incident = Incident::new(1, "majority");
    incident.start(1);
    incident.write_new_keys(1);
    output(&incident[1], &["kv", "put", "last", "1"]);
    incident[1].terminate();
    let path = incident[1].data_dir().join(file);
    let mut bytes = fs::read(&path).expect("the node has written it");
    damage(&mut bytes);
    fs::write(path, bytes).expect("the directory is ours");
    incident[1].restart();
    follow_health(&mut incident);
    // The warning about a damaged file lasts until its copy is deleted.
    let _ = fs::remove_file(incident[1].data_dir().join(format!("{file}.damaged")));
    incident
}

/// Follows the remedy of a node that cannot tell which keys exist, as `health` prints it.
fn follow_health(incident: &mut Incident) {
    let remedies = incident.remedies(1, &["keys_out_of_sync"]);
    let health = incident[1].convoke(&["health"]);
    health.expect_code(1).expect_complaint(&["cannot tell"]);
    let command = health.stderr.split('`').nth(1).expect("a command");
    assert!(remedies.contains(command), "{remedies}");
    incident.follow(1, &health.stderr, &[]);
}

pub(super) fn renamed_member() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    incident[2].terminate();
    let unused = incident[2].data_dir();
    incident.write_new_keys(1);
    let renamed = incident
        .network
        .launch_named(2, &format!("renamed@{}", Network::address(2)));
    incident[2] = renamed.start();
    incident[2].join(&incident[1].name);
    incident.follow_status(2, &["unused_data_directory"], &[ONLY_COPY, GONE]);
    move_aside(&unused);
    incident
}

pub(super) fn host_of_another_cluster() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    incident.write_new_keys(1);
    incident.form(&[3, 4], |launch| {
        in_cluster(with_seeds(launch, &[3, 4]), "staging")
    });
    output(&incident[3], &["tags", "set", "foreign=1"]);
    output(&incident[3], &["kv", "put", "foreign", "1", "--owned"]);
    incident[3].terminate();
    incident.kill(&[4]);
    let reused = with_seeds(incident.launch(3), &[1, 2]);
    incident.follow(3, &reused.run_to_end().expect_code(78).stderr, &[]);
    incident[3] = reused.start();
    incident
}

pub(super) fn mistyped_cluster_name() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    incident.write_new_keys(1);
    for n in [1, 2] {
        incident[n].terminate();
        let refused = in_cluster(incident.launch(n), "convok").run_to_end();
        incident.follow(n, &refused.expect_code(78).stderr, &[DISPENSABLE]);
    }
    for n in [1, 2] {
        incident[n].restart();
    }
    incident
}

pub(super) fn seed_of_another_cluster() -> Incident {
    let mut incident = Incident::seeded(&[1, 2], "majority");
    incident.write_new_keys(1);
    incident.form(&[3, 4], |launch| with_seeds(launch, &[3, 4]));
    output(&incident[3], &["kv", "put", "db", "foreign"]);
    incident[1].terminate();
    incident[1].restart_as(|launch| with_seeds(launch, &[1, 2, 3]));
    let remedies = incident.remedies(1, &["foreign_seed"]);
    assert!(!remedies.contains("cluster.name"), "{remedies}");
    incident.follow(1, &remedies, &["is in the cluster that you keep"]);
    incident[1].terminate();
    incident[1].restart_as(|launch| with_seeds(launch, &[1, 2]));
    incident.kill(&[3, 4]);
    incident
}
