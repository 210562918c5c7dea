//! Applies the drop-in `cli/deploy/pki.conf` as systemd would, for a user who cannot read the key.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::process::Command;

use convoke_tests::{Fleet, Launch, run};

use super::{check, convoke, expect_clean, in_pki_mode, read};

/// Runs `config check` without the capabilities that let root read every file.
fn check_unprivileged(launch: &Launch) -> convoke_tests::Run {
    let inner = launch.command(&["config", "check"]);
    convoke_tests::require("root");
    let mut command = Command::new("setpriv");
    command.args(["--bounding-set=-all", "--inh-caps=-all"]);
    command.arg(inner.get_program()).args(inner.get_args());
    command.envs(
        inner
            .get_envs()
            .filter_map(|(key, value)| Some((key, value?))),
    );
    command.current_dir(inner.get_current_dir().expect("the fleet's folder"));
    run(command.env("CONVOKE_NODE_NAME", launch.name()))
}

#[test]
fn the_drop_in_gives_the_service_a_key_that_it_cannot_read_in_place() {
    let fleet = Fleet::new();
    let (name, path) = (fleet.name(1), |file: &str| fleet.folder().join(file));
    convoke(&fleet, "ca init --dir ca");
    convoke(&fleet, &format!("ca issue --dir ca {name}"));
    chown(path(&format!("{name}.key")), Some(1), Some(1)).unwrap();
    let mut launch = in_pki_mode(&fleet, 1, "ca");
    check_unprivileged(&launch).expect_complaint(&["Permission denied", "LoadCredential="]);

    let directory = path("credentials");
    fs::create_dir(&directory).unwrap();
    for line in read(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../cli/deploy/pki.conf"
    ))
    .lines()
    {
        if let Some(credential) = line.strip_prefix("LoadCredential=") {
            let (id, source) = credential.split_once(':').unwrap();
            let source = source.replace("/etc/convoke/node", &name);
            fs::copy(path(&source), directory.join(id)).unwrap();
            // The mode that systemd's ACL for the service user produces.
            fs::set_permissions(directory.join(id), fs::Permissions::from_mode(0o440)).unwrap();
        } else if let Some(variable) = line.strip_prefix("Environment=") {
            let (key, value) = variable.split_once('=').unwrap();
            launch = launch.env(key, value);
        }
    }
    // Outside the service, a start would fail. A file by itself may be meant for the service.
    let unset = ["$CREDENTIALS_DIRECTORY is not set"];
    check(&launch).expect_code(78).expect_complaint(&unset);
    let settings = "[security]\nmode = 'pki'\nca = 'ca/ca.pem'
        cert = '${CREDENTIALS_DIRECTORY}/node.pem'\nkey = '${CREDENTIALS_DIRECTORY}/node.key'";
    fs::write(path("service.toml"), settings).unwrap();
    let checked = fleet.convoke(&["config", "check", "service.toml"]);
    checked.expect_code(0).expect_complaint(&unset);
    let launch = launch.env("CREDENTIALS_DIRECTORY", directory.display().to_string());
    assert_eq!(check_unprivileged(&launch).expect_code(0).stderr, "");
    let node = launch.clone().start();
    node.wait_for_log(&["certificate", "credentials/node.pem"]);
    expect_clean(&launch);
}
