//! Seeded histories of faults, during which commands append their tokens to one file.
//!
//! Each command appends continuously, so if two commands overlap, a lower token follows a higher one.

use std::fs;
use std::time::Duration;

use convoke_tests::{Cut, Network, Node, eventually, rounds, throughout};
use fastrand::Rng;
use rustix::process::Signal;

use super::Process;

const NODES: usize = 3;
const LEASE_MS: u64 = 2000;

/// A fault applies to the current leader, except for `ReplaceAll` and `RestartAll`.
#[derive(Clone, Copy, Debug)]
enum Fault {
    KillAgent,
    KillLead,
    StopLead,
    PauseAgent,
    PauseLead,
    Isolate,
    /// Drops only what the leader sends, or only what it receives.
    CutOneWay,
    /// Replaces every node in turn by one with an empty data directory.
    ReplaceAll,
    RestartAll,
}

#[test]
fn seeded_histories_have_no_overlap_and_no_falling_token() {
    let number = |name| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse().expect(name))
    };
    let first = number("HISTORY_FIRST_SEED").unwrap_or(0);
    for seed in first..first + number("HISTORY_SEEDS").unwrap_or(rounds(1, 10) as u64) {
        History::start(seed).run();
    }
}

#[test]
fn the_check_finds_an_overlap_and_a_shared_token() {
    assert_eq!(check("1 0\n1 0\n5 2\n").map(|entries| entries.len()), Ok(3));
    for text in ["1 0\n5 2\n1 0\n", "1 0\n1 2\n", "1 0\n 2\n"] {
        assert!(check(text).is_err(), "{text}");
    }
}

/// Returns the token and node of each line. Fails if a token decreases or two nodes use the same token.
fn check(text: &str) -> Result<Vec<(u64, usize)>, String> {
    let mut entries: Vec<(u64, usize)> = Vec::new();
    for line in text
        .split_inclusive('\n')
        .filter_map(|line| line.strip_suffix('\n'))
    {
        let entry = line
            .split_once(' ')
            .and_then(|(token, node)| token.parse().ok().zip(node.parse().ok()));
        let entry = entry.ok_or(format!("malformed line {line:?}"))?;
        match entries.last() {
            Some(last) if *last != entry && last.0 >= entry.0 => {
                return Err(format!(
                    "line {}: {entry:?} follows {last:?}",
                    entries.len() + 1
                ));
            }
            _ => entries.push(entry),
        }
    }
    Ok(entries)
}

struct History {
    seed: u64,
    rng: Rng,
    /// The faults so far, with their victims.
    done: Vec<(Fault, usize)>,
    leads: Vec<Process>,
    nodes: Vec<Node>,
    network: Network,
    file: tempfile::TempPath,
}

impl History {
    fn start(seed: u64) -> Self {
        let network = Network::new(NODES as u8);
        let seeds = Vec::from_iter((1..=NODES as u8).map(Network::name)).join(",");
        let launch = |n| {
            network
                .launch(n)
                .args(&["--seed", &seeds, "--set", "node.drain_timeout=3s"])
        };
        let mut history = Self {
            seed,
            rng: Rng::with_seed(seed),
            done: Vec::new(),
            leads: Vec::new(),
            nodes: Node::start_all((1..=NODES as u8).map(launch)),
            network,
            file: tempfile::NamedTempFile::new()
                .expect("the folder is writable")
                .into_temp_path(),
        };
        history.leads = (0..NODES).map(|n| history.lead(n)).collect();
        history
    }

    fn lead(&self, n: usize) -> Process {
        // Most commands ignore SIGTERM, and so write until the last moment.
        let trap = if (self.seed as usize + n).is_multiple_of(NODES) {
            ""
        } else {
            "trap '' TERM;"
        };
        let append = format!(
            r#"echo "$CONVOKE_FENCING_TOKEN {n}" >>'{}'"#,
            self.file.display()
        );
        let script = format!("{trap} while :; do {append}; sleep 0.02; done");
        // One node's command writes from a daemon process.
        let script = match (self.seed as usize + n) % NODES {
            1 => format!("setsid -f sh <<'END'\n{script}\nEND\nexec sleep 600"),
            _ => script,
        };
        Process::lead(&self.nodes[n], &format!("{LEASE_MS}ms"), &script)
    }

    fn run(mut self) {
        use Fault::*;
        let mut faults = [
            KillAgent, KillLead, StopLead, PauseAgent, PauseLead, Isolate, CutOneWay, ReplaceAll,
            RestartAll,
        ];
        self.rng.shuffle(&mut faults);
        for fault in faults {
            self.settle();
            self.pass(LEASE_MS / 2);
            let leader = self.wait_for_write(|_| true);
            self.done.push((fault, leader.1));
            self.apply(fault, leader);
        }
        self.settle();
        let mut grants = self.entries();
        grants.dedup();
        assert!(grants.len() > faults.len(), "{grants:?}");
    }

    fn apply(&mut self, fault: Fault, (token, n): (u64, usize)) {
        let (host, all) = (n as u8 + 1..=n as u8 + 1, 1..=NODES as u8);
        let is_successor = |entry: (u64, usize)| entry.1 != n;
        match fault {
            Fault::KillAgent => {
                self.nodes[n].kill();
                self.pass(2 * LEASE_MS);
                self.nodes[n].restart();
            }
            Fault::KillLead => self.leads[n] = self.lead(n),
            Fault::StopLead => {
                // A command that ignores SIGTERM would keep its lease, so SIGUSR1 follows to end the command.
                self.leads[n].signal(Signal::TERM);
                self.leads[n].signal(Signal::USR1);
                self.leads[n].exit_code();
                self.leads[n] = self.lead(n);
            }
            Fault::PauseAgent => {
                self.outlast(n, |it| it.nodes[n].freeze(), |it| it.nodes[n].thaw());
            }
            Fault::PauseLead => {
                self.outlast(
                    n,
                    |it| it.leads[n].signal(Signal::STOP),
                    |it| it.leads[n].signal(Signal::CONT),
                );
            }
            Fault::Isolate => self.outlast(
                n,
                |it| it.network.cut(&Cut::between(&host, &all)),
                |it| it.network.mend(),
            ),
            Fault::CutOneWay => {
                let (from, to) = if self.rng.bool() {
                    (&host, &all)
                } else {
                    (&all, &host)
                };
                self.network.cut(&Cut::one_way(from, to));
                self.wait_for_write(is_successor);
                self.network.mend();
            }
            Fault::ReplaceAll => (0..NODES).for_each(|step| self.replace((n + step) % NODES)),
            Fault::RestartAll => {
                let signal = if self.rng.bool() {
                    Signal::KILL
                } else {
                    Signal::TERM
                };
                self.nodes.iter().for_each(|node| node.signal(signal));
                self.nodes
                    .iter_mut()
                    .for_each(|node| _ = node.wait_until_ended());
                self.nodes.iter_mut().for_each(Node::restart);
            }
        }
        self.wait_for_write(|entry| entry.0 > token);
    }

    /// Applies a fault first for less than a lease, and then until another node leads.
    fn outlast(&mut self, n: usize, begin: impl Fn(&Self), end: impl Fn(&Self)) {
        begin(self);
        self.pass(LEASE_MS);
        end(self);
        self.pass(LEASE_MS / 4);
        begin(self);
        self.wait_for_write(|entry| entry.1 != n);
        end(self);
    }

    fn replace(&mut self, n: usize) {
        let signal = if self.rng.bool() {
            Signal::KILL
        } else {
            Signal::TERM
        };
        self.nodes[n].signal(signal);
        self.nodes[n].wait_until_ended();
        fs::remove_dir_all(self.nodes[n].data_dir()).expect("the data directory is ours");
        self.nodes[n].restart();
        self.settle();
    }

    /// Waits until every node is a voter and safe to stop, and a leader's command is writing.
    fn settle(&self) {
        Node::wait_until_one(&Vec::from_iter(&self.nodes));
        Node::wait_until_voters(&self.nodes);
        for node in &self.nodes {
            eventually("a node may stop", || {
                let reply = node.api().send("GET /v1/safe-to-stop", "")?;
                (reply.status == 200).ok_or(reply.body)
            });
        }
        self.wait_for_write(|_| true);
    }

    /// Lets a random time pass.
    fn pass(&mut self, max_ms: u64) {
        let span = Duration::from_millis(self.rng.u64(..max_ms));
        throughout("the history is valid", span, || {
            check(&self.text()).map(drop)
        });
    }

    /// Waits for a new line that is `wanted`, and returns it.
    fn wait_for_write(&self, wanted: impl Fn((u64, usize)) -> bool) -> (u64, usize) {
        let before = self.entries().len();
        eventually("the expected command writes", || {
            let last = self.entries()[before..].last().copied();
            last.filter(|entry| wanted(*entry))
                .ok_or(format!("the last new line is {last:?}"))
        })
    }

    fn entries(&self) -> Vec<(u64, usize)> {
        check(&self.text()).unwrap_or_else(|violation| panic!("{violation}"))
    }

    fn text(&self) -> String {
        fs::read_to_string(&self.file).expect("the commands write text")
    }
}

impl Drop for History {
    fn drop(&mut self) {
        if std::thread::panicking() {
            use std::io::Write as _;
            let (seed, done) = (self.seed, &self.done);
            let outputs = Vec::from_iter(self.leads.iter().map(Process::output)).join("--\n");
            let _ = writeln!(
                std::io::stderr(),
                "failed after {done:?}; repeat with HISTORY_SEEDS=1 HISTORY_FIRST_SEED={seed}\n{outputs}"
            );
        }
    }
}
