//! An operator who takes every printed step literally, unless its sentence has an untrue caution.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use convoke_tests::{Network, Node, eventually, run};

use super::incident::{Incident, RULE};
use crate::services::elections::{Process, wrapped};
use crate::services::output;

pub(super) const GONE: &str = "permanently gone";
pub(super) const NOWHERE_ELSE: &str = "the cluster runs nowhere else";
pub(super) const ONLY_COPY: &str = "the cluster has never had these keys";
pub(super) const DISPENSABLE: &str = "can be given up";
pub(super) const NETWORK_WORKS: &str = "the network works again";
pub(super) const JOINED: &str = "has joined the cluster of its seeds";

/// The caution of a join to the node of this host.
pub(super) fn kept(n: u8) -> String {
    format!("{} is in the cluster that you keep", Network::name(n))
}

const RISKY_COMMANDS: [&str; 4] = [
    "convoke cluster join",
    "convoke cluster force-leave",
    "convoke cluster discovery enable",
    "convoke kv import",
];

impl Incident {
    /// Follows the advice that was read on a host, and returns what its commands print.
    #[track_caller]
    pub(super) fn follow(&mut self, read_on: u8, advice: &str, untrue: &[&str]) -> String {
        let this_node = self
            .named_after("The remedies are for", advice)
            .unwrap_or(read_on);
        let sentences = advice.lines().flat_map(|line| line.split(". "));
        // Several conditions may advise the same step.
        let mut seen = BTreeSet::new();
        let mut printed = String::new();
        for sentence in sentences.filter(|it| !untrue.iter().any(|caution| it.contains(caution))) {
            if seen.insert(sentence.split('`').nth(1).unwrap_or(sentence)) {
                let host = self.named_after("` on", sentence).unwrap_or(this_node);
                printed += &self.take(host, sentence);
            }
        }
        printed
    }

    /// Follows all remedies of a node, once it has these conditions.
    #[track_caller]
    pub(super) fn follow_status(&mut self, n: u8, ids: &[&str], untrue: &[&str]) -> String {
        self.follow(n, &self.remedies(n, ids), untrue)
    }

    fn named_after(&self, words: &str, text: &str) -> Option<u8> {
        let is_named = |n: &u8| text.contains(&format!("{words} {}", self[*n].name));
        self.nodes.keys().copied().find(is_named)
    }

    #[track_caller]
    fn take(&mut self, n: u8, sentence: &str) -> String {
        let between = |start, end| Some(sentence.split_once(start)?.1.split_once(end)?.0);
        if let Some(start) = RISKY_COMMANDS.iter().find(|it| sentence.contains(**it)) {
            return run_printed(&self[n], sentence, start);
        }
        if let Some(rule) = between("set cluster.quorum to \"", "\"") {
            self[n].terminate();
            self[n].restart_as(|launch| launch.env(RULE, rule));
        } else if sentence.contains("move aside everything in the data directory") {
            self[n].terminate();
            move_aside(&self[n].data_dir());
        } else if let Some(dir) = between("move aside everything in ", " on ") {
            move_aside(Path::new(dir));
        } else if sentence.contains("`mv ") {
            self.run_each(n, sentence);
        }
        String::new()
    }

    /// Runs the sentence's commands in a shell, as they are printed. One that starts a node keeps running
    /// until the next has succeeded.
    fn run_each(&self, n: u8, sentence: &str) {
        let shell = |printed: &str| {
            let script = format!(
                "convoke() {{ exec \"$0\" \"$@\"; }}; cd {:?}; {printed}",
                self.folder.path()
            );
            let command = wrapped(&["sh", "-c", &script], &self.launch(n).command(&[]));
            self.network.host(n).wrap(&command)
        };
        let mut commands = sentence.split('`').skip(1).step_by(2);
        while let Some(printed) = commands.next() {
            if !printed.starts_with("convoke start ") {
                run(&mut shell(printed)).expect_code(0);
                continue;
            }
            let old = Process::start(&mut shell(printed));
            let mut list = shell(commands.next().expect(sentence));
            eventually("the old node lists its keys", || {
                let has_listed = run(&mut list).code == Some(0);
                has_listed.ok_or_else(|| old.output())
            });
        }
    }
}

/// Runs the command in `text` that begins with `start` on the node, and returns its output.
#[track_caller]
pub(crate) fn run_printed(node: &Node, text: &str, start: &str) -> String {
    let printed = text.split('`').find(|part| part.starts_with(start));
    let words = arguments(printed.unwrap_or_else(|| panic!("no `{start}` in {text}")));
    output(node, &words.iter().map(String::as_str).collect::<Vec<_>>())
}

fn arguments(command: &str) -> Vec<String> {
    shlex::split(command).expect(command).split_off(1)
}

/// Moves a directory to the place that an operator would choose, where it must cause no warning.
pub(super) fn move_aside(dir: &Path) {
    fs::rename(dir, format!("{}.old", dir.display())).expect("the directory exists");
}
