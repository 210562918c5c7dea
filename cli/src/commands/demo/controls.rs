//! The faults that `demo --serve` injects on request.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use convoke::NodeName;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::cluster::{Cluster, Participant, ZONES, zone};

/// The fewest nodes to cut off. A single unreachable member is reported as a failure, not as a partition.
const PARTITION_SIZE_MIN: usize = 2;

/// The body of `POST /v1/demo`.
#[derive(Debug, Deserialize)]
#[serde(tag = "action", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Action {
    /// Kills one node, by default the one with the highest number.
    Kill { node: Option<NodeName> },
    /// Restarts one killed node, by default all of them.
    Restart { node: Option<NodeName> },
    /// Cuts the last zone off from the others, unless the network is cut already.
    Partition,
    /// Ends the partition, and rejoins nodes that left or were removed.
    Heal,
}

/// The faults in effect: the response of `/v1/demo`.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Faults {
    killed: Vec<NodeName>,
    cut_off: BTreeSet<NodeName>,
}

/// A running demo cluster. Its first node serves the dashboard and is never killed.
pub(super) struct Controls {
    cluster: Cluster,
    /// The number and gossip address with which each killed node restarts.
    killed: BTreeMap<NodeName, (u16, SocketAddr)>,
    cut_off: BTreeSet<NodeName>,
}

impl Controls {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self {
            cluster,
            killed: BTreeMap::new(),
            cut_off: BTreeSet::new(),
        }
    }

    pub(super) fn faults(&self) -> Faults {
        Faults {
            killed: self.killed.keys().cloned().collect(),
            cut_off: self.cut_off.clone(),
        }
    }

    /// Not cancel safe.
    ///
    /// # Errors
    /// When the action does not apply to the current state, or a node cannot start or join.
    pub(super) async fn apply(&mut self, action: Action) -> anyhow::Result<()> {
        match action {
            Action::Kill { node } => self.kill(node).await,
            Action::Restart { node: Some(name) } => self.restart(&name).await,
            Action::Restart { node: None } => {
                for name in self.faults().killed {
                    self.restart(&name).await?;
                }
                Ok(())
            }
            Action::Partition => self.partition(),
            Action::Heal => {
                self.cut_off.clear();
                self.cluster.faults.heal();
                self.join_all().await
            }
        }
    }

    /// Joins every running node to the first node's cluster, unless it is a member already.
    ///
    /// # Errors
    /// When a join fails.
    pub(super) async fn join_all(&self) -> anyhow::Result<()> {
        let (participants, seed) = (&self.cluster.participants, &self.cluster.seed());
        let cluster_id = participants[0].node.view().cluster_id();
        let joins = participants
            .iter()
            .filter(|participant| participant.node.view().cluster_id() != cluster_id)
            .map(|participant| async move {
                let joined = participant.node.join(seed).await;
                joined.with_context(|| format!("{} cannot join", participant.name))
            });
        try_join_all(joins).await.map(drop)
    }

    pub(super) async fn stop(self) {
        self.cluster.stop().await;
    }

    async fn kill(&mut self, name: Option<NodeName>) -> anyhow::Result<()> {
        let participants = &self.cluster.participants;
        let index = match name {
            Some(name) => participants
                .iter()
                .position(|participant| participant.name == name)
                .with_context(|| format!("{name} is not a running node of the demo"))?,
            None => participants.len() - 1,
        };
        let first = &participants[0].name;
        ensure!(index > 0, "cannot kill {first}: it serves the dashboard");
        let victim = self.cluster.take(index);
        let restart = (victim.number(), victim.node.gossip_address());
        victim.node.halt().await;
        self.killed.insert(victim.name, restart);
        Ok(())
    }

    async fn restart(&mut self, name: &NodeName) -> anyhow::Result<()> {
        let killed = self.killed.get(name);
        let &(number, address) = killed.with_context(|| format!("{name} was not killed"))?;
        self.cluster.start_again(number, address).await?;
        self.killed.remove(name);
        // The restarted node has a new RPC port, which any partition must cover too.
        self.update_network();
        Ok(())
    }

    fn partition(&mut self) -> anyhow::Result<()> {
        if !self.cut_off.is_empty() {
            return Ok(());
        }
        let (mut side, mut rest): (Vec<&Participant>, Vec<&Participant>) =
            self.cluster.participants[1..]
                .iter()
                .partition(|participant| ZONES.ends_with(&[zone(participant.number())]));
        while side.len() < PARTITION_SIZE_MIN {
            let next = rest.pop();
            side.push(next.context("too few nodes for a partition: restart the killed nodes")?);
        }
        self.cut_off = side
            .iter()
            .map(|participant| participant.name.clone())
            .collect();
        self.update_network();
        Ok(())
    }

    /// Applies `cut_off` to the network. Killed nodes are assigned a side too, so that a restarting
    /// node never bridges the partition.
    fn update_network(&self) {
        let side = |name: &NodeName| usize::from(self.cut_off.contains(name));
        let mut sides = [Vec::new(), Vec::new()];
        for participant in &self.cluster.participants {
            sides[side(&participant.name)].extend(participant.sockets());
        }
        for (name, (_, address)) in &self.killed {
            sides[side(name)].push(*address);
        }
        self.cluster.faults.cut(&sides);
    }
}
