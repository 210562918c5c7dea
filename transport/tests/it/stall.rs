//! A node whose process is paused, as by SIGSTOP or on an overloaded host.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use convoke::{EngineConfig, MemberState, Node, Options, Peer, Secret};

use crate::common::*;

/// A node on its own thread, which a test can block.
struct Stallable {
    node: Node,
    stalls: mpsc::Sender<Box<dyn FnOnce() + Send>>,
}

impl Stallable {
    fn start(options: Options, seed: Peer) -> Self {
        let (stalls, stall) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
        let (started, node) = mpsc::channel();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.unwrap().block_on(async {
                let node = Node::start(options).await.unwrap();
                node.join(&seed).await.unwrap();
                started.send(node).unwrap();
                loop {
                    match stall.try_recv() {
                        // Blocks every task of this thread's runtime.
                        Ok(stall) => stall(),
                        Err(mpsc::TryRecvError::Empty) => {
                            tokio::time::sleep(Duration::from_millis(5)).await;
                        }
                        Err(mpsc::TryRecvError::Disconnected) => return,
                    }
                }
            });
        });
        Self {
            node: node.recv().unwrap(),
            stalls,
        }
    }

    /// Blocks the node until `stall` returns.
    fn stall(&self, stall: impl FnOnce() + Send + 'static) {
        self.stalls.send(Box::new(stall)).unwrap();
    }
}

/// Six nodes on the test's thread, where a busy machine delays them all alike, and one on its own.
async fn fleet_with_stallable(engine: EngineConfig) -> (Vec<Node>, Stallable) {
    let secret = Secret::generate();
    let change =
        |options: &mut Options| (options.secret, options.engine) = (secret.clone(), engine.clone());
    let nodes = fleet(6, change).await;
    let (mut options, seed) = (options("slow", &secret), address(&nodes[0]));
    change(&mut options);
    let slow = tokio::task::spawn_blocking(move || Stallable::start(options, seed));
    let slow = slow.await.unwrap();
    let all: Vec<_> = nodes.iter().chain([&slow.node]).cloned().collect();
    converged(PATIENCE, &all).await;
    (nodes, slow)
}

/// No suspicion can time out here, so a failure means that a probe took the stall for a crash. The node
/// must also count each stall as its own, which is what extends its deadlines.
#[tokio::test]
async fn a_two_second_stall_causes_no_failure_on_either_side() {
    let (mut nodes, slow) = fleet_with_stallable(patient()).await;
    nodes.push(slow.node.clone());
    let mut events: Vec<_> = nodes.iter().map(Node::subscribe).collect();
    for _ in 0..3 {
        let (node, (ended, end)) = (slow.node.clone(), tokio::sync::oneshot::channel());
        slow.stall(move || {
            thread::sleep(Duration::from_secs(2));
            ended.send(node.stats().engine.stalls).unwrap();
        });
        let before = within(PATIENCE, end).await.unwrap();
        until(PATIENCE, "the node has counted its stall", || {
            (slow.node.stats().engine.stalls == before).then(String::new)
        })
        .await;
        for node in &nodes {
            all_hold(PATIENCE, &nodes, node.name(), Some(MemberState::Alive)).await;
        }
    }
    for events in &mut events {
        assert_eq!(failures(events), []);
    }
}

#[tokio::test]
async fn a_node_that_failed_during_a_stall_rejoins_by_itself() {
    let (nodes, slow) = fleet_with_stallable(EngineConfig {
        join_timeout: PATIENCE,
        ..EngineConfig::lan()
    })
    .await;
    let name = slow.node.name().clone();
    let mut events = slow.node.subscribe();
    // The stall lasts for 10 s, or until the others have declared the failure if that takes longer.
    let (resume, resumed) = mpsc::channel();
    slow.stall(move || resumed.recv().unwrap());
    let resumes = Instant::now() + Duration::from_secs(10);
    all_hold(PATIENCE, &nodes, &name, Some(MemberState::Failed)).await;
    tokio::time::sleep_until(resumes.into()).await;
    resume.send(()).unwrap();
    let all: Vec<_> = nodes.iter().chain([&slow.node]).cloned().collect();
    until(PATIENCE, "the stalled node has rejoined", || {
        let view = nodes.iter().find(|node| node.view().size() != all.len());
        view.map(|node| format!("{node:?}"))
    })
    .await;
    converged(PATIENCE, &all).await;
    assert_eq!(
        failures(&mut events),
        [],
        "the stalled node declares no member failed"
    );
}
