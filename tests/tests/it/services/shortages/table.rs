//! Each shortage hits an agent that uses every service. Afterwards, each service is used again.

use std::fs;
use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::Duration;

use convoke_tests::server::{Authority, Issued};
use convoke_tests::{Fleet, Launch, Node, eventually};

use super::{IDLE, PLENTY, Volume, limit, limit_threads, pid, setpriv, under};
use crate::security::{read, replace};
use crate::services::dns_interface::{server, wait_for_records};
use crate::services::{output, wait_for_output, wait_for_text};

const USER: u32 = 59_001;
/// How long the shortage continues after the agent has met it.
const SPAN: Duration = Duration::from_secs(2);
const CONFIGURATION: &str = r#"
handlers.run = ["user=tee -a handled", "query,call:echo=cat"]
[node.checks.web]
command = "test ! -e broken"
interval = "500ms"
passes = 1
failures = 1
tags = ["role=web"]
"#;

#[derive(Clone, Copy)]
enum Shortage {
    Threads,
    Descriptors,
    Space,
}

#[test]
fn every_service_outlasts_a_lack_of_threads() {
    every_service_outlasts(Shortage::Threads);
}

#[test]
#[ignore = "long: idles before the shortage"]
fn every_service_outlasts_a_lack_of_descriptors() {
    every_service_outlasts(Shortage::Descriptors);
}

#[test]
#[ignore = "long: idles before the shortage"]
fn every_service_outlasts_a_lack_of_space() {
    every_service_outlasts(Shortage::Space);
}

#[test]
#[ignore = "long: waits for the next look at the file"]
fn the_expected_size_follows_a_change_during_a_lack_of_descriptors() {
    let fleet = Fleet::new();
    let file = fleet.folder().join("convoke.toml");
    replace(&file, "cluster.expect = 1");
    let node = fleet.start(1);
    eventually("the node is ready", || node.ready());
    node.limit_descriptors(3);
    replace(&file, "cluster.expect = 2");
    sleep(SPAN);
    node.limit_descriptors(PLENTY as usize);
    node.wait_for_status_line(&["members_missing"]);
}

fn every_service_outlasts(shortage: Shortage) {
    let mut scene = Scene::start();
    scene.expect_changes(&scene.change("before"));
    scene.use_services("before");
    sleep(IDLE);

    let complaint = scene.begin(shortage);
    let changes = scene.change("during");
    let mut newcomer = seeded(&scene.fleet, scene.fleet.launch(3)).start();
    scene.agent.wait_for_log(&[complaint]);
    sleep(SPAN);
    scene.end(shortage);

    scene.expect_changes(&changes);
    scene.agent.wait_for_state(&newcomer.name, "alive");
    // Without the newcomer, an election needs the agent's vote.
    newcomer.terminate();
    scene.use_services("after");
    scene.expect_changes(&scene.change("after"));
    let handled = read(scene.fleet.folder().join("handled"));
    assert_eq!(handled, "before1 before2 during1 during2 after1 after2 ");
    fs::write(scene.fleet.folder().join("broken"), "").expect("our folder");
    scene.expect_web_servers(&[]);
    assert!(!scene.agent.log().contains("panicked"));
    assert_eq!(scene.agent.terminate().0, Some(0));
}

struct Scene {
    agent: Node,
    pid: u32,
    peer: Node,
    served: Issued,
    _authority: Authority,
    volume: Volume,
    fleet: Fleet,
}

/// What has changed around the agent.
struct Changes {
    round: &'static str,
    authority: Authority,
    /// The length of the agent's log before.
    logged: usize,
}

impl Scene {
    fn start() -> Self {
        let fleet = Fleet::new();
        let volume = Volume::mount(&fleet, "volume");
        let authority = Authority::new();
        let served = issue(&authority);
        fs::write(fleet.folder().join("agent.toml"), CONFIGURATION).expect("our folder");
        let peer = seeded(&fleet, fleet.launch(2)).start();
        let agent = under(&setpriv(USER), &fleet, seeded(&fleet, server(&fleet)))
            .with_https(&served)
            .env(
                "CONVOKE_NODE_DATA_DIR",
                volume.0.join("data").to_string_lossy(),
            )
            .args(&["--config", "agent.toml"])
            .start();
        for node in [&agent, &peer] {
            eventually("the node is ready", || node.ready());
        }
        Self {
            pid: pid(&agent),
            agent,
            peer,
            served,
            _authority: authority,
            volume,
            fleet,
        }
    }

    /// Returns what the agent logs once it has met the shortage.
    fn begin(&self, shortage: Shortage) -> &'static str {
        match shortage {
            Shortage::Threads => {
                limit_threads(USER, self.pid, 1);
                "Resource temporarily unavailable"
            }
            Shortage::Descriptors => {
                limit(USER, self.pid, "nofile", 3);
                "cannot reload the HTTPS certificate"
            }
            Shortage::Space => {
                self.volume.fill();
                "the disk is full"
            }
        }
    }

    fn end(&self, shortage: Shortage) {
        match shortage {
            Shortage::Threads => limit_threads(USER, self.pid, PLENTY),
            Shortage::Descriptors => limit(USER, self.pid, "nofile", PLENTY),
            Shortage::Space => self.volume.free(),
        }
    }

    /// Gives the agent work without a request to it: a key, events, a certificate and a secret.
    fn change(&self, round: &'static str) -> Changes {
        let logged = self.agent.log().len();
        // An agent with a full disk confirms no write.
        let value = round.repeat(1000);
        output(
            &self.peer,
            &["kv", "put", "theirs", &value, "--without-quorum"],
        );
        for n in 1..=2 {
            output(&self.peer, &["event", "deploy", &format!("{round}{n} ")]);
        }
        let authority = Authority::new();
        let renewed = issue(&authority);
        replace(&self.served.key, read(&renewed.key));
        replace(&self.served.certificate, read(&renewed.certificate));
        let folder = self.fleet.folder();
        self.fleet
            .convoke(&["secret", "generate", "--out", round])
            .expect_code(0);
        let secrets = folder.join("config/convoke/secret");
        replace(&secrets, read(&secrets) + &read(folder.join(round)));
        Changes {
            round,
            authority,
            logged,
        }
    }

    fn expect_changes(&self, changes: &Changes) {
        let round = changes.round;
        wait_for_output(&self.agent, &["kv", "get", "theirs"], &round.repeat(1000));
        wait_for_text(&self.fleet.folder().join("handled"), &format!("{round}2"));
        let url = format!("https://{}", self.agent.http_address());
        let ca = changes.authority.certificate().display().to_string();
        eventually("the agent is ready, and has the new certificate", || {
            let run = self
                .fleet
                .convoke(&["health", "--url", &url, "--ca-file", &ca]);
            (run.code == Some(0)).ok_or(run.stderr)
        });
        eventually("the secrets are reloaded", || {
            let log = self.agent.log().split_off(changes.logged);
            log.find("credentials reloaded").ok_or(log)
        });
    }

    fn use_services(&self, round: &str) {
        let Self { agent, peer, .. } = self;
        output(agent, &["kv", "put", "ours", round]);
        wait_for_output(peer, &["kv", "get", "ours"], round);
        output(agent, &["tags", "set", &format!("round={round}")]);
        output(agent, &["run", "--tag", "job=1", "--", "true"]);
        output(agent, &["lead", round, "--", "true"]);
        assert!(output(peer, &["query", "echo", round]).contains(round));
        assert!(output(peer, &["call", &agent.name, "echo", round]).contains(round));
        self.expect_web_servers(&[1]);
    }

    fn expect_web_servers(&self, members: &[u8]) {
        let address = |n| self.fleet.address(n).to_string();
        wait_for_records(&self.fleet, "web.role.tag.convoke", members, address);
    }
}

fn seeded(fleet: &Fleet, launch: Launch) -> Launch {
    launch
        .unhurried()
        .args(&["--seed", &fleet.name(1), "--seed", &fleet.name(2)])
}

fn issue(authority: &Authority) -> Issued {
    authority.issue("served", Some(Ipv4Addr::LOCALHOST.into()))
}
