//! Handlers in Serf's style, compared with Debian's `serf`.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Child, Command, Stdio};

use convoke_tests::{Fleet, Node, eventually, run};
use serde_json::json;

use super::handlers::script;
use super::{output, wait_for_text};

/// A handler that appends its variables and input to the log in one write. It masks Lamport times,
/// which differ by design.
const RECORD: &str = r#"
{ env | grep ^SERF_ | sed 's/_LTIME=[0-9][0-9]*$/_LTIME=N/' | sort; echo input:; cat; echo :end; } > record$$
cat record$$ >> log
echo out; echo err >&2"#;

enum Agent {
    Serf(Child, String),
    Convoke(Box<Node>),
}

impl Agent {
    /// Both kinds of agent are configured from the same Serf configuration file. Only the first
    /// agent has the handler.
    fn start(fleet: &Fleet, n: u8, is_serf: bool) -> Self {
        let (name, ip) = (format!("host{n}.invalid"), fleet.address(n));
        let (rpc, file) = (format!("{ip}:7373"), format!("{n}.json"));
        let handlers = Vec::from_iter(
            (n == 1).then(|| format!("true && {}", script(fleet, "record", RECORD))),
        );
        let config = json!({
            "node_name": name, "bind": format!("{ip}:7946"), "rpc_addr": rpc,
            "tags": {"role": format!("web{n}"), "data-center": "a\tb"},
            "start_join": Vec::from_iter((n > 1).then(|| fleet.address(1))),
            "tombstone_timeout": "8s", "reconnect_timeout": "8s",
            "event_handlers": handlers,
        });
        fs::write(fleet.folder().join(&file), config.to_string()).expect("a writable folder");
        if is_serf {
            convoke_tests::require("serf");
            let mut serf = Command::new("serf");
            serf.args(["agent", "-config-file", &file]);
            let serf = serf.current_dir(fleet.folder()).stdout(Stdio::null());
            return Self::Serf(serf.spawn().expect("serf is installed"), rpc);
        }
        let (imported, file) = (
            fleet.convoke(&["config", "import", &file]),
            format!("{n}.toml"),
        );
        fs::write(fleet.folder().join(&file), &imported.expect_code(0).stdout)
            .expect("a writable folder");
        let launch = fleet.launch_named(&format!("convoke@{name}"));
        Self::Convoke(launch.args(&["--config", &file]).start().into())
    }

    /// Runs a command that is given in Convoke's syntax, and translates it for a Serf agent.
    fn run(&self, words: &[&str]) -> String {
        let rpc = match self {
            Self::Convoke(node) => return output(node, words),
            Self::Serf(_, rpc) => rpc,
        };
        let words = match words {
            ["stop"] => &["leave"],
            ["tags", "set", tag] => &["tags", "-set", tag][..],
            same => same,
        };
        let done = run(Command::new("serf").args(words).env("SERF_RPC_ADDR", rpc));
        done.expect_code(0).stdout.clone()
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if let Self::Serf(child, _) = self {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

/// The finished handler runs in a log. A run for several members is split into one per member, and
/// each member's tags are sorted.
fn runs(log: &str, is_serf: bool) -> Vec<String> {
    let (mut runs, mut updates) = (Vec::new(), BTreeSet::new());
    let finished = log
        .split_inclusive(":end\n")
        .filter_map(|run| run.strip_suffix(":end\n"));
    for run in finished {
        let (variables, input) = run.split_once("input:\n").expect("the script writes it");
        if !variables.contains("SERF_EVENT=member-") {
            runs.push(run.to_owned());
            continue;
        }
        for line in input.split_inclusive('\n') {
            let fields = line.strip_suffix('\n').and_then(|it| it.rsplit_once('\t'));
            let (member, tags) = fields.expect("a whole line with tabs");
            let line = format!("{member}\t{:?}", BTreeSet::from_iter(tags.split(',')));
            // Serf repeats a member's last update with every later batch.
            let is_repeat = variables.contains("member-update") && !updates.insert(line.clone());
            if !(is_serf && is_repeat) {
                runs.push(format!("{variables}{line}"));
            }
        }
    }
    runs
}

/// Takes a cluster through a fixed scenario, and returns what the handler recorded, with the
/// fleet's addresses masked.
fn history(is_serf: bool) -> Vec<String> {
    let (fleet, mut count) = (Fleet::new(), 0);
    let block = fleet.address(0).to_string();
    let mut next_run = || {
        count += 1;
        eventually(&format!("run {count} (serf: {is_serf})"), || {
            let log = fs::read_to_string(fleet.folder().join("log")).unwrap_or_default();
            let runs = runs(&log.replace(block.trim_end_matches('0'), "IP."), is_serf);
            (runs.len() >= count).then_some(runs).ok_or(log)
        })
    };
    let first = Agent::start(&fleet, 1, is_serf);
    next_run();
    let second = Agent::start(&fleet, 2, is_serf);
    next_run();
    for (agent, words) in [
        (&second, &["tags", "set", "load=high"][..]),
        (&first, &["tags", "set", "role=lb"]),
        (&second, &["event", "deploy", "v1 $(x)"]),
        (&second, &["event", "lines", "a\nb\n"]),
        (&second, &["event", "empty"]),
        (&second, &["query", "load", "now"]),
        (&second, &["stop"]),
    ] {
        let printed = agent.run(words);
        let has_both_streams = printed.replace("\\n", "\n").contains("out\nerr");
        assert_eq!(has_both_streams, words[0] == "query", "{printed}");
        next_run();
    }
    // The member that left is reaped.
    next_run();
    let third = Agent::start(&fleet, 3, is_serf);
    next_run();
    drop(third);
    next_run()
}

#[test]
fn one_script_gets_the_same_input_as_under_serf() {
    let under_serf = std::thread::spawn(|| history(true));
    let under_convoke = std::thread::spawn(|| history(false));
    let (under_serf, under_convoke) = (under_serf.join(), under_convoke.join());
    let log = under_convoke.unwrap();
    assert_eq!(log, under_serf.unwrap());
    let log = log.concat();
    for event in ["join", "update", "leave", "reap", "failed"] {
        assert!(
            log.contains(&format!("SERF_EVENT=member-{event}\n")),
            "{log}"
        );
    }
}

#[test]
fn scripts_take_turns_in_the_order_of_their_events() {
    let fleet = Fleet::new();
    let node = fleet.launch(1).args(&[
        "--handler",
        "serf:user:slow=sleep 1; echo slow >> log",
        "--handler",
        "serf:member-failed,user:fast=echo $SERF_EVENT $SERF_SELF_NAME >> log",
    ]);
    let node = node.start();
    output(&node, &["event", "slow"]);
    output(&node, &["event", "fast"]);
    let log = wait_for_text(&fleet.folder().join("log"), "user");
    assert_eq!(log, format!("slow\nuser {}\n", node.name));
}

#[test]
fn an_agent_that_is_left_alone_sees_its_peers_leave_and_never_itself() {
    let fleet = Fleet::new();
    let handler = "serf:member-join,member-leave=echo $SERF_EVENT $(cut -f1) >> log";
    let peer = fleet.launch(1).start();
    let mut node = fleet.launch(2).args(&["--handler", handler]).start();
    let log = || fs::read_to_string(fleet.folder().join("log")).unwrap_or_default();
    let mut expected = format!("member-join {}\n", node.name);
    let mut expect = |event: &str| {
        expected = format!("{expected}member-{event} {}\n", peer.name);
        eventually(&expected, || (log() == expected).ok_or_else(log));
    };
    let join = || {
        node.join(&peer.name);
        Node::wait_until_one(&[&peer, &node]);
    };
    for (by, words) in [
        (&node, &["cluster", "leave"][..]),
        (&peer, &["cluster", "force-leave", &node.name]),
    ] {
        join();
        expect("join");
        output(by, words);
        expect("leave");
    }
    join();
    expect("join");
    assert_eq!(node.terminate().0, Some(0));
    assert_eq!(log(), expected);
}
