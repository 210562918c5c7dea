//! Operator mistakes at startup. A refused start gives a clear error and exit code 78, or 75 if the
//! cause may be temporary.

use std::path::{Path, PathBuf};

use convoke_tests::{Fleet, Run};

/// Asserts a configuration error: one line with all of these words, and no internal details.
#[track_caller]
fn expect_refusal(run: &Run, words: &[&str]) {
    run.expect_code(78).expect_complaint(words);
    let is_one_line = run.stderr.starts_with("convoke: ") && run.stderr.lines().count() == 1;
    assert!(is_one_line && run.stdout.is_empty(), "{run:#?}");
    for inside in ["Err(", "stack backtrace", "StartError"] {
        assert!(!run.stderr.contains(inside), "{run:#?}");
    }
}

fn write(fleet: &Fleet, name: &str, text: &str) -> PathBuf {
    let path = fleet.folder().join(name);
    std::fs::write(&path, text).expect("the fleet's folder is writable");
    path
}

#[test]
fn a_malformed_configuration_is_refused_with_file_and_line() {
    let cases: [(&str, &str, &[&str]); 6] = [
        ("syntax", "[node]\nname = \"convoke1@127.0.0.1\n", &["2"]),
        (
            "unknown key",
            "[node]\n\nnmae = \"convoke1@127.0.0.1\"\n",
            &[".toml:3:1: node.nmae: unknown key: did you mean node.name?"],
        ),
        (
            "unknown table",
            "[nodes]\nname = \"x@127.0.0.1\"\n",
            &["1", "nodes", "node"],
        ),
        (
            "wrong type",
            "[cluster]\nautoheal = \"maybe\"\n",
            &["2", "autoheal", "true"],
        ),
        (
            "bad duration",
            "[cluster]\nautoclean = \"5 parsecs\"\n",
            &["2", "autoclean", "5s", "never"],
        ),
        (
            "bad choice",
            "[cluster]\ndiscovery = \"telepathy\"\n",
            &["2", "discovery", "static"],
        ),
    ];
    let fleet = Fleet::new();
    for (what, text, words) in cases {
        let file = write(&fleet, &format!("{}.toml", what.replace(' ', "-")), text);
        let file = file.to_str().expect("a plain path");
        let started = fleet.launch(1).args(&["--config", file]).run_to_end();
        expect_refusal(&started, &[&[file], words].concat());
        let checked = fleet.convoke(&["config", "check", file]);
        assert_ne!(checked.code, Some(0), "{what}: {checked:#?}");
        checked.expect_complaint(&[&[file], words].concat());
    }
}

#[test]
fn a_missing_configuration_file_is_refused() {
    let fleet = Fleet::new();
    let started = fleet
        .launch(1)
        .args(&["--config", "/no/such/convoke.toml"])
        .run_to_end();
    expect_refusal(
        &started,
        &["/no/such/convoke.toml: cannot read the configuration file"],
    );
}

#[test]
fn an_unknown_or_invalid_variable_is_refused() {
    let fleet = Fleet::new();
    let unknown = fleet
        .launch(1)
        .env("CONVOKE_CLUSTER_NMAE", "x")
        .run_to_end();
    expect_refusal(
        &unknown,
        &["CONVOKE_CLUSTER_NMAE", "did you mean CONVOKE_CLUSTER_NAME?"],
    );
    let senseless = fleet
        .launch(1)
        .env("CONVOKE_CLUSTER_AUTOHEAL", "perhaps")
        .run_to_end();
    expect_refusal(&senseless, &["CONVOKE_CLUSTER_AUTOHEAL", "true"]);
}

#[test]
fn flags_that_conflict_or_are_out_of_range_are_refused() {
    let fleet = Fleet::new();
    for (flags, reason) in [
        (
            "--discovery manual --seed a@127.0.0.1",
            "flag --discovery: cluster.discovery: manual discovery does not use seeds",
        ),
        ("--discovery static", "set cluster.static.seeds"),
        ("--seed ,", "set cluster.static.seeds"),
        (
            "--set detector.probe_interval=9999999999999h",
            "is out of range",
        ),
        (
            "--set detector.fanout=0",
            "detector.fanout: 0 is out of range",
        ),
        ("--config /dev/zero", "is not a regular file"),
        (
            "--discovery etcd --set cluster.etcd.username=u",
            "cluster.etcd.username and password must be set together",
        ),
    ] {
        let launch = fleet.launch(1).args(&Vec::from_iter(flags.split(' ')));
        expect_refusal(&launch.run_to_end(), &[reason]);
    }
}

#[test]
fn pki_mode_without_its_files_is_refused_in_plain_words() {
    let fleet = Fleet::new();
    expect_refusal(
        &fleet
            .launch(1)
            .env("CONVOKE_SECURITY_MODE", "pki")
            .run_to_end(),
        &["security.ca", "convoke ca"],
    );
}

#[test]
fn a_bad_name_is_refused() {
    let fleet = Fleet::new();
    for name in [
        "no spaces@127.0.0.1",
        "convoke1@",
        "@127.0.0.1",
        "convoke1@10.0.0.256",
        "a@b@c",
    ] {
        let words = ["flag --node-name: node.name: expected a node name", name];
        expect_refusal(&fleet.launch_named(name).run_to_end(), &words);
    }
    let by_variable = fleet
        .command(&["start"])
        .env("CONVOKE_NODE_NAME", "convoke1@-x")
        .output();
    assert_eq!(by_variable.expect("it runs").status.code(), Some(78));
}

#[test]
fn an_offset_over_999_is_refused_unless_the_ports_are_explicit() {
    let fleet = Fleet::new();
    let name = format!("convoke1000@{}", fleet.address(1));
    let refused = fleet.launch_named(&name).run_to_end();
    expect_refusal(&refused, &[&name, "999", "node.listen and node.rpc_listen"]);

    let explicit = fleet
        .launch_named(&name)
        .env("CONVOKE_NODE_LISTEN", format!("{}:4999", fleet.address(1)))
        .env(
            "CONVOKE_NODE_RPC_LISTEN",
            format!("{}:5999", fleet.address(1)),
        )
        .start();
    assert_eq!(
        explicit.view().members[0].address,
        format!("{}:4999", fleet.address(1))
    );
}

#[test]
fn a_taken_port_is_refused() {
    let fleet = Fleet::new();
    let first = fleet.start(1);
    let second = fleet.launch(1).at_home("second").run_to_end();
    expect_refusal(
        &second,
        &[&format!("{}:4371", fleet.address(1)), "is in use"],
    );
    first.expect_alone();

    // A configured RPC port that is in use is an error. If the default RPC port is in use, the node
    // falls back to another port.
    let taken =
        std::net::UdpSocket::bind((fleet.address(2), 5372)).expect("the fleet's own address");
    let configured = fleet.launch(2).env(
        "CONVOKE_NODE_RPC_LISTEN",
        format!("{}:5372", fleet.address(2)),
    );
    expect_refusal(
        &configured.run_to_end(),
        &[&format!("{}:5372", fleet.address(2)), "is in use"],
    );
    let listen = ["--listen", &format!("{}:5372", fleet.address(2))];
    expect_refusal(&fleet.launch(2).args(&listen).run_to_end(), &["is in use"]);
    let gave_way = fleet.start(2);
    gave_way.wait_for_log(&["5372"]);
    gave_way.wait_for_status_line(&["5372"]);
    drop(taken);
}

#[test]
fn a_host_that_is_not_of_this_machine_is_refused() {
    let fleet = Fleet::new();
    // No host has an address in TEST-NET-1. The address or the DNS record could still appear later,
    // so the exit code is 75 (temporary failure).
    for (host, named) in [
        ("192.0.2.1", "192.0.2.1:4371"),
        ("no-such-host.invalid", "no-such-host.invalid"),
    ] {
        fleet
            .launch_named(&format!("convoke1@{host}"))
            .env("CONVOKE_NODE_ADDRESS_TIMEOUT", "0s")
            .run_to_end()
            .expect_code(75)
            .expect_complaint(&[named]);
    }
}

#[test]
fn an_unwritable_data_directory_is_refused() {
    let fleet = Fleet::new();
    let under_a_file = write(&fleet, "file", "").join("data");
    let launch = fleet
        .launch(1)
        .env("CONVOKE_NODE_DATA_DIR", under_a_file.display().to_string());
    expect_refusal(
        &launch.run_to_end(),
        &["node.data_dir", &under_a_file.display().to_string()],
    );
    let read_only = fleet.launch(1).run_to_end_on_disk("ro,size=64k", "true");
    expect_refusal(&read_only, &["/disk/data", "read-only"]);
}

#[test]
fn a_full_disk_is_a_temporary_failure() {
    let fleet = Fleet::new();
    // dd fails when the disk is full, which is the goal.
    let fill = "dd if=/dev/zero of=fill bs=4k 2>/dev/null || true";
    let full = fleet.launch(1).run_to_end_on_disk("size=64k", fill);
    full.expect_code(75)
        .expect_complaint(&["/disk/data", "space"]);
    assert_eq!(full.stderr.lines().count(), 1, "{full:#?}");
    assert!(!full.stderr.contains("node.data_dir"), "{full:#?}");
}

#[test]
fn a_corrupt_state_file_is_set_aside_and_a_newer_one_is_refused() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    assert_eq!(node.terminate().0, Some(0));
    let state = state_file(&node.data_dir());
    let good = std::fs::read(&state).expect("the state file");

    let digit = good
        .iter()
        .position(u8::is_ascii_digit)
        .expect("it holds numbers");
    let mut flipped = good.clone();
    flipped[digit] = if flipped[digit] == b'7' { b'8' } else { b'7' };
    let last_digit = good
        .iter()
        .rposition(u8::is_ascii_digit)
        .expect("it holds numbers");
    let mut late = good.clone();
    late[last_digit] = if late[last_digit] == b'7' { b'8' } else { b'7' };
    let damaged = [&b"not json"[..], &good[..good.len() / 2], b"", b"{}", &late];
    let copies = ["", ".2", ".3", ".4", ".5"].map(|number| format!("state.json.damaged{number}"));
    for (bad, copy) in damaged.iter().zip(&copies) {
        std::fs::write(&state, bad).expect("the state file is ours");
        node.restart();
        node.wait_for_log(&[&state.display().to_string(), &format!("{copy}:")]);
        node.kill();
    }
    for (bad, copy) in damaged.iter().zip(&copies) {
        let kept = std::fs::read(node.data_dir().join(copy)).expect("the copy");
        assert_eq!(kept, *bad, "nothing was overwritten");
    }
    // `flipped` has a different first digit, which is the format version.
    std::fs::write(&state, &flipped).expect("the state file is ours");
    let refused = fleet.launch(1).run_to_end();
    expect_refusal(&refused, &[&state.display().to_string(), "format 7"]);
    assert_eq!(std::fs::read(&state).expect("the state file"), flipped);
    std::fs::write(&state, good).expect("the state file is ours");
    node.restart();
}

fn state_file(data_dir: &Path) -> PathBuf {
    let entries = std::fs::read_dir(data_dir).expect("the data directory");
    let mut paths = entries.map(|entry| entry.expect("an entry").path());
    paths
        .find(|path| path.extension().is_some_and(|end| end == "json"))
        .expect("a state file")
}

#[test]
fn another_name_on_an_existing_data_directory_is_refused() {
    let fleet = Fleet::new();
    let data = fleet.folder().join("data");
    let on_data = |n| {
        fleet
            .launch(n)
            .env("CONVOKE_NODE_DATA_DIR", data.display().to_string())
    };
    let mut first = on_data(1).start();
    assert_eq!(first.terminate().0, Some(0));
    let second = on_data(2).run_to_end();
    expect_refusal(
        &second,
        &[&fleet.name(1), &fleet.name(2), &data.display().to_string()],
    );
}

#[test]
fn a_data_directory_in_use_is_refused() {
    let fleet = Fleet::new();
    let first = fleet.start(1);
    // Use other ports, so that the data directory is the only conflict.
    let second = fleet
        .launch(1)
        .env("CONVOKE_NODE_LISTEN", format!("{}:4999", fleet.address(2)))
        .env(
            "CONVOKE_NODE_RPC_LISTEN",
            format!("{}:5999", fleet.address(2)),
        )
        .run_to_end();
    expect_refusal(
        &second,
        &[&first.data_dir().display().to_string(), "in use"],
    );
    first.expect_alone();
}

/// Names must be unique on a machine, because commands find a node by its name.
#[test]
fn a_second_node_of_a_name_is_refused_whatever_its_stored_state() {
    let fleet = Fleet::new();
    let first = fleet.start(1);
    let second = fleet
        .launch(1)
        .args(&["--listen", &format!("{}:4999", fleet.address(1))])
        .args(&["--data-dir", "elsewhere"])
        .run_to_end();
    expect_refusal(
        &second,
        &[&first.name, "is already running", "another name"],
    );
    first.expect_alone();
}

#[test]
fn a_weak_or_readable_secret_is_refused() {
    use std::os::unix::fs::PermissionsExt;
    let fleet = Fleet::new();
    let generated = fleet.convoke(&["secret", "generate"]);
    let good = generated
        .expect_code(0)
        .stdout
        .split_whitespace()
        .last()
        .expect("a secret")
        .to_owned();
    let cases = [
        ("short", "abcdef", 0o600, "secret"),
        ("zeros", &"0".repeat(64), 0o600, "too weak"),
        ("open", &good, 0o644, "chmod 600"),
    ];
    for (what, text, mode, reason) in cases {
        let file = write(&fleet, what, text);
        let mode = std::fs::Permissions::from_mode(mode);
        std::fs::set_permissions(&file, mode).expect("the file is ours");
        let refused = fleet
            .launch(1)
            .env("CONVOKE_SECURITY_SECRET_FILE", file.display().to_string())
            .run_to_end();
        expect_refusal(&refused, &[&file.display().to_string(), reason]);
    }
}
