//! Runs the `console` blocks of the pages that teach by example, on hosts at 10.0.0.1 and above.
//!
//! A command follows the prompt of its host, such as `host1$`, and must print what the page shows.
//! A comment starts the three hosts or changes the network. A reader waits between commands, so the
//! test repeats one that only reads until its output matches.

mod transcript;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use convoke_tests::{Cut, Launch, Network, artifact, eventually, run};
use rustix::process::Signal;

use self::transcript::Step;
use super::{read, repository};
use crate::services::elections::Process;

const HOSTS: u8 = 5;
/// The commands that change nothing.
const QUERIES: [&str; 7] = [
    "cluster status",
    "health",
    "kv get",
    "kv list",
    "members",
    "owner",
    "why",
];

#[test]
fn three_hosts_form_break_and_repair_a_cluster() {
    tell("cli/docs/three-hosts.md");
}

#[test]
fn members_are_added_removed_brought_back_and_replaced() {
    tell("cli/docs/members.md");
}

#[test]
fn quorum_is_lost_and_recovered() {
    tell("cli/docs/quorum.md");
}

#[test]
fn a_first_start_waits_for_a_silent_seed() {
    tell("cli/docs/first-start.md");
}

#[test]
fn a_partition_forms_and_heals() {
    tell("cli/docs/partitions.md");
}

#[test]
fn a_node_starts_stops_and_returns() {
    tell("cli/docs/lifecycle.md");
}

#[test]
fn keys_are_written_and_a_cut_off_host_refuses_a_write() {
    tell("cli/docs/kv.md");
}

#[test]
fn a_host_that_ran_alone_meets_a_cluster() {
    tell("core/docs/meetings.md");
}

#[test]
fn a_host_and_some_keys_move_to_another_cluster() {
    tell("cli/docs/moving-hosts.md");
}

/// Each `console` block of the guide's first section is one terminal.
#[test]
fn the_first_program_follows_the_members_and_stops_gracefully() {
    let guide = read(&repository().join("transport/docs/embedding.md"));
    let source = read(&repository().join("transport/examples/members.rs"));
    let (_, program) = source.split_once("\n\n").expect("a header");
    let section = guide.split("\n## ").nth(1).expect("a first section");
    assert!(section.contains(&format!("```rust,no_run\n{program}```")));

    let site = Site::new();
    let start = |block: &str| {
        let (arguments, rest) = block.split_once('\n').expect("a command");
        let mut example = Command::new(artifact("examples/members"));
        example.args(arguments.split(' ')).current_dir(site.home(1));
        example.envs(std::env::vars_os());
        let process = Process::start(&mut site.network.host(1).wrap(&example));
        process.wait_for("members: ");
        let (shown, _) = rest.split_once("```").expect("the block ends");
        (process, shown.to_owned())
    };
    let mut terminals: Vec<_> = section
        .split("$ cargo run -q ")
        .skip(1)
        .map(start)
        .collect();
    assert_eq!(terminals.len(), 2);
    terminals[0].0.wait_for("app2");
    for ((process, shown), signal) in terminals.iter_mut().rev().zip([Signal::TERM, Signal::INT]) {
        eventually(shown, || transcript::compare(shown, &process.output()));
        process.signal(signal);
        assert_eq!(process.exit_code(), Some(0), "{}", process.output());
    }
}

fn tell(page: &str) {
    let steps = transcript::steps(&read(&repository().join(page)));
    assert!(!steps.is_empty(), "{page} has no story");
    let mut site = Site::new();
    for step in steps {
        match step {
            Step::Comment(text) => site.follow_comment(&text),
            Step::Command { host, line, shown } => site.execute(host, &line, &shown),
        }
    }
}

/// Hosts that share a default secret, and the agent that each has started last.
struct Site {
    agents: BTreeMap<u8, Process>,
    launches: Vec<Launch>,
    network: Network,
}

impl Site {
    fn new() -> Self {
        let network = Network::new(HOSTS);
        for n in 1..=HOSTS {
            network
                .host(n)
                .ip(&format!("addr add 10.0.0.{n}/24 dev eth0\n"));
        }
        Self {
            agents: BTreeMap::new(),
            launches: (1..=HOSTS).map(|n| network.launch(n)).collect(),
            network,
        }
    }

    fn follow_comment(&mut self, comment: &str) {
        match comment {
            "Three hosts form a cluster." => self.start_three_hosts(),
            "The network cuts host3 off." => self.network.cut(&Cut::sides(&[1..=2, 3..=3])),
            "The network is repaired." => self.network.mend(),
            _ => panic!("unsupported comment: {comment}"),
        }
    }

    /// Runs the lines that "Three hosts" shows once for all pages.
    fn start_three_hosts(&mut self) {
        let seeds = "--seed 10.0.0.1,10.0.0.2,10.0.0.3";
        for host in 1..=3 {
            let name = format!("--node-name convoke@10.0.0.{host}");
            let line = format!("convoke start --cluster-name shop {name} {seeds} &");
            self.execute(host, &line, "");
        }
    }

    fn execute(&mut self, host: u8, line: &str, shown: &str) {
        let what = format!("host{host}$ {line}\n{shown}");
        let line = &line.replace("~/", &format!("{}/", self.home(host).display()));
        let special = ['\'', '"', '\\', '$', '|', ';', '<', '>', '#', '*', '~'];
        assert!(
            !line.replace(" > ", " ").contains(special),
            "unsupported shell syntax: {line}"
        );
        match line.split(' ').collect::<Vec<_>>().as_slice() {
            ["convoke", args @ .., "&"] => {
                let agent = Process::start(&mut self.convoke(host, args));
                agent.wait_for(" is started.");
                self.agents.insert(host, agent);
            }
            ["convoke", args @ .., ">", file] => {
                let result = run(&mut self.convoke(host, args));
                std::fs::write(file, &result.expect_code(0).stdout).expect(line);
            }
            ["rm", "-r", folder] if Path::new(folder).starts_with(self.home(host)) => {
                std::fs::remove_dir_all(folder).expect(line);
            }
            ["convoke", args @ ..] => {
                let attempt = || {
                    let result = run(&mut self.convoke(host, args));
                    transcript::compare(shown, &(result.stdout + &result.stderr))
                };
                if QUERIES.iter().any(|it| args.join(" ").starts_with(it)) {
                    eventually(&what, attempt);
                } else if let Err(output) = attempt() {
                    panic!("{what}but it printed:\n{output}");
                }
            }
            ["export", variable] => {
                let (name, value) = variable.split_once('=').expect(line);
                let launch = &mut self.launches[usize::from(host) - 1];
                *launch = launch.clone().env(name, value);
            }
            ["kill", "-9", "%1"] => drop(self.agents.remove(&host).expect("an agent runs")),
            ["scp", "-p", file, target] => {
                let target = target.trim_start_matches("10.0.0.").trim_end_matches(':');
                let target = self.home(target.parse().expect("a host's address"));
                let name = Path::new(file).file_name().expect(line);
                std::fs::copy(file, target.join(name)).expect(line);
            }
            _ => panic!("unsupported command: {line}"),
        }
    }

    fn convoke(&self, host: u8, args: &[&str]) -> Command {
        let command = self.launches[usize::from(host) - 1].command(args);
        self.network.host(host).wrap(&command)
    }

    fn home(&self, host: u8) -> PathBuf {
        let command = self.convoke(host, &[]);
        command.get_current_dir().expect("a home directory").into()
    }
}
