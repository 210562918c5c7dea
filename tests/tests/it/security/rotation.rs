//! `convoke secret rotate`, and rotation by editing the file.

use std::path::PathBuf;

use convoke_tests::{Fleet, Node, eventually, run};
use serde_json::{Value, json};

use super::{convoke, credentials, read, replace, wait_for_credentials};

const SECRET_FILE: &str = "CONVOKE_SECURITY_SECRET_FILE";

/// Starts a cluster in which each node has its own copy of the secret. Returns the nodes and the
/// paths of the copies.
fn cluster<const N: usize>(fleet: &Fleet, autoclean: &str) -> ([Node; N], [PathBuf; N]) {
    let secret = convoke(fleet, "secret generate");
    let files: [_; N] = std::array::from_fn(|n| fleet.folder().join(format!("secret{n}")));
    let nodes: [_; N] = std::array::from_fn(|n| {
        replace(&files[n], &secret);
        let launch = fleet
            .launch(n as u8 + 1)
            .args(&["--log-level", "trace,quinn=info,quinn_proto=info"]);
        launch
            .env(SECRET_FILE, format!("secret{n}"))
            .env("CONVOKE_CLUSTER_AUTOCLEAN", autoclean)
            .start()
    });
    nodes[1..]
        .iter()
        .for_each(|node| drop(node.join(&nodes[0].name)));
    Node::wait_until_one(&nodes.each_ref());
    Node::wait_until_voters(&nodes);
    (nodes, files)
}

#[test]
fn a_removed_node_is_locked_out_and_no_secret_is_ever_printed() {
    let fleet = Fleet::new();
    let (nodes, files) = cluster::<3>(&fleet, "5m");
    let (old, [leader, member, removed]) = (read(&files[0]), &nodes);
    leader
        .convoke(&["cluster", "force-leave", &removed.name])
        .expect_code(0);
    Node::wait_until_voters(&nodes[..2]);
    let rotated = leader.convoke(&["secret", "rotate"]);
    for stage in ["check   ", "install ", "switch  ", "retire  "] {
        assert!(
            rotated
                .expect_code(0)
                .stdout
                .contains(&format!("{stage} 2 of 2 members")),
            "{rotated:?}"
        );
    }
    let new = read(&files[0]);
    assert_eq!(
        (new.len(), read(&files[1]), read(&files[2])),
        (65, new.clone(), old.clone())
    );
    assert!(
        rotated
            .stdout
            .contains(convoke(&fleet, "secret fingerprint secret1").trim())
    );

    let refused = removed.convoke(&["cluster", "join", &member.name]);
    refused
        .expect_code(1)
        .expect_complaint(&["different secret", "rotated"]);
    member.wait_for_log(&["missed a rotation"]);
    let mut printed = vec![format!("{rotated:?}{refused:?}")];
    for line in ["credentials", "config show", "cluster status --json"] {
        printed.push(member.convoke(&line.split(' ').collect::<Vec<_>>()).stdout);
    }
    printed.extend(nodes.iter().map(Node::log));
    assert!(
        printed
            .iter()
            .all(|text| !text.contains(old.trim()) && !text.contains(new.trim()))
    );
}

#[test]
fn a_failed_member_blocks_the_rotation_and_force_locks_it_out() {
    let fleet = Fleet::new();
    let (mut nodes, files) = cluster::<3>(&fleet, "5m");
    let old = read(&files[0]);
    nodes[2].kill();
    nodes[..2]
        .iter()
        .for_each(|node| node.wait_for_state(&nodes[2].name, "failed"));
    let blocked = nodes[0].convoke(&["secret", "rotate"]);
    blocked.expect_code(1).expect_complaint(&[
        &nodes[2].name,
        "nothing was changed",
        "--force",
        "in the manual",
    ]);
    assert!(files.iter().all(|file| read(file) == old));

    let forced = nodes[0].convoke(&["secret", "rotate", "--force"]);
    assert!(
        forced
            .expect_code(0)
            .stdout
            .contains(&format!("Locked out: {}", nodes[2].name))
    );
    for words in [
        "copy the new secret file to it, and then start it",
        "copy of the new secret file",
        "needs no restart",
    ] {
        assert!(forced.stdout.contains(words), "{forced:?}");
    }
    nodes[2].restart();
    let diagnosis = nodes[0].convoke(&["diagnose", &nodes[2].name]);
    assert!(
        diagnosis.expect_code(1).stdout.contains("retired secret"),
        "{diagnosis:?}"
    );
    nodes[2].wait_for_log(&["refused", "secret"]);
    replace(&files[2], read(&files[0]));
    Node::wait_until_one(&nodes.each_ref());
}

/// Rotates the secret as soon as that is possible. Returns the name of each member that is locked
/// out, and whether that member was reaped.
fn locked_out(leader: &Node) -> Value {
    let rotation: Value = eventually("the rotation succeeds", || {
        let run = leader.convoke(&["secret", "rotate", "--json"]);
        match run.code {
            Some(0) => Ok(run.stdout.parse().expect("JSON")),
            _ => Err(run.stderr),
        }
    });
    let skipped = rotation["skipped"].as_array().expect("a list").iter();
    skipped
        .map(|it| json!([it["name"], it["reaped"]]))
        .collect()
}

fn wait_until_reaped(nodes: &[Node], name: &str) {
    eventually("the member is reaped", || {
        let lists = |node: &&Node| node.view().members.iter().any(|it| it.name == name);
        nodes
            .iter()
            .find(lists)
            .map_or(Ok(()), |it| Err(it.name.clone()))
    });
}

#[test]
fn reaped_members_are_named_across_restarts_until_they_are_removed() {
    let fleet = Fleet::new();
    let (mut nodes, files) = cluster::<5>(&fleet, "10s");
    let (old, stopped, killed) = (
        read(&files[0]),
        nodes[3].name.clone(),
        nodes[4].name.clone(),
    );
    nodes[3].terminate();
    nodes[4].kill();
    wait_until_reaped(&nodes[..3], &stopped);
    wait_until_reaped(&nodes[..3], &killed);
    Node::wait_until_voters(&nodes[..3]);
    let rotated = nodes[0].convoke(&["secret", "rotate"]);
    for name in [&stopped, &killed] {
        let line = format!("Locked out: {name} is no longer listed");
        assert!(rotated.expect_code(0).stdout.contains(&line), "{rotated:?}");
    }

    Node::kill_together(&mut nodes[..3]);
    std::fs::remove_dir_all(nodes[2].data_dir()).unwrap();
    nodes[..3].iter_mut().for_each(Node::restart);
    nodes[0]
        .convoke(&["health", "--wait", "50s"])
        .expect_code(0);
    nodes[2].join(&nodes[0].name);
    Node::wait_until_one(&[&nodes[0], &nodes[1], &nodes[2]]);
    assert_eq!(
        locked_out(&nodes[2]),
        json!([[stopped, true], [killed, true]])
    );

    // A removal applies on every member, and still applies when the removed node restarts.
    nodes[2]
        .convoke(&["cluster", "force-leave", &killed])
        .expect_code(0);
    eventually("the removal has spread", || {
        let found = locked_out(&nodes[1]);
        (found == json!([[stopped, true]])).ok_or(found.to_string())
    });
    replace(&files[4], read(&files[0]));
    nodes[4].restart();
    nodes[4].wait_for_log(&["removed from its cluster"]);

    assert_eq!(read(&files[3]), old);
    nodes[3].restart();
    nodes[3].wait_for_log(&["refused", "secret"]);
    assert!(nodes[3].ready().is_err());
    replace(&files[3], read(&files[0]));
    Node::wait_until_one(&Vec::from_iter(&nodes[..4]));
    assert_eq!(locked_out(&nodes[0]), json!([]));
}

#[test]
fn three_edits_of_the_file_rotate_the_secret_while_nodes_lag_behind() {
    let fleet = Fleet::new();
    let (nodes, files) = cluster::<2>(&fleet, "5m");
    let (old, new) = (read(&files[0]), convoke(&fleet, "secret generate"));
    for content in [format!("{old}{new}"), format!("{new}{old}"), new] {
        for (node, file) in nodes.iter().zip(&files) {
            let before = credentials(node);
            replace(file, &content);
            wait_for_credentials(node, |found| found["secrets"] != before["secrets"]);
            // A diagnosis tests the new secrets both in a handshake and in a reset probe.
            for [from, to] in [[0, 1], [1, 0]] {
                eventually("the diagnosis passes", || {
                    let run = nodes[from].convoke(&["diagnose", &nodes[to].name]);
                    (run.code == Some(0)).ok_or(run.stdout)
                });
            }
        }
    }
    let fingerprint = run(&mut fleet.command(&["secret", "fingerprint", "secret0"])).stdout;
    for (node, peer) in nodes.iter().zip(nodes.iter().rev()) {
        assert_eq!(credentials(node)["secrets"], json!([fingerprint.trim()]));
        assert!(node.events_of("member_failed", &peer.name).is_empty());
    }
}

/// The other cluster has a second host, whose node has a copy of the shared file.
#[test]
fn a_rotation_spares_another_cluster_that_shares_the_secret_file() {
    let fleet = Fleet::new();
    let path = |file: &str| fleet.folder().join(file);
    let old = convoke(&fleet, "secret generate");
    for file in ["shared", "own", "far", "copy"] {
        replace(&path(file), &old);
    }
    let start = |n, cluster, file| {
        let launch = fleet.launch(n).args(&["--cluster-name", cluster]);
        launch.env(SECRET_FILE, file).start()
    };
    let staging = [(1, "shared"), (2, "shared"), (3, "own")];
    let staging = staging.map(|(n, file)| start(n, "staging", file));
    Node::form_cluster(&staging);
    Node::wait_until_voters(&staging);
    let mut near = start(4, "shop", "shared");
    let expect_refusal = |near: &Node| {
        // The last leader's file is not shared, so the refusal comes from another member.
        for leader in [&staging[0], &staging[2]] {
            let refused = leader.convoke(&["secret", "rotate", "--force"]);
            (refused.expect_code(1)).expect_complaint(&[&near.name, "security.secret_file"]);
            assert_eq!(read(path("shared")), old);
        }
    };
    let far = start(5, "shop", "far");
    far.join(&near.name);
    Node::wait_until_one(&[&near, &far]);
    expect_refusal(&near);
    near.terminate();
    expect_refusal(&near);

    near.restart_as(|launch| launch.env(SECRET_FILE, "copy"));
    // A node without peers loses nothing.
    let _lone = start(6, "trial", "shared");
    staging[0].convoke(&["secret", "rotate"]).expect_code(0);
    assert_ne!(read(path("shared")), old);
    assert_eq!(read(path("copy")), old);
    Node::wait_until_one(&[&near, &far]);
}

#[test]
fn a_rotation_spares_another_cluster_of_the_same_name() {
    let fleet = Fleet::new();
    let (mut nodes, files) = cluster::<2>(&fleet, "5m");
    let old = read(&files[0]);
    nodes[0].terminate();
    let other = fleet.launch(3).env(SECRET_FILE, "secret0").start();
    other.convoke(&["health", "--wait", "1m"]).expect_code(0);
    let refused = other.convoke(&["secret", "rotate"]);
    (refused.expect_code(1)).expect_complaint(&["another cluster", &nodes[0].name]);
    assert_eq!(read(&files[0]), old);
}

#[test]
fn a_node_whose_file_goes_back_to_the_retired_secret_stays_and_says_so() {
    let fleet = Fleet::new();
    let (nodes, files) = cluster::<2>(&fleet, "5m");
    let old = read(&files[0]);
    nodes[0].convoke(&["secret", "rotate"]).expect_code(0);
    let restore = |n: usize| {
        replace(&files[n], &old);
        nodes[n].wait_for_status_line(&["gone back to a retired secret"])
    };
    let expect_repaired = || {
        for node in &nodes {
            wait_for_credentials(node, |found| found["reload_error"].is_null());
            assert!(!node.log().contains("was refused"), "{}", node.log());
        }
        Node::wait_until_one(&nodes.each_ref());
    };
    restore(1);
    (nodes[1].convoke(&["health", "--safe-to-stop"])).expect_complaint(&["may not rejoin"]);
    assert_eq!(credentials(&nodes[0])["reload_error"], Value::Null);
    replace(&files[1], read(&files[0]));
    expect_repaired();

    // No file has the current secret any more.
    restore(0);
    let line = restore(1);
    let remedy = line.split('`').nth(1).expect(&line);
    let words: Vec<_> = remedy.split(' ').skip(1).collect();
    nodes[1].convoke(&words).expect_code(0);
    expect_repaired();
    let new = read(&files[0]);
    assert!(new == read(&files[1]) && !new.contains(old.trim()));
}
