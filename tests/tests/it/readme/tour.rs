//! Runs the README's tour in a network namespace, where its fixed ports are free.
//!
//! `convoke` commands run as printed. The test does the shell's job control, and replaces `sleep`
//! with the condition that the reader is waiting for. Any other command fails the test.

use convoke_tests::{Fleet, Host, Node, run};

use super::{read, repository};

#[test]
fn the_tour_runs_as_printed() {
    let readme = read(&repository().join("README.md"));
    let mut sections = readme.split("\n## ");
    let tour = sections.find(|section| section.starts_with("Quick tour"));
    let lines = tour.expect("the README has a Quick tour section").lines();

    let mut shell = Shell {
        jobs: Vec::new(),
        host: Host::new(),
        fleet: Fleet::new(),
    };
    for line in lines.filter_map(|line| line.strip_prefix("$ ")) {
        shell.execute(line);
    }
    assert!(shell.jobs.len() > 1, "the tour starts a cluster");
    for node in &mut shell.jobs {
        assert!(node.has_ended(), "the tour leaves {} running", node.name);
    }
}

struct Shell {
    jobs: Vec<Node>,
    host: Host,
    fleet: Fleet,
}

impl Shell {
    fn execute(&mut self, line: &str) {
        let special = ['\'', '"', '\\', '$', '|', ';', '<', '>', '#', '*', '~'];
        assert!(!line.contains(special), "unsupported shell syntax: {line}");
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["convoke", "start", "--node-name", name, args @ .., "&"] => {
                let launch = self.fleet.launch_named(name).args(args);
                self.jobs.push(launch.on(&self.host).start());
            }
            ["convoke", args @ ..] => {
                let result = run(&mut self.host.wrap(&self.fleet.command(args)));
                assert_eq!(result.code, Some(0), "$ {line}\n{result:#?}");
            }
            ["kill", "-9", job] => self.crash(job),
            ["kill", jobs @ ..] => {
                for job in jobs {
                    assert_eq!(self.job(job).terminate().0, Some(0), "$ {line}");
                }
            }
            // Starts and crashes have already waited for their effects.
            ["sleep", _] => {}
            _ => panic!("unsupported command: {line}"),
        }
    }

    fn crash(&mut self, job: &str) {
        Node::wait_until_one(&self.jobs.iter().collect::<Vec<_>>());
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
