//! Starts the nodes of one round and joins them.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::subject::Subject;
use super::task::Task;
use super::views::{Views, until};
use crate::harness::namespace::note;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Cluster<S: Subject> {
    /// Node 0 is the seed.
    pub(super) nodes: Vec<S::Node>,
    pub(super) views: Arc<Views>,
}

impl<S: Subject> Cluster<S> {
    /// Starts the nodes, without joining them.
    pub(super) async fn start(subject: &S, count: usize) -> anyhow::Result<Self> {
        let (views, mut nodes) = (Views::new(count), Vec::new());
        for number in 0..count {
            let node = subject.start(views.watcher(number)).await;
            nodes.push(node.with_context(|| format!("cannot start node {number}"))?);
        }
        Ok(Self { nodes, views })
    }

    /// Joins all nodes to the seed, and waits for convergence or the timeout.
    pub(super) async fn join(&self, task: &Task) {
        let slots = Arc::new(Semaphore::new(task.at_once));
        for node in &self.nodes[1..] {
            let (node, seed, slots) = (node.clone(), self.nodes[0].clone(), slots.clone());
            let join = async move {
                let _slot = slots.acquire().await;
                while S::join(node.clone(), seed.clone()).await.is_err() {
                    note("a join failed and was retried");
                    sleep(RETRY_INTERVAL).await;
                }
            };
            tokio::spawn(tokio::time::timeout(task.times.join, join));
        }
        until(task.times.join, || self.views.is_converged()).await;
    }

    /// Joins the nodes and lets them settle. Failures during that time are not counted.
    pub(super) async fn settle(&self, task: &Task) {
        self.join(task).await;
        sleep(task.times.settle).await;
        until(task.times.settle, || self.views.is_converged()).await;
        self.views.take_failures();
    }

    pub(super) fn check_converged(&self) -> anyhow::Result<()> {
        let percent = (self.views.share_up() * 1000.0).floor() / 10.0;
        ensure!(
            self.views.is_converged(),
            "not converged: {percent}% of the pairs are up"
        );
        Ok(())
    }
}
