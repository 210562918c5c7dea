//! A custom port map in place of the port rule.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::collections::HashMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};

use convoke::port_map::PortFuture;
use convoke::testing::Host;
use convoke::{JoinError, Node, NodeName, Options, PortError, PortMap, ResolveError, StartError};
use convoke_core::name::OffsetError;

use crate::common::*;

/// An in-memory port map for one host.
#[derive(Debug)]
struct PortTable {
    ports: RangeInclusive<u16>,
    taken: Mutex<HashMap<NodeName, u16>>,
}

impl PortTable {
    fn new(ports: RangeInclusive<u16>) -> Arc<Self> {
        Arc::new(Self {
            ports,
            taken: Mutex::default(),
        })
    }

    fn taken(&self) -> MutexGuard<'_, HashMap<NodeName, u16>> {
        self.taken.lock().expect("no test panics under the lock")
    }

    fn options(self: &Arc<Self>, text: &str, host: &Host) -> Options {
        Options {
            name: name(text),
            data_dir: None,
            port_map: self.clone(),
            ..host.options()
        }
    }
}

impl PortMap for PortTable {
    fn gossip_ports(&self, _own: &NodeName) -> Result<RangeInclusive<u16>, OffsetError> {
        Ok(self.ports.clone())
    }

    fn rpc_port(&self, _own: &NodeName) -> Result<u16, OffsetError> {
        Ok(0)
    }

    fn announce<'a>(&'a self, own: &'a NodeName, port: u16) -> PortFuture<'a, ()> {
        Box::pin(async move {
            if own.local_part() == "unwanted" {
                return Err(PortError::Service(
                    "the directory does not want it".to_owned(),
                ));
            }
            self.taken().insert(own.clone(), port);
            Ok(())
        })
    }

    fn look_up<'a>(&'a self, name: &'a NodeName, _host: IpAddr) -> PortFuture<'a, u16> {
        Box::pin(async move {
            let port = self.taken().get(name).copied();
            port.ok_or_else(|| PortError::Service(format!("the directory has no {name}")))
        })
    }

    fn words(&self) -> String {
        "by the directory".to_owned()
    }

    fn is_fixed(&self) -> bool {
        false
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_take_the_first_free_port_and_are_joined_by_name() {
    let (cluster, table) = (hosts(1), PortTable::new(9000..=9002));
    let mut nodes = Vec::new();
    for text in ["a5000@127.0.0.1", "b5000@127.0.0.1", "c@127.0.0.1"] {
        nodes.push(Node::start(table.options(text, &cluster[0])).await.unwrap());
    }
    let ports: Vec<u16> = nodes
        .iter()
        .map(|node| node.gossip_address().port())
        .collect();
    assert_eq!(ports, table.ports.clone().collect::<Vec<_>>());
    for node in &nodes[1..] {
        node.join(&nodes[0].name().clone().into()).await.unwrap();
    }
    converged(ms(100), &nodes).await;

    let full = Node::start(table.options("d@127.0.0.1", &cluster[0])).await;
    assert_matches!(full, Err(StartError::PortsTaken { .. }));
    let unknown = nodes[0].join(&name("d@127.0.0.1").into()).await;
    let expected = Err(JoinError::Resolve(ResolveError::Port(PortError::Service(
        "the directory has no d@127.0.0.1".to_owned(),
    ))));
    assert_eq!(unknown, expected);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_the_map_refuses_does_not_start() {
    let (cluster, table) = (hosts(1), PortTable::new(9000..=9000));
    let refused = Node::start(table.options("unwanted@127.0.0.1", &cluster[0])).await;
    assert_matches!(refused, Err(StartError::PortMap(_)));
    // The refused node has released its port.
    Node::start(table.options("wanted@127.0.0.1", &cluster[0]))
        .await
        .unwrap();
}

/// All nodes stop, and restart on ports that differ from the stored ones.
#[tokio::test(start_paused = true)]
async fn stored_peers_are_looked_up_again_at_a_start() {
    let cluster = hosts(1);
    let folder = tempfile::tempdir().unwrap();
    let [before, moved] = [9000..=9015, 9008..=9015].map(PortTable::new);
    let start = async |table: &Arc<PortTable>| {
        let mut nodes = Vec::new();
        for text in ["a@127.0.0.1", "b@127.0.0.1", "c@127.0.0.1"] {
            let data_dir = Some(folder.path().join(text));
            let options = table.options(text, &cluster[0]);
            nodes.push(
                Node::start(Options {
                    data_dir,
                    ..options
                })
                .await
                .unwrap(),
            );
        }
        nodes
    };
    let nodes = start(&before).await;
    for node in &nodes[1..] {
        node.join(&nodes[0].name().clone().into()).await.unwrap();
    }
    converged(ms(100), &nodes).await;
    for node in &nodes {
        node.shutdown().await;
    }
    let nodes = start(&moved).await;
    converged(secs(1), &nodes).await;
}
