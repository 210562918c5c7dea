//! Remembers that the cluster has grown beyond `cluster.expect`.
//!
//! With `cluster.expect = 2`, two running members and an absent one, either a pair has grown and
//! lost a member, or three were scaled down. Only the order of the join and the setting tells which.
//! So the outgrown value is stored until the setting changes.

use std::fs;
use std::io::ErrorKind;
use std::mem::replace;
use std::path::{Path, PathBuf};

use convoke::{Node, View};
use convoke_core::config::QuorumRule;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::size::{SIZE_WITH_MARGIN_MIN, workers_add_margin};

/// The check of the data directory takes a name with the prefix `state.json` for a node's own file.
const FILE: &str = "state.json.outgrown";

/// The value of `cluster.expect` that the cluster has outgrown, if any. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outgrown(watch::Sender<Option<u32>>);

impl Outgrown {
    /// Follows the cluster's size and `expect` until the node stops.
    pub(crate) fn follow(
        node: &Node,
        expect: watch::Receiver<Option<u32>>,
        rule: QuorumRule,
        data_dir: &Path,
    ) -> Self {
        let path = data_dir.join(FILE);
        let stored = fs::read_to_string(&path).inspect_err(|error| {
            if error.kind() != ErrorKind::NotFound {
                warn!("cannot read {FILE}, so no_margin may be wrong: {error}");
            }
        });
        let stored = stored.ok();
        let this = Self(watch::Sender::new(
            stored.and_then(|it| it.trim().parse().ok()),
        ));
        tokio::spawn(this.clone().run(node.clone(), expect, rule, path));
        this
    }

    pub(crate) fn is(&self, expect: Option<u32>) -> bool {
        expect.is_some() && *self.0.borrow() == expect
    }

    async fn run(
        self,
        node: Node,
        mut expect: watch::Receiver<Option<u32>>,
        rule: QuorumRule,
        path: PathBuf,
    ) {
        let mut size = 0;
        loop {
            // A larger value asks for a margin by itself.
            let stated =
                (*expect.borrow_and_update()).filter(|it| (*it as usize) < SIZE_WITH_MARGIN_MIN);
            if !self.is(stated) {
                self.set(None, &path).await;
            }
            let running = |view: &View| {
                if workers_add_margin(Some(rule)) {
                    view.size()
                } else {
                    running_voters(view)
                }
            };
            // Most clusters have nothing to outgrow, and need not look at each view.
            let Some(limit) = stated else {
                tokio::select! {
                    Ok(()) = expect.changed() => size = running(&node.view()),
                    () = node.closed() => return,
                }
                continue;
            };
            // An uncertain view may list only this node.
            let has_grown = |view: &View| {
                let running = running(view);
                view.uncertainty().is_none()
                    && running > replace(&mut size, running).max(limit as usize)
            };
            tokio::select! {
                biased;
                Ok(()) = expect.changed() => {}
                grown = node.wait_for(has_grown) => match grown {
                    Some(_) => self.set(stated, &path).await,
                    None => return,
                },
            }
        }
    }

    async fn set(&self, value: Option<u32>, path: &Path) {
        if self.0.send_replace(value) == value {
            return;
        }
        let path = path.to_owned();
        let write = spawn_blocking(move || match value {
            Some(nodes) => fs::write(path, format!("{nodes}\n")),
            None => fs::remove_file(path),
        });
        if let Ok(Err(error)) = write.await
            && error.kind() != ErrorKind::NotFound
        {
            warn!("cannot write {FILE}, so no_margin may be wrong after a restart: {error}");
        }
    }
}

/// Workers do not count towards `cluster.expect`.
fn running_voters(view: &View) -> usize {
    let voters = view
        .quorum_status()
        .voters()
        .filter_map(|name| view.member(name));
    voters
        .filter(|voter| voter.state.is_running() && voter.may_vote())
        .count()
}
