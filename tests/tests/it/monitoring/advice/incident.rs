//! A cluster with keys and a job that must never run twice.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::{Index, IndexMut};

use convoke_tests::{Launch, Network, Node, eventually};
use tempfile::TempDir;

use crate::monitoring::conditions::text;
use crate::services::elections::Process;
use crate::services::{output, wait_for_output};

pub(super) const RULE: &str = "CONVOKE_CLUSTER_QUORUM";
/// The conditions that may outlast an incident: the cluster has shrunk, or the machine is busy.
pub(super) const HARMLESS: [&str; 5] = [
    "no_margin",
    "members_missing",
    "static_quorum",
    "overloaded",
    "timers_late",
];

/// Its nodes are indexed by the numbers of their hosts.
pub(super) struct Incident {
    jobs: BTreeMap<u8, Process>,
    pub(super) nodes: BTreeMap<u8, Node>,
    pub(super) network: Network,
    pub(super) folder: TempDir,
    rule: &'static str,
}

impl Incident {
    /// Hosts without nodes.
    pub(super) fn new(hosts: u8, rule: &'static str) -> Self {
        Self {
            jobs: BTreeMap::new(),
            nodes: BTreeMap::new(),
            network: Network::new(hosts),
            folder: tempfile::tempdir().expect("the temporary folder is writable"),
            rule,
        }
    }

    /// A cluster of static seeds, with the old keys, and two spare hosts.
    pub(super) fn seeded(members: &[u8], rule: &'static str) -> Self {
        let mut incident = Self::new(members.len() as u8 + 2, rule);
        incident.form(members, |launch| with_seeds(launch, members));
        incident.begin_work();
        incident
    }

    pub(super) fn launch(&self, n: u8) -> Launch {
        self.network.launch(n).env(RULE, self.rule)
    }

    /// Starts a node without discovery.
    pub(super) fn start(&mut self, n: u8) -> &Node {
        self.nodes.insert(n, self.launch(n).start());
        &self[n]
    }

    /// Starts nodes that find each other.
    pub(super) fn form(&mut self, members: &[u8], change: impl Fn(Launch) -> Launch) {
        let nodes = Node::start_all(members.iter().map(|&n| change(self.launch(n))));
        Node::wait_until_voters(&nodes);
        self.nodes.extend(members.iter().copied().zip(nodes));
    }

    /// Gives all nodes the old keys, and lets them campaign for the job.
    pub(super) fn begin_work(&mut self) {
        output(&self[1], &["kv", "put", "retired", "yes"]);
        output(&self[1], &["kv", "put", "db", "old"]);
        for n in self.running() {
            wait_for_output(&self[n], &["kv", "get", "db"], "old");
            self.campaign(n);
        }
    }

    /// Changes one key and deletes the other, also on a side without quorum.
    pub(super) fn write_new_keys(&self, n: u8) {
        output(&self[n], &["kv", "delete", "retired", "--without-quorum"]);
        output(&self[n], &["kv", "put", "db", "new", "--without-quorum"]);
    }

    /// Does nothing under a rule that has no elections.
    pub(super) fn campaign(&mut self, n: u8) {
        if self.rule == "majority" {
            let folder = self.folder.path().display();
            let job =
                format!("cd {folder}; exec 9>job; flock -w 1 9 || touch overlap; exec sleep 600");
            self.jobs.insert(n, Process::lead(&self[n], "3s", &job));
        }
    }

    pub(super) fn kill(&mut self, hosts: &[u8]) {
        self.jobs.retain(|n, _| !hosts.contains(n));
        let victims = self.nodes.iter_mut().filter(|(n, _)| hosts.contains(n));
        Node::kill_together(victims.map(|(_, node)| node));
    }

    pub(super) fn remove(&self, on: u8, member: u8) {
        output(&self[on], &["cluster", "force-leave", &self[member].name]);
    }

    pub(super) fn running(&mut self) -> Vec<u8> {
        let nodes = self.nodes.iter_mut();
        nodes
            .filter_map(|(&n, node)| (!node.has_ended()).then_some(n))
            .collect()
    }

    #[track_caller]
    pub(super) fn wait_for_voters(&self, n: u8, count: usize) {
        eventually("the voters have changed", || {
            let voting = self[n].status()?.cluster.voting;
            (voting.voters == count).ok_or(format!("{voting:?}"))
        });
    }

    /// All of the node's remedies, once it has these conditions.
    #[track_caller]
    pub(super) fn remedies(&self, n: u8, ids: &[&str]) -> String {
        eventually(&format!("host {n} reports {ids:?}"), || {
            let (found, remedies): (Vec<_>, Vec<_>) = conditions(&self[n])?.into_iter().unzip();
            let has_all = ids.iter().all(|id| found.iter().any(|it| it == id));
            has_all.then(|| remedies.join("\n")).ok_or(found.join(", "))
        })
    }

    /// The running nodes are one ready cluster without a fault. It has the new keys and nothing foreign,
    /// and its job runs, but has never run twice.
    pub(super) fn expect_resolved(mut self) {
        let nodes: Vec<_> = self.running().into_iter().map(|n| &self[n]).collect();
        Node::wait_until_one(&nodes);
        for node in nodes {
            eventually("the conditions have ended", || {
                let mut left = conditions(node)?;
                left.retain(|(id, _)| !HARMLESS.contains(&id.as_str()));
                left.first()
                    .map_or_else(|| node.ready(), |it| Err(format!("{it:?}")))
            });
            wait_for_output(node, &["kv", "get", "db"], "new");
            let state =
                output(node, &["kv", "list", "--json"]) + &output(node, &["members", "--json"]);
            assert!(
                !state.contains("retired") && !state.contains("foreign"),
                "{state}"
            );
        }
        if !self.jobs.is_empty() {
            eventually("the job runs", || {
                let is_locked = File::open(self.folder.path().join("job"))
                    .is_ok_and(|job| job.try_lock().is_err());
                is_locked.ok_or_else(|| self.jobs.values().map(Process::output).collect())
            });
        }
        assert!(
            !self.folder.path().join("overlap").exists(),
            "the job ran twice"
        );
    }
}

impl Index<u8> for Incident {
    type Output = Node;

    fn index(&self, n: u8) -> &Node {
        &self.nodes[&n]
    }
}

impl IndexMut<u8> for Incident {
    fn index_mut(&mut self, n: u8) -> &mut Node {
        self.nodes.get_mut(&n).expect("the host has a node")
    }
}

/// Replaces any earlier seeds.
pub(super) fn with_seeds(launch: Launch, hosts: &[u8]) -> Launch {
    let seeds: Vec<_> = hosts.iter().copied().map(Network::name).collect();
    launch
        .env("CONVOKE_CLUSTER_DISCOVERY", "static")
        .env("CONVOKE_CLUSTER_STATIC_SEEDS", seeds.join(","))
}

/// The identifier and the remedy of each.
fn conditions(node: &Node) -> Result<Vec<(String, String)>, String> {
    let status = node.api().json("/v1/status")?;
    let all = status["conditions"].as_array().into_iter().flatten();
    Ok(all
        .map(|it| (text(&it["id"]).into(), text(&it["remedy"]).into()))
        .collect())
}
