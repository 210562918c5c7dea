//! Convoke nodes with default settings, in the benchmark's process.

use std::net::{IpAddr, SocketAddr};

use convoke::{
    Event, JoinError, MemberState, Node, NodeName, Options, Peer, Received, Secret, Subscription,
    View,
};
use convoke_core::output::JoinError as Refused;

use super::subject::Subject;
use super::views::Watcher;
use crate::harness::{self, log::Status};

/// Each node has its own address, so all use the same ports.
const GOSSIP_PORT: u16 = 4370;
const RPC_PORT: u16 = 5370;

#[derive(Debug)]
pub(super) struct Convoke {
    secret: Secret,
}

impl Convoke {
    pub(super) fn new() -> Self {
        let secret = Secret::generate();
        Self { secret }
    }
}

impl Subject for Convoke {
    type Node = Node;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Node> {
        let address = IpAddr::V4(harness::address(watcher.observer()));
        let name = name(watcher.observer(), address);
        let options = Options {
            listen: Some(SocketAddr::new(address, GOSSIP_PORT)),
            rpc_listen: Some(SocketAddr::new(address, RPC_PORT)),
            ..Options::new(name, self.secret.clone())
        };
        let node = Node::start(options).await?;
        tokio::spawn(watch(node.clone(), node.subscribe(), watcher));
        Ok(node)
    }

    async fn join(node: Node, seed: Node) -> anyhow::Result<()> {
        let joined = node.join(&Peer::Address(seed.gossip_address())).await;
        match joined {
            // After these errors the node is a member, and learns the rest of the member list later.
            Err(JoinError::Cluster(Refused::AlreadyInCluster | Refused::Incomplete(_))) => Ok(()),
            joined => Ok(joined.map(drop)?),
        }
    }

    async fn leave(node: Node) -> anyhow::Result<()> {
        Ok(node.leave().await?)
    }

    fn connections(node: &Node) -> Option<u64> {
        Some(node.stats().connections)
    }

    fn abort(node: &Node) {
        node.abort();
    }
}

/// The name `n<number>@<address>`.
fn name(number: usize, address: IpAddr) -> NodeName {
    let name = format!("n{number}@{address}").parse();
    name.expect("a node name by its form")
}

fn number(name: &NodeName) -> Option<usize> {
    name.local_part().strip_prefix('n')?.parse().ok()
}

/// Records the node's events until it stops.
async fn watch(node: Node, mut subscription: Subscription, watcher: Watcher) {
    while let Some(received) = subscription.next().await {
        match received {
            Received::Notice(notice) => record_event(&notice.event, &watcher),
            Received::Missed(_) => record_view(&node.view(), &watcher),
        }
    }
}

fn record_event(event: &Event, watcher: &Watcher) {
    let (name, status) = match event {
        Event::MemberJoined(profile) => (&profile.name, Status::Up),
        Event::MemberFailed { member, .. } => (&member.name, Status::Failed),
        Event::MemberLeft(member)
        | Event::MemberRemoved(member)
        | Event::MemberForgotten(member) => (&member.name, Status::Gone),
        _ => return,
    };
    if let Some(number) = number(name) {
        watcher.saw(number, status);
    }
}

/// Catches up after missed events.
fn record_view(view: &View, watcher: &Watcher) {
    for member in view.members() {
        let status = match member.state {
            MemberState::Alive | MemberState::Suspect => Status::Up,
            MemberState::Failed => Status::Failed,
            MemberState::Left => Status::Gone,
        };
        if let Some(number) = number(&member.name) {
            watcher.saw(number, status);
        }
    }
}
