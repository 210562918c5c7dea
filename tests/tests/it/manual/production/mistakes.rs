//! One step beside the manual's path, root does not strand a host.

use convoke_tests::{eventually, require};
use serde_json::Value;

use super::POSTINST;
use super::machine::Machine;
use super::site::{Program, Site};

const CONFIGURE: &str = r#"cat >/etc/convoke/convoke.toml <<END
node.name = "convoke@{hostname}"
http.read_token_file = "/var/lib/convoke/convoke-read.token"
END
chmod 644 /etc/convoke/convoke.toml
echo "$ADDRESS web web.example.test" >/etc/hosts
chmod 644 /etc/hosts
hostname web"#;
const GENERATE: &str = "convoke secret generate --out secret
convoke secret generate --token --out convoke-read.token";
pub(super) const COPY: &str = "cp secret convoke-read.token /var/lib/convoke/";
pub(super) const START: &str = "systemctl start convoke && convoke health --wait 1m";
/// A container image forbids packages to restart services.
pub(super) const ALLOW_RESTARTS: &str =
    "test ! -e /usr/sbin/policy-rc.d || mount --bind /bin/true /usr/sbin/policy-rc.d";

/// A host with the release, a configuration and, in root's home directory, the credentials.
pub(super) fn site() -> Site {
    let mut site = Site::of(Program::Linked, &[]);
    site.install(1);
    site.host(1).start_journal();
    site.host(1).expect(CONFIGURE);
    site.host(1).expect(GENERATE);
    site
}

#[track_caller]
pub(super) fn expect_complaint(host: &Machine, script: &str, code: i32, words: &[&str]) {
    host.shell(script).expect_code(code).expect_complaint(words);
}

#[test]
fn the_service_survives_late_credentials_and_roots_own_start() {
    let site = site();
    let host = site.host(1);
    let members = host.shell("convoke members");
    members.expect_complaint(&["`systemctl start convoke`"]);
    let other = host.shell("convoke --node n1 members");
    other.expect_complaint(&["`convoke start --node-name n1@127.0.0.1`"]);
    host.shell("systemctl start convoke");
    host.expect(&format!("systemctl stop convoke\n{COPY}\n{START}"));
    host.expect("install -m 600 convoke-read.token /var/lib/convoke/");
    host.expect("convoke config check; systemctl reload convoke");
    host.expect("convoke kv put a b; systemctl stop convoke");

    let words = ["second secret", "security.secret_file="];
    expect_complaint(host, "convoke start", 78, &words);
    host.expect("test ! -e .config/convoke/secret");
    host.expect(
        "convoke start --set security.secret_file=/var/lib/convoke/secret &
         convoke health --wait 1m; convoke kv put c d; convoke stop; wait",
    );
    host.expect("convoke config check; chown 1000 /var/lib/convoke/convoke-read.token");
    host.expect(START);
    assert_eq!(host.expect("convoke kv get a; convoke kv get c"), "bd");

    // Root's other nodes are not the service's.
    host.expect(
        "convoke start --config /dev/null --node-name n1@127.0.0.1 &
         convoke --node n1@127.0.0.1 health --wait 1m; convoke --node n1@127.0.0.1 stop; wait",
    );

    // That has given root a secret of its own.
    let own =
        "systemctl stop convoke; convoke start & convoke health --wait 1m; convoke stop; wait";
    expect_complaint(host, own, 0, &["the service uses /var/lib/convoke/secret"]);
    host.expect(START);
}

#[test]
fn a_token_stays_shared_through_a_reload_a_restart_and_a_package_upgrade() {
    let site = site();
    let host = site.host(1);
    let drop_in = "[Service]\nStateDirectoryMode=0711\n";
    host.write("etc/systemd/system/convoke.service.d/user.conf", drop_in);
    host.write("root/postinst", POSTINST);
    host.expect("systemd-sysusers --inline 'u monitor'; systemctl daemon-reload");
    host.expect(&format!("{ALLOW_RESTARTS}\n{COPY}\n{START}"));
    let token = "/var/lib/convoke/convoke-read.token";
    for (given, kept) in [
        ("convoke:monitor", "convoke:monitor"),
        ("root:monitor", "convoke:monitor"),
        ("monitor:convoke", "monitor:convoke"),
        ("root:root", "convoke:convoke"),
    ] {
        for step in [
            "systemctl reload convoke",
            "systemctl restart convoke",
            "sh postinst configure 0.3.0",
        ] {
            let found = host.expect(&format!(
                "chown {given} {token}; chmod 640 {token}; {step} >&2; stat -c %U:%G {token}"
            ));
            assert_eq!(found.trim(), kept, "{given} after {step}");
        }
    }
    // The agent writes to its data, so it needs more than the right to read them.
    host.expect(&format!("systemctl stop convoke; cd /var/lib/convoke; chown -R monitor ./*@*; chmod -R g+rX ./*@*\n{START}"));
    // The target of a link is not the service's.
    host.expect("ln -s /etc/convoke/convoke.toml /var/lib/convoke/link; systemctl reload convoke");
    assert_eq!(
        host.expect("stat -Lc %U:%G /var/lib/convoke/link"),
        "root:root\n"
    );
}

#[test]
fn a_reload_passes_if_only_a_flag_names_the_node() {
    let site = site();
    let host = site.host(1);
    host.write(
        "etc/convoke/convoke.toml",
        "[cluster]\ndiscovery = \"static\"\nstatic.seeds = [\"10.77.0.9\"]\n",
    );
    host.write("etc/systemd/system/convoke.service.d/name.conf", "[Service]\nExecStart=\nExecStart=/usr/local/bin/convoke start --node-name convoke@10.77.0.1\n");
    host.expect("systemctl daemon-reload && systemctl start convoke && systemctl reload convoke");
}

#[test]
fn a_stopped_host_is_told_of_its_new_name_and_root_can_read_the_keys_of_the_old_one() {
    let site = site();
    let host = site.host(1);
    host.expect(&format!(
        "{COPY}\n{START}\nconvoke kv put a b; echo web >/etc/hostname"
    ));
    let check = "convoke config check /etc/convoke/convoke.toml";
    assert_eq!(host.shell(check).stderr, "");
    let renamed = "convoke@web would start again as convoke@web.example.test";
    host.expect("systemctl stop convoke; echo web.example.test >/etc/hostname");
    expect_complaint(host, check, 0, &["after a reboot", renamed]);
    host.expect("hostname web.example.test");
    expect_complaint(host, check, 0, &[renamed]);

    host.expect("systemctl start convoke");
    let remedy = eventually("the node cannot tell", || {
        let text = host.shell("convoke health").stderr;
        (text.contains("cannot tell").then(|| text.clone())).ok_or(text)
    });
    let mut commands = remedy.split('`').skip(1).step_by(2);
    let [start, export, rename, import] = [(); 4].map(|()| commands.next().expect(&remedy));
    let keys = host.expect(&format!(
        "{start} >&2 &
         convoke --node convoke@web health --wait 1m >&2
         {export}
         convoke --node convoke@web stop >&2; wait
         {rename}
         {import} >&2
         convoke kv get a"
    ));
    assert_eq!(keys, "b");
}

#[test]
fn a_check_that_runs_systemctl_passes() {
    require("dbus");
    let site = site();
    let host = site.host(1);
    host.start_system_unit("dbus");
    let line = "node.checks.bus = {command = 'systemctl is-active dbus', interval = '300ms'}";
    host.expect(&format!(
        "echo \"{line}\" >>/etc/convoke/convoke.toml\n{COPY}\n{START}"
    ));
    host.expect("convoke health --serving --wait 1m");
    assert_eq!(host.shell("convoke config check").stderr, "");
}

#[test]
fn the_journal_selects_the_problems_of_the_agent_and_of_run() {
    let site = site();
    let host = site.host(1);
    let add = |line: &str| format!("echo '{line}' >>/etc/convoke/convoke.toml");
    host.expect(&format!(
        "{}\n{COPY}\n{START}",
        add(r#"log.format = "json""#)
    ));
    host.expect(
        "systemd-run convoke run --misspelled
         systemd-run convoke run --tag role=web -- sh -c 'sleep 1000 &'",
    );
    let line = |priority: &str, words: &str| {
        eventually(words, || {
            let lines = host.expect(&format!("journalctl -o cat -p {priority}..{priority}"));
            let found = lines.lines().find(|it| it.contains(words));
            found.map(str::to_owned).ok_or(lines)
        })
    };
    line("err", "unexpected argument '--misspelled'");
    line("warning", "run a server in the foreground");
    host.expect("systemctl reload convoke");
    line("info", "configuration reloaded");
    host.expect(&add("bogus = 1"));
    host.shell("systemctl reload convoke").expect_code(1);
    let refusal: Value = line("err", "reload failed, keeping").parse().unwrap();
    assert_eq!(refusal["level"], "ERROR");
}

#[test]
fn a_renamed_host_is_reported_before_its_start_and_an_erased_one_has_no_secret() {
    let site = site();
    let host = site.host(1);
    host.expect(&format!("{COPY}\n{START}\nhostname web.example.test"));
    let words = ["convoke@web would start again as convoke@web.example.test"];
    expect_complaint(host, "convoke health --safe-to-stop --wait 1m", 0, &words);
    host.expect("sed -i 's/{hostname}/web/' /etc/convoke/convoke.toml; systemctl reload convoke");
    host.expect("while convoke cluster status | grep host_renamed; do sleep 0.1; done");

    host.expect("convoke kv put a b; systemctl stop convoke; rm -rf /var/lib/convoke");
    // The home directories of all machines are in /var/lib/machines.
    let search =
        "grep -rlFf secret /etc/convoke /var/lib --exclude-dir machines --exclude-dir shared";
    host.shell(search).expect_code(1);
    let install = site.production.blocks("Install").remove(0).script;
    host.expect(&format!("{install}{COPY}\n{START}"));
    assert_eq!(host.expect("convoke kv list --json").trim(), "[]");
}

#[test]
fn the_service_starts_after_the_remedy_for_an_unreadable_file() {
    let site = site();
    let host = site.host(1);
    host.expect(&format!("{COPY}\n{START}\nsystemctl stop convoke"));
    host.expect("chmod 600 /etc/convoke/convoke.toml");
    let refused = host.shell("convoke config check");
    let remedy = refused.expect_code(78).stderr.split('`').nth(1);
    let remedy = remedy.expect("a command");
    host.expect(&format!("{remedy}\nconvoke config check\n{START}"));
}

/// `dpkg` needs more of a system than these machines have, so the test runs the package's script.
#[test]
fn the_service_starts_after_the_remedy_for_a_data_directory_outside_its_sandbox() {
    let site = site();
    let host = site.host(1);
    host.expect(&format!(
        r#"{COPY}
        install -d -o convoke -g convoke -m 700 /var/lib/elsewhere
        echo 'node.data_dir = "/var/lib/elsewhere"' >>/etc/convoke/convoke.toml"#
    ));
    host.shell("systemctl start convoke");
    let setting = eventually("the journal names the sandbox", || {
        let log = host.expect("journalctl -u convoke -o cat");
        let setting = log.split('`').find(|it| it.starts_with("ReadWritePaths="));
        setting.map(str::to_owned).ok_or(log.clone())
    });
    host.expect(&format!(
        "mkdir -p /etc/systemd/system/convoke.service.d
        printf '[Service]\\n{setting}\\n' >/etc/systemd/system/convoke.service.d/override.conf
        systemctl daemon-reload
        {START}"
    ));
}

#[test]
fn a_package_upgrade_restarts_the_agent_only_with_a_valid_configuration() {
    let site = site();
    let host = site.host(1);
    host.write("root/postinst", POSTINST);
    host.expect(ALLOW_RESTARTS);
    host.expect(&format!(
        "rmdir /var/lib/convoke; sh postinst configure\n{COPY}\n{START}"
    ));
    let run = || host.expect("systemctl show -p InvocationID convoke");
    let first = run();
    let upgrade = "sh postinst configure 0.3.0";
    host.expect("echo 'bogus = 1' >>/etc/convoke/convoke.toml");
    expect_complaint(host, upgrade, 0, &["bogus", "previous version"]);
    assert_eq!(run(), first);
    host.expect(&format!("sed -i /bogus/d /etc/convoke/*.toml\n{upgrade}"));
    assert_ne!(run(), first);

    // The service's own file decides.
    let drop_in = "[Service]\nEnvironment=CONVOKE_CONFIG=/etc/convoke/own.toml\n";
    host.write("etc/systemd/system/convoke.service.d/own.conf", drop_in);
    host.expect(
        "cd /etc/convoke; cp -p convoke.toml own.toml; systemctl daemon-reload
         systemctl restart convoke; echo 'bogus = 1' >>own.toml",
    );
    let second = run();
    expect_complaint(host, upgrade, 0, &["own.toml", "previous version"]);
    assert_eq!(run(), second);
    host.expect("cd /etc/convoke; cp own.toml convoke.toml; sed -i /bogus/d own.toml");
    host.expect(&format!("{upgrade}\nconvoke health --wait 1m"));
    assert_ne!(run(), second);
}
