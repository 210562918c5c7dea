//! Held tags and health checks: `run`, `lead`, the routes and the configuration.

mod certificates;
mod checks;
mod commands;
mod deployments;
pub(crate) mod haproxy;
mod history;
mod instances;
mod maintenance;
mod reload;
mod servers;
mod signals;
mod stopping;
pub(crate) mod users;

use convoke_tests::{Node, eventually};
use rustix::process::{Signal, kill_process};
use serde_json::Value;

use crate::services::elections::{Process, pid};

/// Prints its process id, and runs until it gets a signal.
pub(crate) const SERVICE: &str = r#"echo "pid $$"; exec sleep 600"#;

/// `convoke run` with these flags, which are split at spaces, and a shell script.
pub(crate) fn run(node: &Node, flags: &str, script: &str) -> Process {
    let mut command = node.command(&["run"]);
    Process::start(
        command
            .args(flags.split(' '))
            .args(["--", "sh", "-c", script]),
    )
}

pub(crate) fn signal(process: u64, signal: Signal) {
    kill_process(pid(process), signal).expect("the test has started it");
}

/// The tags of `member` as `observer` sees them, such as `a=1 b=2`. `None` if the member is not
/// running.
fn tags(observer: &Node, member: &Node) -> Result<Option<String>, String> {
    let seen = observer
        .api()
        .json(&format!("/v1/members/{}", member.name))?;
    let tags = seen["tags"].as_object().ok_or("no tags")?.iter();
    let tags = tags.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or("?")));
    let is_running = seen["state"] == "alive" || seen["state"] == "suspect";
    Ok(is_running.then(|| Vec::from_iter(tags).join(" ")))
}

#[track_caller]
fn wait_for_tags(observer: &Node, member: &Node, expected: &str) {
    eventually(
        &format!("{} has the tags {expected:?}", member.name),
        || {
            let seen = tags(observer, member)?;
            (seen.as_deref() == Some(expected)).ok_or(format!("{seen:?}"))
        },
    );
}

/// Waits until a check has this state, and output that contains this text. Returns the check.
#[track_caller]
fn wait_for_check(node: &Node, name: &str, state: &str, output: &str) -> Value {
    eventually(&format!("{name} is {state} with {output:?}"), || {
        let checks = node.api().json("/v1/status")?["checks"].take();
        let has_output = |it: &Value| it["output"].as_str().is_some_and(|it| it.contains(output));
        let mut all = checks.as_array().into_iter().flatten();
        let found = all.find(|it| it["name"] == name && it["state"] == state && has_output(it));
        found.cloned().ok_or(checks.to_string())
    })
}
