//! Upgrades a running node from the previous release, and rolls it back. Also moves the state that
//! a unit with a dynamic user has left in `/var/lib/private`.
//!
//! `dpkg` needs more of a system than these machines have, so the tests replace the files and run the
//! package's script.

use std::fs;
use std::process::Command;

use convoke_tests::{eventually, run};

use super::POSTINST;
use super::machine::Machine;
use super::mistakes::{ALLOW_RESTARTS, COPY, START, expect_complaint, site};
use super::page::Page;
use super::site::{Program, Site};
use crate::manual::repository;
use crate::upgrades::rolling::released_binary;

/// Keeps this release's files in `new`, and makes the host one that has never had them.
const FORGET_RELEASE: &str = "mkdir new
cp -a /usr/local/bin/convoke /usr/local/lib/systemd/system/convoke.service new/
mv /usr/local/lib/sysusers.d/convoke.conf new/
sed -i /^convoke:/d /etc/{passwd,group,shadow,gshadow}";
const UNPACK_OLD: &str = "install -m 644 old/sysusers.conf /usr/local/lib/sysusers.d/convoke.conf
ln -sf /var/lib/shared/released /usr/local/bin/convoke
install -m 644 old/convoke.service /usr/local/lib/systemd/system/";
const UNPACK_NEW: &str = "cp -a --remove-destination new/convoke /usr/local/bin/
cp -a new/convoke.service /usr/local/lib/systemd/system/
cp -a new/convoke.conf /usr/local/lib/sysusers.d/";
const UPGRADE: &str = "sh new/postinst configure 0.3.0";
/// Stores the state as systemd 257 does for a dynamic user, on a host without the static one.
const MAKE_STATE_PRIVATE: &str = "systemctl stop convoke
mkdir -p -m 700 /var/lib/private
mv -T /var/lib/convoke /var/lib/private/convoke
chown -R 65534:65534 /var/lib/private/convoke
ln -s private/convoke /var/lib/convoke
sed -i /^convoke:/d /etc/{passwd,group,shadow,gshadow}";
const ADD_ERROR: &str = "echo 'bogus = 1' >>/etc/convoke/convoke.toml";
const REMOVE_ERROR: &str = "sed -i /bogus/d /etc/convoke/convoke.toml";

/// A setting that the running agent does not have. It stands for one that only a new release refuses.
const REFUSED_VARIABLE: &str = "CONVOKE_DETECTOR_PROFILE=bogus";

/// A host that runs the previous release, and has a key.
fn released_site() -> Site {
    let site = site();
    let (host, binary) = (site.host(1), released_binary());
    fs::copy(binary, site.shared("released")).expect("a writable folder");
    host.expect(FORGET_RELEASE);
    host.write("root/new/postinst", POSTINST);
    let commit = run(Command::new(repository().join("tests/released-binary")).arg("--commit"));
    for (file, folder) in [
        ("convoke.service", ""),
        ("sysusers.conf", ""),
        ("postinst", "debian/"),
    ] {
        let object = format!("{}:cli/deploy/{folder}{file}", commit.stdout.trim());
        let mut show = Command::new("git");
        let shown = run(show.args(["show", &object]).current_dir(repository()));
        host.write(&format!("root/old/{file}"), &shown.expect_code(0).stdout);
    }
    host.expect(&format!(
        "{ALLOW_RESTARTS}\n{UNPACK_OLD}\nsh old/postinst configure\n{COPY}\n{START}
         convoke kv put first 1"
    ));
    site
}

/// The agent is this program, has its secret and its first key, and can store another key.
#[track_caller]
fn expect_intact(host: &Machine, program: &str) {
    host.expect(&format!(
        "convoke health --wait 1m
         test /proc/$(systemctl show --value -p MainPID convoke)/exe -ef /var/lib/shared/{program}
         cmp secret /var/lib/convoke/secret
         convoke credentials | grep $(convoke secret fingerprint secret)
         test $(convoke kv get first) = 1
         convoke kv put by/{program} 1"
    ));
}

#[track_caller]
fn expect_upgraded(host: &Machine) {
    expect_intact(host, "convoke");
    host.expect(
        "test ! -L /var/lib/convoke -a ! -e /var/lib/private/convoke
         test $(stat -c %u /var/lib/convoke/secret) = $(grep ^convoke: /etc/passwd | cut -d: -f3)
         systemctl reload convoke",
    );
}

fn invocation(host: &Machine) -> String {
    host.expect("systemctl show -p InvocationID convoke")
}

#[test]
fn a_package_upgrade_and_its_rollback_keep_the_secret_and_the_keys() {
    let site = released_site();
    let host = site.host(1);
    let first = invocation(host);

    // Another package may have made systemd load the new unit.
    host.expect(&format!("{UNPACK_NEW}\n{ADD_ERROR}"));
    for before in ["true", "systemctl daemon-reload"] {
        let script = format!("{before}; {UPGRADE}");
        expect_complaint(host, &script, 0, &["bogus", "previous version"]);
        assert_eq!(invocation(host), first);
        expect_intact(host, "released");
    }
    host.expect(&format!("{REMOVE_ERROR}\n{UPGRADE}"));
    expect_upgraded(host);

    host.expect(&format!("{UNPACK_OLD}\nsh old/postinst configure 0.4.0"));
    expect_intact(host, "released");
    host.expect("convoke kv get by/convoke");

    let upgrade = host.shell(&format!("{UNPACK_NEW}\n{UPGRADE}"));
    assert!(
        !upgrade.expect_code(0).stderr.contains("warning"),
        "{upgrade:?}"
    );
    expect_upgraded(host);
}

#[test]
#[ignore = "long: only a host that skips a release has such state"]
fn a_package_upgrade_moves_the_state_of_a_stopped_agent() {
    let site = released_site();
    let host = site.host(1);
    let private = "/var/lib/private/convoke";
    host.expect(&format!("{MAKE_STATE_PRIVATE}\n{UNPACK_NEW}"));
    let on_volume = format!("mount --bind {private} {private}; {UPGRADE}; umount {private}");
    expect_complaint(host, &on_volume, 0, &["mount the volume"]);
    let unit = "/etc/systemd/system/convoke.service";
    host.expect(&format!(
        "printf '[Service]\\nExecStart=sleep infinity\\n' >{unit}
         systemctl daemon-reload; systemctl start convoke"
    ));
    expect_complaint(host, UPGRADE, 0, &["Stop it, and run"]);
    host.expect(&format!(
        "systemctl is-active convoke; test -L /var/lib/convoke; systemctl stop convoke; rm {unit}"
    ));
    host.expect(&format!("{UPGRADE}; test ! -e {private}"));
    host.shell("systemctl is-active convoke").expect_code(3);
    host.expect(START);
    expect_upgraded(host);
}

#[test]
#[ignore = "long: the package's upgrade covers the unit"]
fn the_archives_upgrade_keeps_the_secret_and_the_keys() {
    let site = released_site();
    let host = site.host(1);
    let procedure = site.procedures.blocks("Upgrade the package").remove(0);
    host.expect("convoke tags set web_port=8080");
    // The only node is never safe to stop.
    let steps = procedure.script.lines();
    let steps: Vec<_> = steps.filter(|it| !it.contains("--safe-to-stop")).collect();
    host.expect(&steps.join("\n"));
    expect_upgraded(host);

    host.expect(&format!(
        "{UNPACK_OLD}\nsystemctl daemon-reload; systemctl restart convoke"
    ));
    expect_intact(host, "released");
}

/// The file alone is valid, so only a check in the agent's environment finds the error.
#[test]
fn an_upgrade_stops_no_agent_whose_environment_is_refused() {
    let mut site = Site::new(Program::Linked);
    for section in ["Install", "Secret", "Seeds"] {
        site.follow(section);
    }
    let page = Page::open("upgrades.md");
    let section = "Rolling upgrade";
    let [service, manual] = [1, 3].map(|n| site.host(n));
    for n in [1, 2] {
        site.host(n).expect("systemctl start convoke");
    }
    // The agent must not hold the shell's output open.
    let shell = "exec >>/var/lib/manual.log 2>&1
        export CONVOKE_SECURITY_SECRET_FILE=/var/lib/convoke/secret";
    manual.expect(&format!(
        "{shell}\nconvoke start &\nconvoke health --wait 1m"
    ));

    let [typed] = page.code(section, "console").try_into().expect("one block");
    // A reader's shell goes on after a command has failed.
    let typed = format!("set +e\n{}", typed.replace("$ ", ""));
    let pid = || manual.expect("pgrep -f '^convoke start'");
    let first = pid();
    let refused = manual.shell(&format!("{shell} {REFUSED_VARIABLE}\n{typed}"));
    refused.expect_code(78);
    assert_eq!(pid(), first);
    manual.expect(&format!("{shell}\n{typed}"));
    assert_ne!(pid(), first);

    let drop_in = format!("[Service]\nEnvironment={REFUSED_VARIABLE}\n");
    service.write(
        "etc/systemd/system/convoke.service.d/refused.conf",
        &drop_in,
    );
    service.expect("systemctl daemon-reload; convoke health --safe-to-stop --wait 1m");
    let first = invocation(service);
    let blocks = [
        page.blocks(section),
        site.procedures.blocks("Upgrade the package"),
    ];
    for block in blocks.concat() {
        expect_complaint(service, &block.script, 1, &["convoke.service"]);
        assert_eq!(invocation(service), first, "{block:?}");
        service.expect("convoke health --wait 1m");
    }
}

/// systemd deletes its link, and then fails to rename a directory that is on another file system.
#[test]
#[ignore = "long: it needs a separate file system for /var/lib/private"]
fn the_service_does_not_start_without_state_that_systemd_cannot_move() {
    let site = released_site();
    let host = site.host(1);
    host.expect(&format!(
        "{MAKE_STATE_PRIVATE}
         mv /var/lib/private/convoke /var/lib/moved
         mount -t tmpfs -o mode=700 none /var/lib/private; mv /var/lib/moved /var/lib/private/convoke
         {UNPACK_NEW}\nsystemd-sysusers convoke.conf; systemctl daemon-reload"
    ));
    host.shell("systemctl start convoke").expect_code(1);
    let remedy = eventually("the journal has the remedy", || {
        let errors = host.expect("journalctl -o cat -p err");
        let mut quoted = errors.split('`').map(str::to_owned);
        let remedy = quoted.find(|it| it.starts_with("systemctl stop"));
        remedy.ok_or(errors)
    });
    host.expect(&remedy);
    expect_upgraded(host);
}
