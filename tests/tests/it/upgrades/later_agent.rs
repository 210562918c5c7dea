//! Commands outlive an upgrade of their agent. A proxy poses as a later release: it adds an unknown
//! field to each response and event, and sends an event of an unknown kind before each real one.
//! It can also make a command pose as a later one, by renaming a parameter.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::thread;

use convoke_tests::{Fleet, Node, eventually, run};
use serde_json::Value;

use super::rolling::released_binary;
use crate::services::elections::Process;
use crate::services::output;

const LATER_EVENT: &str = "data: {\"event\":\"later_kind\",\"count\":\"many\"}\n\n";

struct LaterAgent {
    fleet: Fleet,
    node: Node,
    proxy: SocketAddr,
}

impl LaterAgent {
    fn start() -> Self {
        Self::start_as(None, str::to_owned)
    }

    /// The proxy applies `edit` to the first line of each request.
    fn start_as(binary: Option<&Path>, edit: fn(&str) -> String) -> Self {
        let fleet = Fleet::new();
        let launch = fleet.launch(1).binary(binary);
        let launch = launch.env("CONVOKE_CLUSTER_EXPECT", "1");
        let node = launch.args(&["--handler", "query:echo=cat"]).start();
        eventually("the node is ready", || node.ready());
        let listener = TcpListener::bind((fleet.address(1), 0)).unwrap();
        let proxy = listener.local_addr().unwrap();
        let agent = node.http_address();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                thread::spawn(move || relay(client, agent, edit));
            }
        });
        Self { fleet, node, proxy }
    }

    fn command(&self, line: &str) -> Command {
        let line = format!("--url {} {line}", self.proxy);
        let mut command = self.fleet.command(&line.split(' ').collect::<Vec<_>>());
        command.env("CONVOKE_TOKEN", self.node.http_token());
        command
    }
}

/// Asks in HTTP/1.0, so that the response has no chunks and ends with its connection.
fn relay(mut client: TcpStream, agent: SocketAddr, edit: fn(&str) -> String) -> io::Result<()> {
    let mut upstream = TcpStream::connect(agent)?;
    let mut response = BufReader::new(upstream.try_clone()?);
    let mut request = BufReader::new(client.try_clone()?);
    let mut line = String::new();
    request.read_line(&mut line)?;
    upstream.write_all(edit(&line).replace("HTTP/1.1", "HTTP/1.0").as_bytes())?;
    thread::spawn(move || {
        let _ = io::copy(&mut request, &mut upstream);
        upstream.shutdown(Shutdown::Both)
    });
    line.clear();
    while response.read_line(&mut line)? > 0 {
        client.write_all(from_later_release(&line).as_bytes())?;
        line.clear();
    }
    client.shutdown(Shutdown::Both)
}

fn from_later_release(line: &str) -> String {
    if line.starts_with("content-length:") {
        String::new()
    } else if let Some(json) = line.strip_prefix("data: ") {
        format!("{LATER_EVENT}data: {}\n", with_later_field(json))
    } else {
        with_later_field(line)
    }
}

/// Extends an object, or each object of an array. Other text stays as it is.
fn with_later_field(text: &str) -> String {
    let Ok(mut value) = text.parse::<Value>() else {
        return text.into();
    };
    let elements = match &mut value {
        Value::Array(elements) => elements.as_mut_slice(),
        single => std::slice::from_mut(single),
    };
    for object in elements.iter_mut().filter_map(Value::as_object_mut) {
        object.insert("later_field".into(), "x".into());
    }
    value.to_string()
}

#[test]
fn streaming_commands_skip_the_events_and_fields_of_a_later_release() {
    let agent = LaterAgent::start();
    let start = |line| Process::start(&mut agent.command(line));
    output(&agent.node, &["kv", "put", "mode", "first"]);
    let keys = ["kv watch", "kv watch --json", "watch kv mode -- sh -c cat"].map(start);
    let monitor = start("monitor");
    let leaders = start("leader --watch");
    keys.iter().for_each(|watch| watch.wait_for("first"));
    output(&agent.node, &["kv", "put", "mode", "second"]);
    keys.iter().for_each(|watch| watch.wait_for("second"));
    assert!(!keys[1].output().contains("later_kind"));

    eventually("monitor shows an event", || {
        output(&agent.node, &["event", "deploy"]);
        let shown = monitor.output();
        shown.contains("deploy").ok_or(shown)
    });

    let _holder = start("run --tag role=web -- sleep 600");
    let serving = "health --serving --tag role=web --wait 1m";
    run(&mut agent.command(serving)).expect_code(0);

    // The command outlasts its first lease, so `lead` must read renewals.
    run(&mut agent.command("lead renewed --lease 5s -- sleep 6")).expect_code(0);
    let leader = start("lead job -- sleep 600");
    leader.wait_for("leading job with token");
    leaders.wait_for("job");
    run(&mut agent.command("leader job --step-down")).expect_code(0);
}

#[test]
fn other_commands_ignore_the_events_and_fields_of_a_later_release() {
    let agent = LaterAgent::start();
    let peer = agent.fleet.start(2);
    peer.join(&agent.node.name);
    output(&agent.node, &["tags", "set", "role=web"]);
    for line in [
        "health --wait 1m",
        "kv put mode on",
        "kv get mode",
        "kv list",
        "kv conflicts",
        "kv delete mode",
        "event deploy",
        "query echo hello --tag role=web --timeout 40s",
        "measure --markers 1",
        "members",
        "services",
        "owner key",
        "leader",
        "credentials",
        "cluster status",
        &format!("why {}", peer.name),
        &format!("diagnose {}", peer.name),
        "maintenance enable",
    ] {
        run(&mut agent.command(line)).expect_code(0);
    }
}

#[test]
fn a_command_advises_an_upgrade_if_an_older_agent_refuses_its_option() {
    let rename = |line: &str| line.replace("all=true", "later=true");
    let agent = LaterAgent::start_as(Some(&released_binary()), rename);
    run(&mut agent.command("services --all"))
        .expect_complaint(&["runs 0.3.0", "upgrade the agent"]);
}
