//! A service or an agent that runs as a user of its own.

use std::fs;
use std::os::unix::fs::{DirBuilderExt as _, chown};
use std::process::Command;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, eventually, require, run};
use rustix::process::Signal;

use super::{SERVICE, signal, wait_for_tags};
use crate::services::elections::{Process, wrapped};

pub(crate) const NOBODY: u32 = 65534;

/// The manual's unit for `convoke run`.
pub(crate) fn unit_of_run() -> &'static str {
    let manual = include_str!("../../../../../cli/docs/production.md");
    let (_, section) = (manual.split_once("## Services under systemd\n")).expect("its heading");
    let (_, rest) = section.split_once("```ini\n").expect("it has a unit");
    rest.split_once("```").expect("the block ends").0
}

/// Runs `command` as the user `nobody`, in a mount namespace that the shell line `prepare` sets up. The
/// program is started through a descriptor, because that user may not be able to reach its file.
pub(crate) fn as_nobody(prepare: &str, command: &Command) -> Command {
    require("root");
    require("namespaces");
    let script = format!(
        "{prepare} && exec 3<\"$0\" && cd / && \
         exec setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups /proc/self/fd/3 \"$@\""
    );
    wrapped(&["unshare", "--mount", "sh", "-c", &script], command)
}

#[test]
fn the_manuals_unit_starts_without_the_agent_and_has_no_operator_rights() {
    let fleet = Fleet::new();
    let address = format!("{}:18083", fleet.address(1));
    let launch = fleet.launch(1).args(&["--http-listen", &address]);
    let setting = |key| {
        let unit = unit_of_run().replace("\\\n", " ");
        let mut lines = unit.lines();
        lines
            .find_map(|it| it.strip_prefix(key))
            .expect(key)
            .to_owned()
    };
    assert_ne!(setting("User="), "root");
    // This is what systemd does for `LoadCredential=`.
    let credential = setting("LoadCredential=");
    let (id, source) = credential.split_once(':').unwrap();
    let source = launch.data_dir().join(source.rsplit('/').next().unwrap());
    // The manual's steps for a host on which the agent has never run.
    let mut directories = fs::DirBuilder::new();
    let private = directories.recursive(true).mode(0o700);
    private.create(launch.data_dir()).unwrap();
    let out = source.to_str().unwrap();
    (fleet.convoke(&["secret", "generate", "--token", "--out", out])).expect_code(0);
    let load =
        format!("mount -t tmpfs none /run && install -o {NOBODY} -m 400 {source:?} /run/{id}");
    let line = setting("ExecStart=").replace("${CREDENTIALS_DIRECTORY}", "/run");
    let line = line.replace("127.0.0.1:18083", &address);
    // The agent's own port stands in for the service's.
    let line = line.replace("127.0.0.1:8080/health", &format!("{address}/livez"));
    let words = line.split_whitespace().skip(2).take_while(|it| *it != "--");
    let mut command = fleet.command(&Vec::from_iter(words));
    command.args(["--", "sh", "-c", "echo user $(id -u); exec sleep 600"]);
    let web = Process::start(&mut as_nobody(&load, &command));
    assert_eq!(web.number("user", 0), u64::from(NOBODY));
    web.wait_for("cannot hold the tags, retrying");
    let node = launch.start();
    wait_for_tags(&node, &node, "web_port=8080");

    let token = fs::read_to_string(source).unwrap();
    for line in [
        "POST /v1/stop",
        "POST /v1/tags",
        "POST /v1/maintenance",
        "POST /v1/elections-floor",
        "POST /v1/elections/job/resign?token=1",
        "PUT /v1/kv/v1/holds",
        "GET /v1/events?reply=true",
    ] {
        let request = Request::new(line, "").token(token.trim());
        assert_eq!(request.send(node.http_address()).status, 403, "{line}");
    }
    web.signal(Signal::INT);
    wait_for_tags(&node, &node, "");
}

#[test]
fn the_service_token_leads_and_only_the_flag_lets_run_start_without_an_agent() {
    let fleet = Fleet::new();
    let convoke = |line: &str| fleet.convoke(&Vec::from_iter(line.split(' ')));
    assert_eq!(
        convoke("run --tag a=1 -- echo hi").expect_code(3).stdout,
        ""
    );
    let early = "run --tag a=1 --start-without-agent -- sleep 600";
    let _early = Process::start(&mut fleet.command(&Vec::from_iter(early.split(' '))));
    let node = fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "1").start();
    wait_for_tags(&node, &node, "a=1");
    let refused = convoke("run --tag a=2 --start-without-agent -- echo hi");
    assert_eq!(refused.expect_code(1).stdout, "");

    let (address, token) = (
        node.http_address(),
        node.data_dir().join("http.service-token"),
    );
    let remote = format!("--url {address} --token-file {}", token.display());
    let led = convoke(&format!(
        "{remote} lead job --check-tcp {address} -- echo hi"
    ));
    assert_eq!(led.expect_code(0).stdout, "hi\n");

    let leader = Process::lead(
        &node,
        "60s",
        "echo token $CONVOKE_FENCING_TOKEN; exec sleep 600",
    );
    let grant = leader.number("token", 0);
    let line = format!("POST /v1/elections/job/resign?token={grant}&id=0");
    let token = fs::read_to_string(token).unwrap();
    let request = Request::new(&line, "").token(token.trim());
    assert_eq!(request.send(node.http_address()).status, 403);
}

#[test]
fn without_an_agent_the_token_may_be_a_pipe_or_not_exist_yet() {
    let fleet = Fleet::new();
    let address = format!("{}:18083", fleet.address(1));
    let launch = fleet.launch(1).args(&["--http-listen", &address]);
    let command = |file: &str, tag: &str| {
        let mut command = fleet.command(&["--url", &address, "--token-file", file]);
        command.args([
            "run",
            "--start-without-agent",
            "--tag",
            tag,
            "--",
            "sh",
            "-c",
            SERVICE,
        ]);
        command
    };
    let file = launch.data_dir().join("http.service-token");
    let file = file.to_str().unwrap();
    let first = Process::start(&mut command(file, "a=1"));
    first.number("pid", 0);
    let mut node = launch.start();
    wait_for_tags(&node, &node, "a=1");

    assert_eq!(node.terminate().0, Some(0));
    let piped = ["bash", "-c", r#"exec "$@" < <(cat "$0")"#, file];
    let second = Process::start(&mut wrapped(&piped, &command("/dev/stdin", "b=1")));
    second.wait_for("cannot hold the tags, retrying");
    node.restart();
    wait_for_tags(&node, &node, "a=1 b=1");
}

#[test]
fn an_agent_that_the_user_may_not_reach_is_reported_as_such() {
    let fleet = Fleet::new();
    let system = "mount -t tmpfs none /run && mkdir -m 700 /run/convoke";
    for line in [
        "run --tag a=1 -- true",
        "members --node a",
        "maintenance enable",
    ] {
        let command = fleet.command(&Vec::from_iter(line.split(' ')));
        let refused = run(&mut as_nobody(system, &command));
        (refused.expect_code(3)).expect_complaint(&["permission denied", "/run/convoke"]);
    }
}

/// The supplied unit has its own user and `ProtectProc=invisible`.
#[test]
fn an_agent_of_another_user_takes_maintenance_from_root_and_counts_one_signal() {
    let fleet = Fleet::new();
    let home = fleet.folder().display();
    let script = format!(
        "echo $PPID > {home}/parent; until [ -e {home}/go ]; do sleep 0.1; done; kill -HUP $PPID"
    );
    let handler = format!("user=sh -c '{script}'");
    let launch = fleet.launch(1).args(&["--handler", &handler]);
    let launch = launch.env("CONVOKE_HANDLERS_TIMEOUT", "10m");
    // The folder of the fleet may be in one that only root can enter.
    let parent = fleet.folder().parent().unwrap().display();
    let prepare = format!(
        "mount -t tmpfs none /run && mkdir /run/home && mount --bind {home} /run/home && \
         mount -t tmpfs none {parent} && mkdir {home} && mount --bind /run/home {home} && \
         mount -t proc -o hidepid=2 none /proc"
    );
    let mut start = as_nobody(&prepare, &launch.start_command());
    for folder in [fleet.folder(), &fleet.folder().join("run")] {
        chown(folder, Some(NOBODY), Some(NOBODY)).unwrap();
    }
    let enable = [
        "maintenance",
        "enable",
        "--node",
        launch.name(),
        "--reason",
        "new host",
    ];
    fleet.convoke(&enable).expect_code(0);
    let agent = Process::start(&mut start);
    eventually("the agent is in maintenance", || {
        let status = fleet.convoke(&["cluster", "status"]).stdout;
        status.contains("new host").ok_or_else(|| agent.output())
    });

    fleet.convoke(&["event", "work"]).expect_code(0);
    let supervisor = eventually("the handler runs", || {
        let id = fs::read_to_string(fleet.folder().join("parent")).unwrap_or_default();
        id.trim().parse().map_err(|_| agent.output())
    });
    signal(supervisor, Signal::TERM);
    fs::write(fleet.folder().join("go"), "").unwrap();
    agent.wait_for("configuration reloaded");
    assert!(!agent.output().contains("leaving the cluster"));
}
