//! Runs the image with the users and volumes that container runtimes assign. Building the image is
//! slow, so one test has all cases.

use std::fs;
use std::path::Path;
use std::process::Command;

use convoke_tests::server::Process;
use convoke_tests::{Host, eventually, run};

use super::container::{Container, Image, apply_fs_group};

const DATA: &str = "/var/lib/convoke";
const GROUP: u64 = 20_001;

#[test]
fn the_image_runs_as_any_user_with_only_its_volume_writable() {
    let (image, folder) = (Image::build(), tempfile::tempdir().unwrap());
    has_the_settings_of_the_containerfile(&image);
    let volume = |name: &str| {
        // Like Docker, fill a new volume with a copy of the image's directory, with its owner and mode.
        let volume = folder.path().join(name);
        let mut copy = Command::new("cp");
        run(copy
            .arg("-a")
            .arg(image.root().join(&DATA[1..]))
            .arg(&volume))
        .expect_code(0);
        volume
    };
    let host = Host::new();
    with_its_own_user(image.container(&host), &volume("own"));
    through_remounts(image.container(&host), &volume("shared"));

    let mut without_account = image.container(&host);
    without_account.user = "1000650000:0".into();
    without_account.mount(&volume("arbitrary"), DATA, false);
    // With this name, the control socket's path would be too long in the data directory.
    let name = format!("convoke@{}localhost", "long.".repeat(20));
    without_account.env.insert("CONVOKE_NODE_NAME".into(), name);
    without_account
        .env
        .insert("CONVOKE_NODE_LISTEN".into(), "127.0.0.1".into());
    serve(&without_account, folder.path(), &["kv put kept 1"]);

    // The data directory is the top of a volume that root owns, mounted at a non-default path.
    let (mut elsewhere, root_owned) = (image.container(&host), folder.path().join("elsewhere"));
    fs::create_dir_all(root_owned.join("lost+found")).unwrap();
    apply_fs_group(&root_owned, GROUP, false);
    elsewhere.user = format!("20001:{GROUP}");
    elsewhere.mount(&root_owned, "/data", false);
    elsewhere
        .env
        .insert("CONVOKE_NODE_DATA_DIR".into(), "/data".into());
    let secret = folder.path().join("own");
    run(Command::new("chmod").args(["-R", "a+rX,go-w"]).arg(&secret)).expect_code(0);
    elsewhere.mount(&secret, DATA, true);
    serve(&elsewhere, folder.path(), &["kv put kept 1"]);

    on_two_networks(&image, &volume("networks"));
}

/// Docker gives the host name one line in `/etc/hosts` for each network, in any order.
fn on_two_networks(image: &Image, volume: &Path) {
    let host = Host::new();
    host.ip("link add eth0 up type bridge\naddress add 10.9.0.1/24 dev eth0\n");
    // Only the second line has an address that the node can bind.
    let hosts = "10.8.0.1 web1\n10.9.0.1 web1\n";
    fs::write(image.root().join("etc/hosts"), hosts).expect("the folder is writable");
    let mut container = image.container(&host);
    container.mount(volume, DATA, false);
    container
        .env
        .insert("CONVOKE_NODE_NAME".into(), "convoke@web1".into());
    serve(&container, volume.parent().expect("it has one"), &[]);
}

fn has_the_settings_of_the_containerfile(image: &Image) {
    let (container, file) = (image.container(&Host::new()), super::text("Containerfile"));
    let step = |name: &str| {
        file.lines()
            .find_map(|line| line.strip_prefix(name))
            .expect(name)
    };
    assert_eq!(container.user, step("USER "));
    let notices = fs::read_to_string(image.root().join("usr/share/doc/convoke/NOTICES"));
    assert!(notices.expect("it exists").contains("Tokio Contributors"));
    assert!(file.contains("/NOTICES /usr/share/doc/convoke/") && file.contains("ca-certificates"));
    for (name, value) in step("ENV ").split(' ').filter_map(|it| it.split_once('=')) {
        assert_eq!(container.env[name], value);
    }
    let annotation = |name| {
        image.config["annotations"][format!("org.opencontainers.image.{name}")]
            .as_str()
            .expect(name)
    };
    assert_eq!(annotation("stopSignal"), step("STOPSIGNAL "));
    let mut ports = Vec::from_iter(step("EXPOSE ").split(' '));
    ports.sort_unstable();
    assert_eq!(annotation("exposedPorts"), ports.join(","));
}

fn with_its_own_user(mut container: Container, volume: &Path) {
    let refused = run(&mut container.main());
    refused
        .expect_code(78)
        .expect_complaint(&["read-only file system"]);
    container.mount(volume, DATA, false);
    container
        .exec(&format!("secret generate --out {DATA}/token"))
        .expect_code(0);
    for (name, value) in [
        ("CONVOKE_HTTP_READ_TOKEN_FILE", format!("{DATA}/token")),
        ("CONVOKE_HANDLERS_RUN", "serf:query:hi=echo hello".into()),
    ] {
        container.env.insert(name.into(), value);
    }
    let commands = [
        "config check",
        "cluster status",
        "diagnose --all",
        "tags set a=b",
        "query hi --timeout 30s",
        "secret rotate",
    ];
    serve(&container, volume.parent().expect("it has one"), &commands);
    container.exec("demo --nodes 4").expect_code(0);
}

fn through_remounts(mut container: Container, volume: &Path) {
    let logs = volume.parent().expect("it has one");
    container.mount(volume, DATA, false);
    let mut become_user = |id: u32| {
        container.user = format!("{id}:{GROUP}");
        container.clone()
    };
    apply_fs_group(volume, GROUP, false);
    serve(
        &become_user(20_001),
        logs,
        &["kv put kept 1", "tags set a=b"],
    );
    run(&mut become_user(20_002).main())
        .expect_code(78)
        .expect_complaint(&[
            "belongs to 20001:20001 with mode 0600",
            "runs as 20002:20001",
        ]);
    for id in [20_001, 20_002, 20_001] {
        apply_fs_group(volume, GROUP, false);
        let commands = [
            "kv get kept",
            "kv put more 1",
            "tags set a=c",
            "config check",
            "secret rotate",
        ];
        serve(&become_user(id), logs, &commands);
    }
}

/// Starts the container, runs commands in it, which must succeed, and stops it.
#[track_caller]
fn serve(container: &Container, logs: &Path, commands: &[&str]) {
    let log = logs.join("log");
    let mut agent = Process::start(&mut container.main(), &log);
    eventually("the agent is ready", || {
        assert!(agent.is_running(), "{:?}", fs::read_to_string(&log));
        let health = container.exec("health");
        (health.code == Some(0)).ok_or(health.stderr)
    });
    for command in commands {
        container.exec(command).expect_code(0);
    }
    assert_eq!(agent.terminate(), Some(0));
}
