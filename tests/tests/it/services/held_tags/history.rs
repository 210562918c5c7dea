//! Seeded histories of killed and frozen commands, clients and agents.
//!
//! Invariant: once the faults have been noticed, every working agent sees a tag on a running member
//! if and only if the service's command, its `run` process and its agent all work.

use convoke_tests::{Fleet, Node, eventually, rounds};
use rustix::process::Signal;

use super::{signal, tags};
use crate::services::elections::{Process, wait_until_gone};

const AGENTS: usize = 3;
/// Service `n` belongs to agent `n % AGENTS`.
const SERVICES: usize = 5;

struct Service {
    client: Process,
    command: u64,
    is_client_frozen: bool,
    is_command_frozen: bool,
    is_command_killed: bool,
}

struct History {
    fleet: Fleet,
    agents: Vec<Node>,
    /// The agent that is frozen or has exited. There is at most one at a time.
    faulty: Option<usize>,
    services: [Option<Service>; SERVICES],
}

#[test]
fn seeded_faults_leave_no_tag_without_its_holder() {
    for seed in 1..=rounds(1, 10) as u64 {
        let (fleet, mut rng) = (Fleet::new(), fastrand::Rng::with_seed(seed));
        let launch = |n| fleet.launch(n).env("CONVOKE_DETECTOR_PROFILE", "local");
        let agents = Node::start_all((1..=AGENTS as u8).map(launch));
        Node::form_cluster(&agents);
        let mut history = History {
            fleet,
            agents,
            faulty: None,
            services: Default::default(),
        };
        (0..SERVICES).for_each(|n| history.start(n));
        for _ in 0..15 {
            let steps = Vec::from_iter((0..rng.u8(1..=4)).map(|_| history.step(&mut rng)));
            eventually(&format!("seed {seed}, after {steps:?}"), || history.check());
        }
        history.repair_agent();
        eventually(&format!("seed {seed}, at the end"), || history.check());
    }
}

impl History {
    fn start(&mut self, n: usize) {
        let file = self.fleet.folder().join(format!("pid{n}"));
        let (file, tag) = (file.display(), format!("s{n}=1"));
        let is_sleeping = format!("sh -c 'read pid < {file}; grep -q sleeping /proc/$pid/status'");
        let mut run = self.agents[n % AGENTS].command(&["run", "--tag", &tag, "--ttl", "2s"]);
        run.args(["--check-command", &is_sleeping, "--check-interval", "500ms"]);
        let script = format!("echo $$ > {file}; {}", super::SERVICE);
        run.args(["--check-passes", "1", "--check-failures", "2"]);
        let client = Process::start(run.args(["--", "sh", "-c", &script]));
        self.services[n] = Some(Service {
            command: client.number("pid", 0),
            client,
            is_client_frozen: false,
            is_command_frozen: false,
            is_command_killed: false,
        });
    }

    fn step(&mut self, rng: &mut fastrand::Rng) -> String {
        let n = rng.usize(..SERVICES);
        let toggle = |is_frozen: &mut bool| match std::mem::replace(is_frozen, !*is_frozen) {
            true => Signal::CONT,
            false => Signal::STOP,
        };
        let action = match (rng.u8(..8), &mut self.services[n]) {
            (0 | 1, _) => self.disturb_agent(n % AGENTS, rng),
            (_, None) if self.faulty == Some(n % AGENTS) => self.repair_agent(),
            (_, None) => {
                self.start(n);
                "start"
            }
            (2, Some(it)) if !it.is_command_killed => {
                signal(it.command, Signal::KILL);
                it.is_command_killed = true;
                "kill the command"
            }
            (3 | 4, Some(it)) if !it.is_command_killed => {
                signal(it.command, toggle(&mut it.is_command_frozen));
                "freeze or thaw the command"
            }
            (5, Some(it)) => {
                it.client.signal(Signal::KILL);
                wait_until_gone(it.command);
                self.services[n] = None;
                "kill the client"
            }
            (_, Some(it)) => {
                it.client.signal(toggle(&mut it.is_client_frozen));
                "freeze or thaw the client"
            }
        };
        let has_ended = |it: &mut Service| it.is_command_killed && !it.is_client_frozen;
        if let Some(mut ended) = self.services[n].take_if(has_ended) {
            assert_eq!(ended.client.exit_code(), Some(137));
        }
        format!("{n}: {action}")
    }

    fn disturb_agent(&mut self, n: usize, rng: &mut fastrand::Rng) -> &'static str {
        if self.faulty.is_some() {
            return self.repair_agent();
        }
        self.faulty = Some(n);
        let action = ["kill the agent", "stop the agent", "freeze the agent"][rng.usize(..3)];
        match action {
            "kill the agent" => self.agents[n].kill(),
            "stop the agent" => assert_eq!(self.agents[n].terminate().0, Some(0)),
            _ => self.agents[n].freeze(),
        }
        action
    }

    fn repair_agent(&mut self) -> &'static str {
        if let Some(agent) = self.faulty.take().map(|n| &mut self.agents[n]) {
            match agent.has_ended() {
                true => agent.restart(),
                false => agent.thaw(),
            }
        }
        "repair the agent"
    }

    fn check(&self) -> Result<(), String> {
        let works =
            |it: &Service| !(it.is_client_frozen || it.is_command_frozen || it.is_command_killed);
        for (number, member) in self.agents.iter().enumerate() {
            let own = (number..SERVICES).step_by(AGENTS);
            let held = own.filter(|n| self.services[*n].as_ref().is_some_and(works));
            let held = Vec::from_iter(held.map(|n| format!("s{n}=1"))).join(" ");
            let expected = (self.faulty != Some(number)).then_some(held);
            for observer in (0..AGENTS).filter(|n| self.faulty != Some(*n)) {
                let seen = tags(&self.agents[observer], member)?;
                if seen != expected {
                    return Err(format!(
                        "{observer} sees {seen:?} on {number}, not {expected:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}
