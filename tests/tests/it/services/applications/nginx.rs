//! The page's recipe, with real nginx on a host of its own.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use convoke_tests::{Host, Network, Node, eventually, require, throughout};
use rustix::process::Signal;

use super::{PAGE, Watch, words_after};
use crate::services::elections::Process;
use crate::services::held_tags::haproxy::WEB_SERVER;
use crate::services::output;

/// Prints the body of each response, or the failure.
const CLIENT: &str = r#"
import http.client, time
while True:
    try:
        connection = http.client.HTTPConnection("127.0.0.1", 80, timeout=60)
        connection.request("GET", "/", headers={"Host": "www.example.com"})
        response = connection.getresponse()
        print(response.read().decode() if response.status == 200 else f"failed: {response.status}", flush=True)
    except Exception as error:
        print("failed:", repr(error), flush=True)
    time.sleep(0.02)
"#;

/// nginx with the page's files, which are in a folder of the test instead of `/etc/nginx`.
struct Balancer {
    nginx: Process,
    script: PathBuf,
}

impl Balancer {
    fn start(host: &Host, folder: &Path) -> Self {
        require("nginx");
        require("jq");
        let root = folder.to_str().expect("the path is text");
        let block = |start: &str| {
            let (_, rest) = PAGE.split_once(start).expect(start);
            let (block, _) = rest.split_once("```").expect("the block ends");
            block.replace("/etc/nginx", root)
        };
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = temporary.map(|it| format!("{it}_temp_path {it};")).concat();
        let config = format!(
            "daemon off; user root root; pid pid; events {{}}
            http {{ access_log off; {temporary} {} }}",
            block("```nginx\n")
        );
        fs::write(folder.join("nginx.conf"), config).expect("the folder is writable");
        let options = ["-e", "stderr", "-c", "nginx.conf", "-p", root];
        let nginx = format!("\nnginx {} ", options.join(" "));
        let script = folder.join("render-upstream");
        let text = format!("#!/bin/sh\n{}", block("```sh\n#!/bin/sh\n"));
        fs::write(&script, text.replace("\nnginx ", &nginx)).expect("the folder is writable");
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("it is ours");
        let nginx = Process::start(&mut host.wrap(program("nginx").args(options)));
        eventually("nginx listens", || {
            folder
                .join("pid")
                .exists()
                .then_some(())
                .ok_or(nginx.output())
        });
        Self { nginx, script }
    }
}

impl Drop for Balancer {
    /// A kill would leave the workers running.
    fn drop(&mut self) {
        self.nginx.signal(Signal::TERM);
        self.nginx.exit_code();
    }
}

fn program(name: &str) -> Command {
    let mut command = Command::new(name);
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command
}

/// The page's `convoke run`, with a server that answers with the number of its host.
fn start_server(network: &Network, node: &Node, n: u8) -> Process {
    let words = words_after("$ convoke run ");
    let flags = words
        .strip_suffix(&["./web", "&"])
        .expect("the line ends with the server");
    let mut run = node.command(&["run"]);
    run.args(flags)
        .args(["python3", "-c", WEB_SERVER, "0.0.0.0", &n.to_string()]);
    Process::start(&mut network.host(n).wrap(&run))
}

/// Waits until ten new requests in a row have reached exactly these hosts.
#[track_caller]
fn wait_until_served_by(client: &Process, hosts: &[&str]) {
    let before = client.output().lines().count();
    eventually(&format!("only {hosts:?} get requests"), || {
        let output = client.output();
        let mut latest: Vec<_> = output.lines().rev().take(10).collect();
        latest.sort_unstable();
        latest.dedup();
        let is_right = output.lines().count() >= before + 10 && latest == hosts;
        is_right.then_some(()).ok_or(format!("{latest:?}"))
    });
}

#[test]
fn no_request_fails_through_a_rolling_restart_a_maintenance_and_a_cut_of_the_agent() {
    require("python3");
    let network = Network::new(3);
    let mut nodes = network.start_cluster();
    let folder = tempfile::tempdir().unwrap();
    let host = network.host(1);
    let balancer = Balancer::start(host, folder.path());
    let mut words = words_after("convoke watch service ");
    assert_eq!(words.pop(), Some("/usr/local/bin/render-upstream"));
    let mut watch = nodes[0].command(&["watch", "service"]);
    let watch = Process::start(&mut host.wrap(watch.args(words).arg(&balancer.script)));
    let mut servers = [2, 3].map(|n| start_server(&network, &nodes[usize::from(n) - 1], n));
    let client = Process::start(&mut host.wrap(program("python3").args(["-c", CLIENT])));
    wait_until_served_by(&client, &["2", "3"]);
    let start = client.output().len();

    for node in &mut nodes {
        assert_eq!(node.terminate().0, Some(0));
        node.restart();
        output(node, &["health", "--serving", "--wait", "50s"]);
        wait_until_served_by(&client, &["2", "3"]);
    }
    for (n, server) in (2..).zip(&mut servers) {
        server.signal(Signal::TERM);
        server.exit_code();
        *server = start_server(&network, &nodes[usize::from(n) - 1], n);
        wait_until_served_by(&client, &["2", "3"]);
    }

    output(&nodes[1], &["maintenance", "enable"]);
    wait_until_served_by(&client, &["3"]);
    output(&nodes[1], &["maintenance", "disable"]);
    wait_until_served_by(&client, &["2", "3"]);

    // The script ignores an empty list, so these show what a watch delivers.
    output(&nodes[1], &["kv", "put", "load", "1", "--owned"]);
    let instances = Watch::start(&nodes[0], "service http", "port", "");
    let keys = Watch::start(&nodes[0], "kv", "key", "");
    instances.wait_for("8080 8080");
    keys.wait_for("load");
    let runs = || [instances.states().len(), keys.states().len()];
    let before = runs();
    host.firewall(
        r#"table ip cut {
            chain in { type filter hook input priority 0; iifname eth0 tcp sport 8080 accept; iifname eth0 drop; }
            chain out { type filter hook output priority 0; oifname eth0 tcp dport 8080 accept; oifname eth0 drop; }
        }
        "#,
    );
    nodes[1].wait_for_state(&nodes[0].name, "failed");
    instances
        .process
        .wait_for("the node cannot tell who the members are");
    wait_until_served_by(&client, &["2", "3"]);
    host.firewall("delete table ip cut\n");
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    wait_until_served_by(&client, &["2", "3"]);
    throughout(
        "no watch has run its command",
        Duration::from_millis(300),
        || {
            (runs() == before)
                .then_some(())
                .ok_or_else(|| instances.process.output() + &keys.process.output())
        },
    );
    output(&nodes[2], &["maintenance", "enable"]);
    wait_until_served_by(&client, &["2"]);

    let answers = client.output();
    let failures: Vec<_> = answers[start..]
        .lines()
        .filter(|it| it.contains("failed"))
        .collect();
    assert!(
        failures.is_empty(),
        "{failures:?}\n{}\n{}",
        watch.output(),
        balancer.nginx.output()
    );
}
