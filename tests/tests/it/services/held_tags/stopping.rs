//! A server under `run` or `lead` can finish its work, also in the background.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use convoke_tests::{Fleet, Node, require};
use rustix::process::Signal;

use super::signals::{WRAPPERS, single};
use super::{SERVICE, signal, wait_for_tags};
use crate::monitoring::top::Terminal;
use crate::services::elections::{Process, is_running, wait_until_gone, wrapped};

/// Handles signals whatever it has inherited, as nginx does. It exits on SIGQUIT.
const SERVER: &str = r#"
import os, signal, sys, time
def note(number, _):
    os.write(1, f"got {signal.Signals(number).name}\n".encode())
    if number == signal.SIGQUIT: sys.exit(3)
for it in signal.SIGHUP, signal.SIGINT, signal.SIGQUIT: signal.signal(it, note)
os.write(1, b"pid %d\n" % os.getpid())
for _ in range(6000): time.sleep(0.1)
"#;
/// What `nohup` and a script's `&` do together.
const IN_BACKGROUND: [&str; 2] = ["env", "--ignore-signal=HUP,INT,QUIT"];

fn command(node: &Node, wrapper: &str, words: &[&str]) -> Command {
    require("python3");
    let mut command = node.command(&Vec::from_iter(wrapper.split(' ')));
    command.arg("--").args(words);
    command
}

#[test]
fn in_the_mixed_mode_a_server_finishes_its_job_and_the_rest_end_after_it() {
    let node = single(&Fleet::new());
    // The job ends only when the server tells it to, or by a signal for the group.
    let worker = r#"
import os, signal, subprocess as s
job, idle = s.Popen("cat", stdin=s.PIPE), s.Popen(["sh", "-c", "trap 'echo idle stopped; exit' TERM; echo pid $$; sleep 600 & wait"])
def drain(*_):
    job.communicate(); print("job", job.returncode, flush=True); os._exit(0)
signal.signal(signal.SIGTERM, drain); signal.signal(signal.SIGINT, drain)
print("ready", flush=True); idle.wait()
"#;
    for wrapper in WRAPPERS {
        for signal in [Signal::TERM, Signal::INT] {
            let wrapper = format!("{wrapper} --kill-mode mixed");
            let mut server =
                Process::start(&mut command(&node, &wrapper, &["python3", "-c", worker]));
            let idle = server.number("pid", 0);
            server.wait_for("ready");
            server.signal(signal);
            assert_eq!(server.exit_code(), Some(0));
            let output = server.output();
            assert!(output.contains("job 0\n"), "{output}");
            assert!(output.contains("idle stopped"), "{output}");
            assert!(
                !is_running(idle) && !output.contains("background"),
                "{output}"
            );
        }
    }
}

#[test]
fn the_mixed_mode_keeps_the_deadline_of_the_lease() {
    let node = single(&Fleet::new());
    let script = "sleep 600 & echo job $!; trap '' TERM; echo pid $$; wait";
    let wrapper = "lead job --lease 3s --kill-mode mixed";
    let lead = Process::start(&mut command(&node, wrapper, &["sh", "-c", script]));
    let processes = ["job", "pid"].map(|label| lead.number(label, 0));
    node.freeze();
    let frozen = Instant::now();
    processes.into_iter().for_each(wait_until_gone);
    // The lease, and as long again for a busy host to end the processes and for this test to see that.
    let took = frozen.elapsed();
    assert!(took < Duration::from_secs(6), "{took:?}");
}

#[test]
fn ignored_signals_reach_a_server_that_handles_them_and_stop_nothing_else() {
    let node = single(&Fleet::new());
    let start = |wrapper: &str, words: &[&str]| {
        let process = Process::start(&mut wrapped(
            &IN_BACKGROUND,
            &command(&node, wrapper, words),
        ));
        let pid = process.number("pid", 0);
        (process, pid)
    };
    for wrapper in WRAPPERS {
        let below_a_script = ["sh", "-c", r#"python3 -c "$0"; exit $?"#, SERVER];
        for words in [&["python3", "-c", SERVER][..], &below_a_script] {
            let (mut server, _) = start(wrapper, words);
            for (signal, name) in [(Signal::HUP, "got SIGHUP"), (Signal::INT, "got SIGINT")] {
                server.signal(signal);
                server.wait_for(name);
            }
            server.signal(Signal::QUIT);
            assert_eq!(server.exit_code(), Some(3), "{}", server.output());
        }

        // A shell can trap only the signals that it has not inherited as ignored or blocked.
        let script = "trap 'echo got USR1' USR1; echo pid $$; while :; do sleep 0.1; done";
        let (mut job, pid) = start(
            &format!("{wrapper} --stop-signal HUP"),
            &["sh", "-c", script],
        );
        for signal in [Signal::HUP, Signal::INT, Signal::QUIT, Signal::USR1] {
            job.signal(signal);
        }
        job.wait_for("got USR1");
        wait_for_tags(
            &node,
            &node,
            if wrapper.starts_with("run") {
                "role=web"
            } else {
                ""
            },
        );
        assert!(is_running(pid), "{}", job.output());
        job.signal(Signal::TERM);
        assert_eq!(job.exit_code(), Some(129), "{}", job.output());
    }
}

#[test]
fn in_tmux_ctrl_c_spares_the_server_that_a_script_has_put_in_the_background() {
    let fleet = Fleet::new();
    let node = single(&fleet);
    let script = format!(
        "$C {} -- python3 server.py &\n\
         trap 'kill -HUP $!' INT; while kill -0 $!; do sleep 0.1; done",
        WRAPPERS[0]
    );
    for (name, text) in [("server.py", SERVER), ("script", &script)] {
        fs::write(fleet.folder().join(name), text).unwrap();
    }
    let (convoke, mut shell) = (node.command(&[]), Command::new("env"));
    let program = format!("C={}", convoke.get_program().display());
    let variables = (convoke.get_envs()).filter_map(|(key, value)| Some((key, value?)));
    shell.arg("--chdir").arg(fleet.folder()).envs(variables);
    let terminal = Terminal::start(&fleet, shell.args([&program, "bash", "--norc", "-i"]));
    terminal.press(&["sh script", "Enter"]);
    let screen = terminal.shows("pid ");
    let server = screen.lines().find_map(|it| it.strip_prefix("pid "));
    terminal.press(&["C-c"]);
    terminal.shows("got SIGHUP");
    wait_for_tags(&node, &node, "role=web");
    signal(server.unwrap().parse().unwrap(), Signal::QUIT);
    assert!(!terminal.shows("got SIGQUIT").contains("SIGINT"));
}

#[test]
fn a_command_that_daemonizes_is_told_why_its_daemon_is_stopped() {
    let node = single(&Fleet::new());
    for wrapper in WRAPPERS {
        let run =
            |script: &str| convoke_tests::run(&mut command(&node, wrapper, &["sh", "-c", script]));
        let daemon = format!("setsid sh -c '{SERVICE}' &");
        (run(&daemon).expect_code(0)).expect_complaint(&["being stopped", "in the foreground"]);
        assert!(!run("true").expect_code(0).stderr.contains("foreground"));
    }
}
