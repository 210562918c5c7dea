//! Starts a node on files that earlier releases wrote. The keys, secrets and tokens in them are test data.
//!
//! `0.1.1/stored` has the data directory of one of two voters after `kill -9`, a secret file from
//! the middle of a rotation, and a CA that issued three certificates and revoked one.
//! `0.1.2/stored` has the data directory of a sole voter that had reaped a member and was killed
//! while it led an election.
//! `0.1.3/stored` has that of a node that had founded its cluster, and was killed while it held a tag
//! and led an election above a raised floor.
//! `0.1.4/stored` has that of a node with `cluster.expect = 1` that two members had joined and left. It
//! had led an election, and was stopped in maintenance while a client had a hold.
//! `0.1.5/stored` has that of a node with `cluster.expect = 1` that had led an election, and was stopped
//! while two clients held different tags for one service.
//! `0.1.6/stored` has that of a sole voter that had led an election, and had reaped a killed worker.
//! `0.1.7/stored` has that of a node that had moved alone to a cluster with a worker, and was its last voter.
//! From `0.1.8/stored` on, each has that of a sole voter with a tag and keys of every kind, which had led an
//! election, had reaped a killed worker, and was stopped in maintenance. `0.2.0/stored` adds a `kv.log.notes`.
//! `0.3.0/stored` also has the directories of nodes that had left, been removed and lost their name, and `large`,
//! which that release wrote after it had read an address book of 257 former members.

use std::fs;
use std::process::Command;

use convoke_tests::{Fleet, Host, Launch, Node, eventually, run};
use serde_json::{Value, json};

use super::shape;
use crate::security::{credentials, read};
use crate::services::elections::Process;

const NAME: &str = "a@127.0.0.1";
const PEER: &str = "b@127.0.0.2";

fn files(release: &str) -> String {
    let root = env!("CARGO_MANIFEST_DIR");
    format!("{root}/tests/it/upgrades/compatibility/{release}/stored")
}

/// Prepares a node on a copy of the release's files. It gets a host of its own, because the files
/// hard-code its address and its peer's address.
fn launch(fleet: &Fleet, release: &str) -> Launch {
    launch_in(fleet, release, "data")
}

/// As [`launch`], with this one of the release's data directories.
fn launch_in(fleet: &Fleet, release: &str, directory: &str) -> Launch {
    // Restrict the permissions of the copies, because Git does not keep file modes.
    let script = r#"cp -R "$0"/. . && chmod -R u+w,go= ."#;
    let mut copy = Command::new("sh");
    run(copy
        .args(["-c", script, &files(release)])
        .current_dir(fleet.folder()))
    .expect_code(0);
    let data = fleet.folder().join(directory).display().to_string();
    let launch = fleet.launch_named(NAME).on(&Host::new());
    launch.env("CONVOKE_NODE_DATA_DIR", data)
}

/// Waits until the node lists the `expected` keys. Uses `--stale`, because the node may lack quorum.
fn wait_for_keys(node: &Node, prefix: &str, expected: &Value) {
    eventually("the keys are listed", || {
        let listed = node.convoke(&["kv", "list", prefix, "--json", "--stale"]);
        let keys: Value = listed.stdout.parse().map_err(|_| format!("{listed:?}"))?;
        assert_eq!(
            keys.as_array().map(Vec::len),
            expected.as_array().map(Vec::len),
            "{keys}"
        );
        shape::check(&keys, expected)
    });
}

#[test]
fn the_released_data_directory_and_secret_file_open_whole() {
    let fleet = Fleet::new();
    let args = [
        "--secret-file",
        "secret",
        "--tag",
        "zone=a",
        "--tag",
        "old=1",
    ];
    let node = launch(&fleet, "0.1.1").args(&args).start();

    let view = node.view();
    assert_eq!(view.cluster.id, "1ea727c6e62b2fc1472754b7809b85dd");
    let voting = &view.cluster.voting;
    assert_eq!((voting.epoch, voting.voters), (Some(1), 2));
    assert!(!view.cluster.quorum, "the other voter is absent");
    let tags = json!(view.member(NAME).unwrap().tags);
    assert_eq!(tags, json!({"role": "db", "zone": "a"}));
    let secrets = json!(["b612fc12ce1badd0", "00c3a6c96ce3d4ee"]);
    assert_eq!(credentials(&node)["secrets"], secrets);
    assert_eq!(
        node.http_token(),
        read(files("0.1.1") + "/data/http.token").trim()
    );

    let keys = json!([
        {"key": "binary", "value_base64": "/wA=", "writer": NAME},
        {"key": "changed", "value": "new", "written_at": "2025-01-25T09:17:38.836Z"},
        {"key": "from/peer", "value": "3", "writer": PEER},
        {"key": "load", "value": "0.7", "owner": NAME},
    ]);
    wait_for_keys(&node, "", &keys);
    assert_eq!(node.convoke(&["kv", "get", "changed"]).stdout, "new");
    // Only a synchronized node writes.
    (node.convoke(&["cluster", "force-leave", PEER])).expect_code(0);
    node.convoke(&["kv", "import", "data/kv-backup-1.json"])
        .expect_code(0);
    let imported = json!([
        {"key": "before/binary", "value_base64": "/wA="},
        {"key": "before/text", "value": "1"},
    ]);
    wait_for_keys(&node, "before/", &imported);
    assert_nothing_is_set_aside(&node);
}

fn assert_nothing_is_set_aside(node: &Node) {
    for file in fs::read_dir(node.data_dir()).expect("the directory exists") {
        let name = file.expect("the directory is readable").file_name();
        assert!(!name.to_string_lossy().contains("damaged"), "{name:?}");
    }
}

#[test]
fn the_released_ca_directory_still_issues_and_revokes() {
    let fleet = Fleet::new();
    let launch = launch(&fleet, "0.1.1")
        .env("CONVOKE_SECURITY_MODE", "pki")
        .env("CONVOKE_SECURITY_CA", "ca/ca.pem")
        .env("CONVOKE_SECURITY_CRL", "ca/crl.pem");
    for args in [["revoke", "c@127.0.0.3"], ["issue", NAME]] {
        let args = ["ca", "--dir", "ca", args[0], args[1]];
        fleet.convoke(&args).expect_code(0);
    }
    // The released certificate, then the new one.
    for stem in ["node", NAME] {
        let launch = launch
            .clone()
            .env("CONVOKE_SECURITY_CERT", format!("{stem}.pem"));
        let node = launch
            .env("CONVOKE_SECURITY_KEY", format!("{stem}.key"))
            .start();
        let expected = json!({"mode": "pki", "issuer": "82e288126a80aee2", "revoked": 2});
        assert_eq!(shape::check(&credentials(&node), &expected), Ok(()));
    }
}

#[test]
fn the_released_lease_ledger_and_record_of_reaped_members_open_whole() {
    const TOKEN: u64 = 1_806_989_201_000_001;
    let fleet = Fleet::new();
    let launch = launch(&fleet, "0.1.2");
    let node = launch.args(&["--secret-file", "secret"]).start();
    wait_for_keys(&node, "", &json!([{"key": "k", "value": "v"}]));
    assert_eq!(node.view().cluster.id, "1c3e79c9d8620f8852bea28de1333990");

    let led = node.convoke(&["lead", "job", "--", "printenv", "CONVOKE_FENCING_TOKEN"]);
    let token: u64 = led.expect_code(0).stdout.trim().parse().unwrap();
    assert!(token > TOKEN, "{token}");
    let absent: Value = read(node.data_dir().join("absent.json")).parse().unwrap();
    let reaped = json!({"absent": {"members": [{"name": "c@127.0.0.3", "admission": 1}]}});
    assert_eq!(shape::check(&absent, &reaped), Ok(()));
    assert_nothing_is_set_aside(&node);
}

#[test]
fn the_released_record_of_a_founder_opens_with_its_raised_floor() {
    const TOKEN: u64 = 6_000_000_000_000_001;
    let fleet = Fleet::new();
    let launch = launch(&fleet, "0.1.3").env("CONVOKE_CLUSTER_EXPECT", "1");
    let launch = launch.args(&["--discovery", "static", "--seed", NAME]);
    let node = launch.args(&["--secret-file", "secret"]).start();
    wait_for_keys(&node, "", &json!([{"key": "k", "value": "v"}]));
    let view = node.view();
    assert!(view.cluster.voting.epoch >= Some(4_192_839_582));
    assert_eq!(
        json!(view.member(NAME).unwrap().tags),
        json!({"plain": "1"})
    );

    // The floor also applies to an election that has had no leader.
    for (name, least) in [("job", TOKEN + 1), ("other", TOKEN)] {
        let led = node.convoke(&["lead", name, "--", "printenv", "CONVOKE_FENCING_TOKEN"]);
        let token: u64 = led.expect_code(0).stdout.trim().parse().unwrap();
        assert!(token >= least, "{name}: {token}");
    }
    assert_nothing_is_set_aside(&node);
}

#[test]
fn the_released_records_of_maintenance_holds_and_growth_take_effect() {
    const TOKEN: u64 = 1_807_265_588_000_002;
    let fleet = Fleet::new();
    let launch = launch(&fleet, "0.1.4").env("CONVOKE_CLUSTER_EXPECT", "1");
    let node = launch.args(&["--secret-file", "secret"]).start();
    // The node waits 60 s for the recorded hold.
    eventually("the node awaits the hold", || {
        let body = node.api().send("GET /readyz?holds=true", "")?.body;
        body.contains("[role=web]").ok_or(body)
    });
    wait_for_keys(&node, "", &json!([{"key": "k", "value": "v"}]));
    // The absent members count only because the cluster has outgrown `cluster.expect`.
    let expected = json!({
        "maintenance": {"reason": "new disk", "since": "2026-12-30T10:13:09.326Z"},
        "conditions": [{"id": "no_margin", "details": ["<string>"]}, {"id": "maintenance"}],
    });
    eventually("the status shows the records", || {
        shape::check(&node.api().json("/v1/status")?, &expected)
    });
    let file = "http.service-token";
    let released = read(format!("{}/data/{file}", files("0.1.4")));
    assert_eq!(read(node.data_dir().join(file)), released);

    node.convoke(&["maintenance", "disable"]).expect_code(0);
    let led = node.convoke(&["lead", "job", "--", "printenv", "CONVOKE_FENCING_TOKEN"]);
    let token: u64 = led.expect_code(0).stdout.trim().parse().unwrap();
    assert!(token > TOKEN, "{token}");
    assert_nothing_is_set_aside(&node);
}

/// A rollback needs this.
#[test]
fn the_records_of_maintenance_holds_and_growth_are_written_as_released() {
    let fleet = Fleet::new();
    let mut node = fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "1").start();
    let peer = fleet.start(2);
    peer.join(&node.name);
    let data = node.data_dir();
    let released = |file: &str| read(format!("{}/data/{file}", files("0.1.4")));
    eventually("the growth is recorded", || {
        let text = fs::read_to_string(data.join("state.json.outgrown")).unwrap_or_default();
        (text == released("state.json.outgrown")).ok_or(text)
    });
    let line = "run --tag role=web --ttl 1h -- sleep 600";
    let _holder = Process::start(&mut node.command(&Vec::from_iter(line.split(' '))));
    eventually("the tag is held", || {
        shape::check(&node.api().json("/v1/tags")?, &json!({"role": "web"}))
    });
    node.convoke(&["maintenance", "enable", "--reason", "new disk"])
        .expect_code(0);
    assert_eq!(node.terminate().0, Some(0));

    let written = |file: &str| read(data.join(file)).parse::<Value>().unwrap();
    let holds: Value = released("tags.json.held").parse().unwrap();
    assert_eq!(shape::check(&written("tags.json.held"), &holds), Ok(()));
    let since = json!({"secs_since_epoch": "<integer>", "nanos_since_epoch": "<integer>"});
    let maintenance = json!({"reason": "new disk", "since": since});
    assert_eq!(
        shape::check(&written("maintenance.json"), &maintenance),
        Ok(())
    );
}

#[test]
fn the_released_holds_of_two_instances_are_awaited_and_tokens_rise() {
    const TOKEN: u64 = 1_807_336_455_000_001;
    let fleet = Fleet::new();
    let launch = launch(&fleet, "0.1.5").env("CONVOKE_CLUSTER_EXPECT", "1");
    let node = launch.args(&["--secret-file", "secret"]).start();
    // The node waits 60 s for the recorded holds, and names the first that has not returned.
    let wait_until_awaited = |tag: &str| {
        eventually(&format!("the node awaits {tag}"), || {
            let body = node.api().send("GET /readyz?holds=true", "")?.body;
            body.contains(tag).ok_or(body)
        });
    };
    wait_until_awaited("web=on");
    let line = "run --tag web=on --tag http_port=80 -- sleep 600";
    let _holder = Process::start(&mut node.command(&Vec::from_iter(line.split(' '))));
    wait_until_awaited("admin=on");
    assert_key_is_kept_and_token_exceeds(&node, TOKEN);
}

#[test]
fn the_released_record_of_a_reaped_worker_is_listed_and_tokens_rise() {
    let fleet = Fleet::new();
    let launch = launch(&fleet, "0.1.6").env("CONVOKE_CLUSTER_EXPECT", "1");
    let node = launch.args(&["--secret-file", "secret"]).start();
    let printed = |file| fs::read_to_string(fleet.folder().join(file)).expect(file);
    let released: Value = printed("forgotten.json").parse().unwrap();
    eventually("the worker is listed as by the release", || {
        shape::check(&node.api().json("/v1/members?forgotten=true")?, &released)
    });
    assert_key_is_kept_and_token_exceeds(&node, printed("fencing-token").trim().parse().unwrap());
}

#[test]
fn the_released_secret_fingerprints_and_voters_are_kept_and_tokens_rise() {
    let fleet = Fleet::new();
    let launch = launch(&fleet, "0.1.7").args(&["--secret-file", "secret"]);
    let text = |file| fs::read_to_string(fleet.folder().join(file)).expect(file);
    let added = || {
        let [file, absent] =
            ["data/state.json", "data/absent.json"].map(|it| text(it).parse::<Value>().unwrap());
        let voters = absent["voters"]["members"].as_array().expect("the voters");
        let names: Vec<_> = voters.iter().map(|voter| &voter["name"]).collect();
        json!([file["state"]["secret_fingerprints"], names])
    };
    let released = added();
    let mut node = launch.start();
    assert_key_is_kept_and_token_exceeds(&node, text("fencing-token").trim().parse().unwrap());
    node.terminate();
    assert_eq!(added(), released);
}

#[test]
fn the_data_of_the_releases_since_0_1_8_opens_whole() {
    for release in ["0.1.8", "0.1.9", "0.1.10", "0.1.11", "0.2.0", "0.3.0"] {
        let fleet = Fleet::new();
        let launch = launch(&fleet, release).env("CONVOKE_CLUSTER_EXPECT", "1");
        let node = launch.args(&["--secret-file", "secret"]).start();
        let keys = json!([
            {"key": "binary", "value_base64": "/wA="},
            {"key": "from/peer", "value": "3", "writer": PEER},
            {"key": "k", "value": "v"},
            {"key": "load", "value": "0.7", "owner": NAME},
        ]);
        wait_for_keys(&node, "", &keys);
        let stored = |file: &str| read(format!("{}/{file}", files(release)));
        let state: Value = stored("data/state.json").parse().unwrap();
        assert_eq!(
            node.view().cluster.id,
            state["state"]["cluster_id"],
            "{release}"
        );
        for (path, expected) in [
            ("/v1/tags", json!({"role": "db"})),
            ("/v1/status", json!({"maintenance": {"reason": "new disk"}})),
            ("/v1/members?forgotten=true", json!([{"name": PEER}])),
        ] {
            eventually(&format!("{path} is as in {release}"), || {
                shape::check(&node.api().json(path)?, &expected)
            });
        }
        node.convoke(&["maintenance", "disable"]).expect_code(0);
        assert_token_exceeds(&node, stored("fencing-token").trim().parse().unwrap());
    }
}

#[test]
fn each_released_cause_of_a_withdrawal_is_named_and_kept() {
    for (directory, observation) in [
        ("left", "this node has left its cluster"),
        ("removed", "was removed from its cluster by force-leave"),
        ("name-conflict", "to another process at 127.0.0.9:4370"),
    ] {
        let fleet = Fleet::new();
        let launch = launch_in(&fleet, "0.3.0", directory).args(&["--secret-file", "secret"]);
        let file = fleet.folder().join(directory).join("state.json");
        let state = || read(&file).parse::<Value>().unwrap()["state"].take();
        let released = state();
        let mut node = launch.start();
        eventually("the status names the cause", || {
            let conditions = node.api().json("/v1/status")?["conditions"].to_string();
            conditions.contains(observation).ok_or(conditions)
        });
        node.terminate();
        assert_ne!(state(), released, "the node has rewritten the file");
        assert_eq!(state()["withdrawal"], released["withdrawal"]);
        assert_nothing_is_set_aside(&node);
    }
}

#[test]
fn the_released_address_book_of_a_large_cluster_opens_whole() {
    let fleet = Fleet::new();
    let launch = launch_in(&fleet, "0.3.0", "large").env("CONVOKE_CLUSTER_EXPECT", "1");
    let state = |file: &str| {
        let text = read(fleet.folder().join("large").join(file));
        text.parse::<Value>().unwrap()["state"].take()
    };
    let book = || state("state.json.members")["address_book"].take();
    let released = state("state.json");
    let released_book = book();
    assert_eq!(released_book.as_array().map(Vec::len), Some(257));
    let mut node = launch.args(&["--secret-file", "secret"]).start();
    eventually("the node is ready", || node.ready());
    node.terminate();
    // A node that had read only the sample would have stored that, and deleted the other file.
    assert_ne!(state("state.json"), released);
    assert_eq!(state("state.json")["is_sample"], true);
    assert_eq!(book(), released_book);
    assert_nothing_is_set_aside(&node);
}

fn assert_key_is_kept_and_token_exceeds(node: &Node, released: u64) {
    wait_for_keys(node, "", &json!([{"key": "k", "value": "v"}]));
    assert_token_exceeds(node, released);
}

fn assert_token_exceeds(node: &Node, released: u64) {
    let led = node.convoke(&["lead", "job", "--", "printenv", "CONVOKE_FENCING_TOKEN"]);
    let token: u64 = led.expect_code(0).stdout.trim().parse().expect("a token");
    assert!(token > released, "{token}");
    assert_nothing_is_set_aside(node);
}
