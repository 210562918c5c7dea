//! `config check` reports the same errors and warnings as a starting node, in the same words.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use convoke_tests::{Fleet, Launch, Run, eventually, run};

use crate::services::elections::{Process, wrapped};
use crate::services::held_tags::users::{NOBODY, as_nobody};

fn check(fleet: &Fleet, name: &str, settings: &str) -> (Run, Launch) {
    let text = format!("node.name = {name:?}\n{settings}");
    super::write(fleet, "checked.toml", text);
    let launch = fleet
        .launch_named(name)
        .env("CONVOKE_CONFIG", "checked.toml");
    (
        run(&mut fleet.command(&["config", "check", "checked.toml"])),
        launch,
    )
}

#[test]
fn what_a_start_refuses_fails_the_check() {
    let fleet = Fleet::new();
    let (name, ip) = (fleet.name(1), fleet.address(1));
    for (directory, mode) in [("foreign", 0o700), ("shared", 0o755)] {
        let path = fleet.folder().join(directory);
        fs::create_dir(&path).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    for (file, text) in [
        ("short", "abc"),
        ("shared/notes", ""),
        ("token", "0123456789abcdef"),
        ("foreign/state.json", "[]"),
    ] {
        fs::write(fleet.folder().join(file), text).unwrap();
    }
    let taken = fleet.folder().join("taken").display().to_string();
    let owner = fleet.launch(2).env("CONVOKE_NODE_DATA_DIR", taken);
    owner.clone().start().terminate();
    for (settings, cause) in [
        (
            format!("cluster.name = {:?}", "shop-".repeat(60)),
            "2:16: cluster.name: the cluster name is too long",
        ),
        (
            format!("node.listen = '{ip}'\nnode.advertise = '0.0.0.0'"),
            "cannot reach 0.0.0.0",
        ),
        (
            format!("node.listen = '{ip}'\nnode.advertise = '::1'"),
            "::1",
        ),
        (
            format!("node.listen = '{ip}:7000'\nnode.rpc_listen = '{ip}:7000'"),
            "the RPC port",
        ),
        (
            format!("http.listen = '{ip}:8600'\ndns.listen = '{ip}:8600'"),
            ":8600",
        ),
        ("node.data_dir = 'taken'".into(), owner.name()),
        ("node.data_dir = 'foreign'".into(), "is corrupt"),
        ("node.data_dir = 'shared'".into(), "unrelated files"),
        (
            format!("[http]\nlisten = '{ip}'\ntoken_file = 'short'"),
            "printable ASCII",
        ),
        (
            format!("[http]\nlisten = '{ip}'\ntoken_file = 'token'\nread_token_file = 'token'"),
            "the same token",
        ),
    ] {
        let (checked, launch) = check(&fleet, &name, &settings);
        checked.expect_code(78).expect_complaint(&[cause]);
        launch
            .run_to_end()
            .expect_code(78)
            .expect_complaint(&[cause]);
    }
    let longest = format!(
        "cluster.name = {:?}\nnode.data_dir = 'new'",
        "shop-".repeat(51)
    );
    assert_eq!(check(&fleet, &name, &longest).0.expect_code(0).stderr, "");
    assert!(!fleet.folder().join("new").exists());
}

#[test]
fn what_a_start_warns_of_is_reported() {
    let fleet = Fleet::new();
    let (name, ip) = (fleet.name(1), fleet.address(1));
    let ca = fleet.convoke(&["ca", "init", "--dir", "ca"]);
    ca.expect_code(0);
    let both = ["ca/ca.pem", "ca/crl.pem"].map(|it| fs::read(fleet.folder().join(it)).unwrap());
    fs::write(fleet.folder().join("both"), both.concat()).unwrap();
    let etcd = |file| {
        format!(
            "[cluster]\ndiscovery = 'etcd'\netcd.server = ['https://{ip}:2379']\netcd.ssl.cacertfile = '{file}'"
        )
    };
    for (settings, code, cause) in [
        (
            format!("node.listen = '{ip}'\nnode.interface = 'lo'"),
            0,
            "node.interface has no effect",
        ),
        (etcd("both"), 0, "X509 CRL block at line"),
        (etcd("missing"), 0, "cannot read missing"),
        (etcd("ca/crl.pem"), 78, "no `BEGIN CERTIFICATE` block"),
    ] {
        let (checked, launch) = check(&fleet, &name, &settings);
        checked.expect_code(code).expect_complaint(&[cause]);
        launch.start().wait_for_log(&[cause]);
    }
}

#[test]
fn state_that_root_has_rewritten_fails_the_check_until_its_remedy() {
    let fleet = Fleet::new();
    let (launch, home) = (fleet.launch(1), fleet.folder().display());
    let shell = |script: &str| {
        run(Command::new("sh").args(["-ec", script])).expect_code(0);
    };
    // The folder of the fleet may be in one that only root can enter.
    let parent = fleet.folder().parent().unwrap().display();
    let prepare = format!(
        "mount -t tmpfs none /run && mkdir /run/home && mount --bind {home} /run/home && \
         mount -t tmpfs none {parent} && mkdir {home} && mount --bind /run/home {home}"
    );
    let start = || as_nobody(&prepare, &launch.start_command());
    let run_as_service = || {
        let _agent = Process::start(&mut start());
        eventually("the agent stores a key", || {
            let put = run(&mut launch.command(&["kv", "put", "a", "b"]));
            (put.code == Some(0)).ok_or(put.stderr)
        });
        run(&mut launch.command(&["stop"])).expect_code(0);
    };
    let check = || {
        let mut check = launch.command(&["config", "check"]);
        check.env("CONVOKE_NODE_NAME", launch.name());
        let script = format!("{prepare} && exec \"$0\" \"$@\"");
        run(&mut wrapped(
            &["unshare", "--mount", "sh", "-c", &script],
            &check,
        ))
    };
    let mut first = start();
    shell(&format!(
        "mkdir -p {home}/run; chown -R {NOBODY}:{NOBODY} {home}"
    ));
    run_as_service();
    check().expect_code(0);

    launch.clone().start().terminate();
    run(&mut first).expect_code(78);
    let refused = check();
    refused.expect_code(78).expect_complaint(&["state.json"]);
    let quoted = refused.stderr.split('`').skip(1).step_by(2);
    quoted.for_each(shell);
    check().expect_code(0);
    run_as_service();
}
