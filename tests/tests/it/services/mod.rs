//! What applications build on, through real processes: tags, keys, messages, elections, DNS and HTTP.

pub(crate) mod applications;
pub(crate) mod dns_interface;
pub(crate) mod elections;
mod handlers;
pub(crate) mod held_tags;
mod http_api;
mod kv;
mod memory;
mod messaging;
mod quorum;
mod scripts;
mod serf;
mod shortages;
mod storage;
pub(crate) mod supervision;
mod tags;
mod volumes;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use convoke_tests::{Fleet, Launch, Node, Run, eventually, run};
use serde_json::Value;

fn quick(launch: Launch) -> Launch {
    launch.args(&["--set", "detector.profile=local"])
}

/// Starts `size` nodes and joins them.
fn cluster(fleet: &Fleet, size: u8, change: impl Fn(u8, Launch) -> Launch) -> Vec<Node> {
    let nodes = Node::start_all((1..=size).map(|n| change(n, fleet.launch(n))));
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    nodes
}

/// The output of a command that must succeed.
#[track_caller]
pub(crate) fn output(node: &Node, args: &[&str]) -> String {
    node.convoke(args).expect_code(0).stdout.clone()
}

#[track_caller]
fn json(node: &Node, args: &[&str]) -> Value {
    serde_json::from_str(&output(node, args)).expect("it prints JSON")
}

/// Runs a script in the fleet's folder, where `convoke` is the program under test.
fn shell(fleet: &Fleet, script: &str) -> Run {
    let script = format!("convoke() {{ \"$0\" \"$@\"; }}\n{script}");
    let mut command = elections::wrapped(&["sh", "-c", &script], &fleet.command(&[]));
    run(command.current_dir(fleet.folder()))
}

/// The first `sh` block of a page.
fn first_script(page: &str) -> &str {
    let (_, rest) = page.split_once("```sh\n").expect("it has a script");
    rest.split_once("```").expect("the block ends").0
}

/// Waits until a command prints exactly this.
#[track_caller]
pub(crate) fn wait_for_output(node: &Node, args: &[&str], expected: &str) {
    eventually(&format!("{args:?} prints {expected:?}"), || {
        let run = node.convoke(args);
        (run.stdout == expected).ok_or(format!("{run:?}"))
    });
}

/// Waits until commands reach the node.
#[track_caller]
fn wait_for_answer(node: &Node) {
    eventually("commands reach the node", || {
        let run = node.convoke(&["members"]);
        (run.code == Some(0)).ok_or(run.stderr)
    });
}

/// Waits until a file contains a text, and returns the whole file.
#[track_caller]
fn wait_for_text(path: &Path, expected: &str) -> String {
    eventually(&format!("{} has {expected:?}", path.display()), || {
        let text = fs::read_to_string(path).unwrap_or_default();
        if text.contains(expected) {
            Ok(text)
        } else {
            Err(text)
        }
    })
}

/// A streaming command, killed when dropped.
struct Background {
    child: Child,
    output: PathBuf,
}

impl Background {
    fn start(fleet: &Fleet, node: &Node, args: &[&str]) -> Self {
        let output = fleet
            .folder()
            .join(format!("{}-{}.out", node.name, args[0]));
        let file = File::create(&output).expect("the folder is writable");
        let mut command = fleet.command(&["--node", &node.name]);
        let child = command.args(args).stdin(Stdio::null()).stdout(file).spawn();
        let child = child.expect("convoke runs");
        Self { child, output }
    }

    /// A ready agent whose data directory cannot hold the socket that a [`Node`] needs.
    fn agent(fleet: &Fleet, launch: &Launch) -> Self {
        let output = fleet.folder().join("agent.log");
        let log = File::create(&output).expect("the folder is writable");
        let mut start = launch.start_command();
        let child = start
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("convoke runs");
        let agent = Self { child, output };
        eventually("the node is ready", || {
            match fleet.convoke(&["health"]).code {
                Some(0) => Ok(()),
                _ => Err(fs::read_to_string(&agent.output).unwrap_or_default()),
            }
        });
        agent
    }

    /// Sends the event `ready` until the command has printed that word.
    fn wait_until_subscribed(&self, sender: &Node) {
        eventually("the stream is open", || {
            output(sender, &["event", "ready", "ready"]);
            let text = fs::read_to_string(&self.output).unwrap_or_default();
            text.contains("ready").ok_or(text)
        });
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
