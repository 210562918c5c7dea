//! Leader elections: `lead`, `leader`, the routes, the events and the examples.

mod commands;
mod examples;
mod handover;
mod history;
mod observing;
mod recovery;
mod routes;
mod supervision;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use convoke_tests::{Fleet, Launch, Node, eventually};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use tempfile::NamedTempFile;

/// Prints its token and its process id, and runs until it gets a signal.
const HOLD: &str = r#"echo "token $CONVOKE_FENCING_TOKEN"; echo "pid $$"; exec sleep 600"#;

/// A node that is a cluster by itself.
fn single(launch: Launch) -> Launch {
    launch.env("CONVOKE_CLUSTER_EXPECT", "1")
}

fn start_single() -> (Fleet, Node) {
    let fleet = Fleet::new();
    let node = single(fleet.launch(1)).start();
    (fleet, node)
}

/// A background process whose stdout and stderr go to one file. The process is killed on drop.
pub(crate) struct Process {
    child: Child,
    output: NamedTempFile,
}

impl Process {
    pub(crate) fn start(command: &mut Command) -> Self {
        let output = NamedTempFile::new().expect("the temporary folder is writable");
        let open = || {
            File::options()
                .append(true)
                .open(&output)
                .expect("it exists")
        };
        let child = command
            .stdin(Stdio::null())
            .stdout(open())
            .stderr(open())
            .spawn();
        Self {
            child: child.expect("the program starts"),
            output,
        }
    }

    /// `convoke lead job` with a shell script.
    pub(crate) fn lead(node: &Node, lease: &str, script: &str) -> Self {
        Self::start(&mut node.command(&["lead", "job", "--lease", lease, "--", "sh", "-c", script]))
    }

    pub(crate) fn output(&self) -> String {
        fs::read_to_string(&self.output).expect("it prints text")
    }

    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str) {
        eventually(&format!("it prints {text:?}"), || {
            let output = self.output();
            output.contains(text).ok_or(output)
        });
    }

    /// Waits for the `index`th output line of the form `LABEL NUMBER`, counted from 0, and returns its
    /// number.
    #[track_caller]
    pub(crate) fn number(&self, label: &str, index: usize) -> u64 {
        eventually(&format!("it prints {label} {index}"), || {
            let output = self.output();
            let number = |line: &str| line.strip_prefix(label)?.trim().parse().ok();
            let found = output.lines().filter_map(number).nth(index);
            found.ok_or(output)
        })
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the child is ours");
    }

    #[track_caller]
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        let status = eventually("it exits", || {
            let status = self.child.try_wait().expect("the child is ours");
            status.ok_or_else(|| self.output())
        });
        status.code()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Runs `handover`, and asserts that it took less than 39 s. That shows that the 60 s lease was
/// released, because waiting for it to expire would take at least 40 s.
#[track_caller]
fn without_expiry<T>(handover: impl FnOnce() -> T) -> T {
    let (began, result) = (Instant::now(), handover());
    assert!(
        began.elapsed() < Duration::from_secs(39),
        "the lease was not released"
    );
    result
}

/// Runs `command` through a program such as `nohup`.
pub(crate) fn wrapped(wrapper: &[&str], command: &Command) -> Command {
    let mut outer = Command::new(wrapper[0]);
    outer.args(&wrapper[1..]);
    outer.arg(command.get_program()).args(command.get_args());
    let variables = command.get_envs();
    outer.envs(variables.filter_map(|(key, value)| Some((key, value?))));
    outer
}

pub(crate) fn pid(number: u64) -> Pid {
    Pid::from_raw(number as i32).expect("a process id")
}

/// Whether the process exists and is not a zombie.
pub(crate) fn is_running(number: u64) -> bool {
    let stat = fs::read_to_string(format!("/proc/{number}/stat")).unwrap_or_default();
    test_kill_process(pid(number)).is_ok() && !stat.contains(") Z ")
}

#[track_caller]
pub(crate) fn wait_until_gone(number: u64) {
    eventually(&format!("process {number} ends"), || {
        (!is_running(number)).ok_or("it runs".into())
    });
}

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../cli/examples")
        .join(name)
}
