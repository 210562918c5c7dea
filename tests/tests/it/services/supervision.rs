//! What happens to a handler's processes when the handler ends, or when the agent or monitor that
//! ran it ends.

use std::fs;
use std::process::{Command, Stdio};

use convoke_tests::{Fleet, Node, artifact, eventually};
use rustix::process::{Pid, Signal, kill_process};

use super::handlers::script;
use super::{Background, output, wait_for_text};

/// Shell code that waits for the file `go`, or for the end of the test.
const WAIT: &str = r#"while [ ! -e go ] && [ -d "$PWD" ]; do sleep 0.05; done"#;
/// A handler that records three process ids: its own, a child's, and that of a grandchild in
/// another process group.
const FAMILY: &str = r#"
[ $CONVOKE_EVENT_NAME != ready ] || exec echo ready
sleep 600 & child=$!
timeout 600 sh -c "echo $$ $child \$\$ > $CONVOKE_EVENT_NAME; exec sleep 600" &
[ $CONVOKE_EVENT_NAME = job ] || wait"#;

fn start(fleet: &Fleet, filter: &str, text: &str, args: &[&str]) -> Node {
    let handler = format!("{filter}={}", script(fleet, "handler", text));
    fleet
        .launch(1)
        .args(&["--handler", &handler])
        .args(args)
        .start()
}

fn wait_for_line(fleet: &Fleet, file: &str) -> String {
    wait_for_text(&fleet.folder().join(file), "\n")
}

fn release(fleet: &Fleet) {
    fs::write(fleet.folder().join("go"), "").expect("the folder is writable");
}

fn is_running(pid: &str) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

#[track_caller]
fn wait_until_ended(pids: &str) {
    eventually("the processes have ended", || {
        let running = pids.split_whitespace().find(|pid| is_running(pid));
        running.map_or(Ok(()), |pid| Err(format!("{pid} of {pids} runs")))
    });
}

/// The children of a process, including zombies.
pub(crate) fn children(parent: &str) -> Vec<String> {
    let processes = fs::read_dir("/proc").expect("Linux has it").flatten();
    let is_child = |pid: &String| {
        let status = fs::read_to_string(format!("/proc/{pid}/status"));
        status.is_ok_and(|status| status.contains(&format!("\nPPid:\t{parent}\n")))
    };
    let pids = processes.map(|entry| entry.file_name().to_string_lossy().into_owned());
    pids.filter(is_child).collect()
}

/// Starts two handler runs: one finishes and leaves a background job, and one keeps running.
/// Returns all their process ids.
fn start_families(fleet: &Fleet, node: &Node) -> String {
    output(node, &["event", "job"]);
    output(node, &["event", "slow"]);
    let pids = wait_for_line(fleet, "job") + &wait_for_line(fleet, "slow");
    assert!(pids.split_whitespace().skip(1).all(is_running), "{pids}");
    pids
}

#[test]
fn no_process_outlives_a_killed_agent() {
    let fleet = Fleet::new();
    let mut node = start(&fleet, "user", FAMILY, &["--set", "handlers.timeout=10m"]);
    let pids = start_families(&fleet, &node);
    node.kill();
    wait_until_ended(&pids);
}

#[test]
fn no_process_outlives_a_killed_monitor() {
    let fleet = Fleet::new();
    let (node, command) = (fleet.start(1), script(&fleet, "handler", FAMILY));
    let args = [
        "monitor",
        "--filter",
        "user",
        "--timeout",
        "10m",
        "--exec",
        &command,
    ];
    let monitor = Background::start(&fleet, &node, &args);
    monitor.wait_until_subscribed(&node);
    let pids = start_families(&fleet, &node);
    drop(monitor);
    wait_until_ended(&pids);
}

#[test]
fn a_run_fails_and_is_killed_if_its_supervisor_is() {
    let fleet = Fleet::new();
    // `seq` blocks until its output is read, which happens only after the supervisor has told the
    // agent about the process.
    let node = start(
        &fleet,
        "user",
        "seq 100000; echo $PPID $$ > pids; exec sleep 600",
        &[],
    );
    output(&node, &["event", "slow"]);
    let pids = wait_for_line(&fleet, "pids");
    let supervisor = pids.split(' ').next().unwrap().parse().unwrap();
    kill_process(Pid::from_raw(supervisor).unwrap(), Signal::KILL).unwrap();
    node.wait_for_log(&["supervisor process ended unexpectedly"]);
    wait_until_ended(&pids);
}

#[test]
fn a_reused_supervisor_passes_no_variable_descriptor_or_process_to_the_next_run() {
    let fleet = Fleet::new();
    // The supervisor has closed its spare descriptors when the input ends.
    let text = r#"cat > /dev/null
        echo $PPID > parent
        env | cut -d= -f1 | sort > variables
        ls /proc/self/fd > descriptors
        ls /proc/$PPID/fd | wc -l >> descriptors
        [ "$CONVOKE_EVENT_NAME" != job ] || { sleep 600 > /dev/null 2>&1 & echo $! > job; }"#;
    let serf = format!("serf:query:old=exec {}", script(&fleet, "serf", text));
    let mut node = start(&fleet, "query:new,query:job", text, &["--handler", &serf]);
    let run = |name| {
        output(&node, &["query", name, "--timeout", "40s"]);
        ["parent", "variables", "descriptors"].map(|file| wait_for_line(&fleet, file))
    };
    let first = run("new");
    let [parent, variables, _] = run("old");
    assert_eq!(parent, first[0]);
    assert!(variables.contains("SERF_") && !first[1].contains("SERF_"));
    assert_eq!(run("new"), first);

    assert_eq!(run("job")[0], parent);
    let job = wait_for_line(&fleet, "job");
    let [successor, ..] = run("new");
    assert_ne!(successor, parent);
    assert!(is_running(job.trim()) && children(successor.trim()).is_empty());
    node.kill();
    wait_until_ended(&[job, parent, successor].concat());
}

#[test]
fn a_background_job_keeps_its_output_and_a_daemon_outlives_the_agent() {
    let fleet = Fleet::new();
    let job = format!("echo > begun; {WAIT}; seq 100000 && seq 100000 >&2 && echo done > finished");
    let text = format!("setsid {} & echo launched", script(&fleet, "job", &job));
    let mut node = start(&fleet, "query", &text, &[]);
    let answers = output(&node, &["query", "launch", "--timeout", "40s"]);
    assert!(answers.contains("launched"), "{answers}");
    wait_for_line(&fleet, "begun");
    assert_eq!(node.terminate().0, Some(0));
    release(&fleet);
    wait_for_line(&fleet, "finished");
}

#[test]
fn a_detached_handler_stops_its_agent_and_runs_to_its_end() {
    let fleet = Fleet::new();
    let convoke = artifact("convoke");
    let text = format!(
        "{} stop && echo done > finished; echo why >&2; exit 3",
        convoke.display()
    );
    let mut node = start(
        &fleet,
        "detached:user",
        &text,
        &["--set", "handlers.timeout=10m"],
    );
    node.convoke(&["event", "upgrade"]);
    assert_eq!(node.wait_until_ended(), Some(0));
    wait_for_line(&fleet, "finished");
    let log = node.wait_for_log(&["failed: exit status: 3: why"]);
    assert!(!log.contains("abandoned"), "{log}");
}

#[test]
fn a_detached_run_ignores_the_senders_deadline_but_keeps_its_time_limit() {
    let fleet = Fleet::new();
    let text = "sleep 3; echo $$ > pid; exec sleep 600";
    let mut node = start(
        &fleet,
        "detached:query",
        text,
        &["--set", "handlers.timeout=10s"],
    );
    node.convoke(&["query", "slow", "--timeout", "2s"])
        .expect_code(1);
    let pid = wait_for_line(&fleet, "pid");
    node.kill();
    node.wait_for_log(&["killed after 10.0s"]);
    wait_until_ended(&pid);
}

#[test]
fn a_signal_to_the_parent_reaches_the_agent_only_from_the_handler() {
    let fleet = Fleet::new();
    let text = format!(
        r#"case $CONVOKE_EVENT_NAME in
        builtin) kill -HUP $PPID ;;
        program) /bin/sh -c "kill -HUP $PPID"; true ;;
        wait) echo $PPID > parent; {WAIT}; kill -HUP $PPID ;;
        stop) kill $PPID ;;
        esac"#
    );
    let mut node = start(&fleet, "user", &text, &["--set", "handlers.timeout=10m"]);
    let wait_for_reloads = |count| {
        eventually(&format!("{count} reloads"), || {
            let log = node.log();
            (log.matches("configuration reloaded").count() == count).ok_or(log)
        });
    };
    for (count, name) in (1..).zip(["builtin", "program"]) {
        output(&node, &["event", name]);
        wait_for_reloads(count);
    }
    output(&node, &["event", "wait"]);
    let parent = wait_for_line(&fleet, "parent").trim().parse().unwrap();
    kill_process(Pid::from_raw(parent).unwrap(), Signal::TERM).unwrap();
    release(&fleet);
    wait_for_reloads(3);
    assert!(!node.log().contains("leaving the cluster"));
    // The node may end before it answers.
    node.convoke(&["event", "stop"]);
    assert_eq!(node.wait_until_ended(), Some(0));
}

#[test]
fn a_stop_finishes_the_runs_and_queues() {
    let fleet = Fleet::new();
    let mut node = start(&fleet, "user", &format!("{WAIT}; cat >> log"), &[]);
    for payload in ["a", "b", "c"] {
        output(&node, &["event", "note", payload]);
    }
    node.signal(Signal::TERM);
    node.wait_for_log(&["leaving the cluster"]);
    release(&fleet);
    assert_eq!(node.wait_until_ended(), Some(0));
    assert_eq!(
        fs::read_to_string(fleet.folder().join("log")).unwrap(),
        "abc"
    );
    assert!(!node.log().contains("abandoned"));
}

#[test]
fn a_stop_reports_the_runs_and_queues_that_it_abandons() {
    let fleet = Fleet::new();
    let limits = [
        "--set",
        "handlers.timeout=10m",
        "--set",
        "node.drain_timeout=1s",
    ];
    let mut node = start(&fleet, "user", FAMILY, &limits);
    let pids = start_families(&fleet, &node);
    for _ in 0..3 {
        output(&node, &["event", "queued"]);
    }
    node.signal(Signal::TERM);
    assert_eq!(node.wait_until_ended(), Some(0));
    node.wait_for_log(&["WARN", "abandoned and killed", "slow"]);
    node.wait_for_log(&["WARN", "abandoned", "queued, with 2 more"]);
    let log = node.wait_for_log(&["WARN", "abandoned 4 handler runs"]);
    assert_eq!(log.matches("abandoned").count(), 3, "{log}");
    wait_until_ended(&pids);
}

#[test]
fn handlers_run_after_the_binary_is_replaced() {
    let fleet = Fleet::new();
    let binary = fleet.folder().join("convoke");
    // Copy in another process. Otherwise a child forked by a parallel test could keep the file open
    // for writing, and running it would fail with "text file busy".
    let copied = Command::new("cp")
        .arg(artifact("convoke"))
        .arg(&binary)
        .status();
    assert!(copied.unwrap().success());
    let launch = fleet.launch(1).binary(Some(&binary));
    let node = launch.args(&["--handler", "query=echo served"]).start();
    fs::remove_file(&binary).unwrap();
    let run = fleet.convoke(&["--node", &node.name, "query", "q", "--timeout", "40s"]);
    assert!(run.expect_code(0).stdout.contains("served"), "{run:?}");
}

#[test]
fn process_1_leaves_no_zombies() {
    let fleet = Fleet::new();
    // A run that kills its supervisor leaves orphans to the agent.
    let text = "sleep 0.1 & case $CONVOKE_EVENT_NAME in orphan) kill -9 $PPID;; slow) sleep 600 | cat; esac";
    let handler = format!("query={}", script(&fleet, "handler", text));
    let agent = fleet
        .launch(1)
        .args(&["--handler", &handler])
        .start_command();
    convoke_tests::require("namespaces");
    let mut command = Command::new("unshare");
    command
        .args(["--pid", "--fork", "--kill-child"])
        .arg(agent.get_program())
        .args(agent.get_args());
    let environment = agent
        .get_envs()
        .filter_map(|(key, value)| Some((key, value?)));
    command
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .envs(environment);
    let container = Background {
        child: command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
        output: fleet.folder().into(),
    };
    let query =
        |name| fleet.convoke(&["--node", &fleet.name(1), "query", name, "--timeout", "40s"]);
    eventually("the agent serves", || {
        let run = query("job");
        run.stdout.contains("1 of 1").ok_or(format!("{run:?}"))
    });
    fleet
        .convoke(&["--node", &fleet.name(1), "query", "slow", "--timeout", "2s"])
        .expect_code(1);
    let orphaned = query("orphan");
    assert!(orphaned.stdout.contains("supervisor"), "{orphaned:?}");
    let agent = &children(&container.child.id().to_string())[0];
    eventually("the agent has no children", || {
        let left = children(agent);
        left.is_empty().ok_or(format!("{left:?}"))
    });
}
