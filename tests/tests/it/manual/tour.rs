//! Runs the README's tour in a network namespace, where its fixed ports are free.
//!
//! `convoke` commands run as printed. The test does the shell's job control, and replaces `sleep`
//! with the condition that the reader is waiting for. Any other command fails the test.

use std::assert_matches;
use std::path::Path;

use convoke_tests::{Fleet, Host, Node, eventually, run};
use serde_json::{Value, json};

use super::{read, repository};

#[test]
fn the_tour_runs_as_printed() {
    let readme = read(&repository().join("README.md"));
    let mut sections = readme.split("\n## ");
    let tour = sections.find(|section| section.starts_with("Quick tour"));
    let tour = tour.expect("the README has a Quick tour section");

    let mut shell = Shell {
        jobs: Vec::new(),
        has_waited: false,
        host: Host::new(),
        fleet: Fleet::new(),
    };
    for step in tour.split("\n$ ").skip(1) {
        let mut lines = step.lines().take_while(|line| *line != "```");
        let command = lines.next().expect("a command follows the prompt");
        shell.execute(
            command,
            &String::from_iter(lines.flat_map(|line| [line, "\n"])),
        );
    }
    assert!(shell.jobs.len() > 1, "the tour starts a cluster");
    shell.expect_jobs_ended();
    for folder in shell.jobs.iter().map(Node::data_dir) {
        assert!(!folder.exists(), "the tour leaves {}", folder.display());
    }
    assert!(shell.fleet.folder().join("config/convoke/secret").exists());

    // The reader's next node has another name, and must find no trace of the tour.
    let next = shell.fleet.launch(1).on(&shell.host).start();
    eventually("the next node reports no condition", || {
        let status = next.convoke(&["cluster", "status"]).stdout;
        let is_clean = status.contains("Conditions:  none");
        is_clean.ok_or(status)
    });
}

struct Shell {
    jobs: Vec<Node>,
    /// Whether `wait` has run. Before that, a stopping node may still write to its directory.
    has_waited: bool,
    host: Host,
    fleet: Fleet,
}

impl Shell {
    fn execute(&mut self, line: &str, printed: &str) {
        let line = &line.replace(" ~/", &format!(" {}/", self.fleet.folder().display()));
        let special = ['\'', '"', '\\', '$', '|', ';', '<', '>', '#', '*', '~'];
        assert!(!line.contains(special), "unsupported shell syntax: {line}");
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["convoke", "start", "--node-name", name, args @ .., "&"] => {
                let launch = self.fleet.launch_named(name).args(args);
                let node = launch.on(&self.host).start();
                node.wait_for_log(&[&address(self.jobs.len() + 1)]);
                node.wait_for_log(&[&node.data_dir().display().to_string()]);
                self.jobs.push(node);
            }
            ["convoke", args @ ..] => {
                let result = run(&mut self.host.wrap(&self.fleet.command(args)));
                assert_eq!(result.code, Some(0), "$ {line}\n{result:#?}");
                // The other commands print times.
                if args.contains(&"join") {
                    assert_eq!(result.stdout, printed, "$ {line}");
                } else if args.contains(&"dashboard") {
                    let link = printed.replace('…', &self.jobs[0].http_token());
                    assert_eq!(result.stdout, link, "$ {line}");
                }
            }
            ["kill", "-9", job] => self.crash(job),
            ["kill", jobs @ ..] => {
                for job in jobs {
                    assert_eq!(self.job(job).terminate().0, Some(0), "$ {line}");
                }
            }
            ["wait"] => {
                self.expect_jobs_ended();
                self.has_waited = true;
            }
            ["rm", "-r", folders @ ..] => {
                assert!(self.has_waited, "the nodes may still run: {line}");
                for folder in folders.iter().map(Path::new) {
                    let is_own = self.jobs.iter().any(|node| node.data_dir() == folder);
                    assert!(is_own, "$ {line}");
                    std::fs::remove_dir_all(folder).expect(line);
                }
            }
            // No need to sleep: the steps that start or kill a node have already waited for their
            // effects.
            ["sleep", _] => {}
            _ => panic!("unsupported command: {line}"),
        }
    }

    fn expect_jobs_ended(&mut self) {
        for node in &mut self.jobs {
            assert!(node.has_ended(), "the tour leaves {} running", node.name);
        }
    }

    fn crash(&mut self, job: &str) {
        Node::wait_until_one(&self.jobs.iter().collect::<Vec<_>>());
        expect_status(&self.jobs);
        let name = self.job(job).name.clone();
        self.job(job).kill();
        for peer in self.jobs.iter().filter(|peer| peer.name != name) {
            peer.wait_for_state(&name, "failed");
        }
    }

    fn job(&mut self, word: &str) -> &mut Node {
        let number: Option<usize> = word.strip_prefix('%').and_then(|n| n.parse().ok());
        &mut self.jobs[number.expect("a job is written %N") - 1]
    }
}

/// The gossip address of the tour's node `n`.
fn address(n: usize) -> String {
    format!("127.0.0.1:{}", 4370 + n)
}

/// Checks the values that `cluster status --json` shows for the whole cluster.
fn expect_status(nodes: &[Node]) {
    let asked = nodes.last().expect("the tour starts a cluster");
    let status = eventually("the cluster has quorum", || {
        let run = asked.convoke(&["cluster", "status", "--json"]);
        let status: Value = run.expect_code(0).stdout.parse().expect("JSON");
        let has_quorum = status["cluster"]["quorum"] == true;
        has_quorum.then_some(status).ok_or(run.stdout)
    });
    let names = Vec::from_iter(nodes.iter().map(|node| &node.name));
    assert_eq!(status["cluster"]["name"], "convoke");
    assert_eq!(status["cluster"]["size"], nodes.len());
    assert_eq!(status["cluster"]["partition"], Value::Null);
    assert_eq!(status["local"], asked.name);
    assert_eq!(status["running_nodes"], json!(names));
    for (place, name) in names.into_iter().enumerate() {
        let member = &status["members"][place];
        assert_eq!(member["name"], *name);
        assert_eq!(member["address"], address(place + 1));
        assert_eq!(member["tags"], json!({}));
        let state = member["state"].as_str();
        assert_matches!(state, Some("alive" | "suspect"), "{member}");
        // The first incarnation is the time in milliseconds since 1970.
        assert!(
            member["incarnation"].as_u64() > Some(1_700_000_000_000),
            "{member}"
        );
        let since = member["since"].as_str().expect("a time");
        assert!(
            since.len() == 24 && since.ends_with('Z') && &since[10..11] == "T",
            "{since}"
        );
        let rtt = &member["rtt_ms"];
        assert!(
            rtt.is_null() || rtt.as_f64().is_some_and(|ms| ms < 1000.0),
            "{member}"
        );
    }
}
