//! The `memberlist` crate with `Options::lan`, over QUIC or over TCP and UDP.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use memberlist::delegate::{CompositeDelegate, EventDelegate, VoidDelegate};
use memberlist::net::NetTransportOptions;
use memberlist::proto::{MaybeResolvedAddress, NodeState, State};
use memberlist::quic::QuicTransportOptions;
use memberlist::quic::stream_layer::quinn::Options as QuinnOptions;
use memberlist::tokio::{TokioQuicMemberlist, TokioSocketAddrResolver, TokioTcpMemberlist};
use memberlist::transport::Transport;
use memberlist::{Memberlist, Options};

use super::super::subject::Subject;
use super::super::views::Watcher;
use super::quic;
use crate::harness::{self, log::Status};

const PORT: u16 = 7946;
const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);

type Name = Arc<str>;
type Void = VoidDelegate<Name, SocketAddr>;
type Watching = CompositeDelegate<Name, SocketAddr, Void, Void, Events>;

/// Nodes over QUIC, which share one certificate.
#[derive(Debug)]
pub(super) struct OverQuic {
    credentials: quic::Credentials,
}

/// Nodes over TCP and UDP.
#[derive(Debug)]
pub(super) struct OverTcp;

impl OverQuic {
    pub(super) fn new() -> Self {
        let credentials = quic::Credentials::new();
        Self { credentials }
    }
}

impl Subject for OverQuic {
    type Node = TokioQuicMemberlist<Name, TokioSocketAddrResolver, Watching>;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Self::Node> {
        let (name, address) = contact(&watcher);
        let quinn = QuinnOptions::new(
            quic::SERVER_NAME,
            self.credentials.server()?,
            self.credentials.client()?,
            quinn::EndpointConfig::default(),
        );
        let mut options = QuicTransportOptions::with_stream_layer_options(name, quinn);
        options.add_bind_address(address);
        started(Memberlist::with_delegate(
            watching(watcher),
            options,
            Options::lan(),
        ))
        .await
    }

    async fn join(node: Self::Node, seed: Self::Node) -> anyhow::Result<()> {
        join(&node, &seed).await
    }

    async fn leave(node: Self::Node) -> anyhow::Result<()> {
        leave(&node).await
    }

    fn abort(node: &Self::Node) {
        abort(node.clone());
    }
}

impl Subject for OverTcp {
    type Node = TokioTcpMemberlist<Name, TokioSocketAddrResolver, Watching>;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Self::Node> {
        let (name, address) = contact(&watcher);
        let mut options = NetTransportOptions::new(name);
        options.add_bind_address(address);
        started(Memberlist::with_delegate(
            watching(watcher),
            options,
            Options::lan(),
        ))
        .await
    }

    async fn join(node: Self::Node, seed: Self::Node) -> anyhow::Result<()> {
        join(&node, &seed).await
    }

    async fn leave(node: Self::Node) -> anyhow::Result<()> {
        leave(&node).await
    }

    fn abort(node: &Self::Node) {
        abort(node.clone());
    }
}

fn contact(watcher: &Watcher) -> (Name, SocketAddr) {
    let number = watcher.observer();
    (
        format!("n{number}").into(),
        (harness::address(number), PORT).into(),
    )
}

fn watching(watcher: Watcher) -> Watching {
    CompositeDelegate::new().with_event_delegate(Events(watcher))
}

async fn started<N, E: Display>(node: impl Future<Output = Result<N, E>>) -> anyhow::Result<N> {
    node.await.map_err(|error| anyhow!("{error}"))
}

async fn join<T>(
    node: &Memberlist<T, Watching>,
    seed: &Memberlist<T, Watching>,
) -> anyhow::Result<()>
where
    T: Transport<Id = Name, ResolvedAddress = SocketAddr>,
{
    let seed = MaybeResolvedAddress::resolved(*seed.advertise_address());
    let joined = node.join(seed).await;
    joined.map(drop).map_err(|error| anyhow!("{error}"))
}

async fn leave<T>(node: &Memberlist<T, Watching>) -> anyhow::Result<()>
where
    T: Transport<Id = Name, ResolvedAddress = SocketAddr>,
{
    let left = node.leave(LEAVE_TIMEOUT).await;
    left.map(drop).map_err(|error| anyhow!("{error}"))
}

fn abort<T>(node: Memberlist<T, Watching>)
where
    T: Transport<Id = Name, ResolvedAddress = SocketAddr>,
{
    // The node is already isolated, so the result does not matter.
    tokio::spawn(async move {
        let _ = node.shutdown().await;
    });
}

/// Records a node's events.
#[derive(Debug)]
pub(super) struct Events(Watcher);

type Member = Arc<NodeState<Name, SocketAddr>>;

impl Events {
    fn saw(&self, node: &Member, status: Status) {
        let number = node.id().strip_prefix('n').and_then(|id| id.parse().ok());
        if let Some(number) = number {
            self.0.saw(number, status);
        }
    }
}

impl EventDelegate for Events {
    type Id = Name;
    type Address = SocketAddr;

    async fn notify_join(&self, node: Member) {
        self.saw(&node, Status::Up);
    }

    async fn notify_leave(&self, node: Member) {
        let left = node.state() == State::Left;
        self.saw(&node, if left { Status::Gone } else { Status::Failed });
    }

    async fn notify_update(&self, _: Member) {}
}
