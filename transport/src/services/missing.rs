//! Keeps a node's [evidence of missing keys](MissingKeys) current, and tells the state machine of it.

use std::time::Duration;

use convoke_core::NodeName;
use convoke_core::services::Phase;
use tokio::time::sleep;

use super::error::ServiceError;
use super::handle::Handle;
use super::task::Task;
use crate::links::shared::command::Command;
use crate::storage::missing_keys::{MissingKeys, Trace};
use crate::view::{MemberView, View};

/// The most holders that are remembered. When one is removed, another listed one takes its place.
const HOLDERS_MAX: usize = 8;
/// Time between two looks at the files and at the holders that are no longer listed.
const INTERVAL: Duration = Duration::from_millis(500);

impl Task {
    /// Notes the holders in `view`, whatever their state, unless the node has had the keys.
    pub(super) fn note_holders(&mut self, view: &View) {
        let is_holder = |it: &MemberView| it.announced().holds_keys;
        let missing = &mut self.disk.notes.missing;
        // A node on loopback cannot have shared its keys with the members of other hosts.
        let is_remote = |it: &MemberView| it.name != view.local && !it.address.ip().is_loopback();
        if missing.files.iter().any(Trace::is_trial) && view.unordered_members().any(is_remote) {
            missing.files.retain(|file| !file.is_trial());
        }
        if !self.machine.has_copy() {
            (missing.holders).retain(|name| view.running_member(name).is_none_or(is_holder));
            let others = view.unordered_members().filter(|it| it.name != view.local);
            let mut holders = others.filter(|it| is_holder(it));
            while view.has_holder()
                && missing.holders.len() < HOLDERS_MAX
                && let Some(holder) = holders.next()
            {
                missing.holders.insert(holder.name.clone());
            }
        }
        let needs_witness = !self.machine.has_copy() && missing.holders.is_empty();
        self.witness = needs_witness.then(|| witness(view)).flatten();
        (self.machine).set_keys_missing(!missing.is_empty() || self.witness.is_some());
    }

    /// Whether to announce that keys are missing. That lasts until the node has them, so that a member
    /// sees no gap before it lists the returned holder. A witness is not passed on, or two nodes could wait
    /// for each other.
    pub(super) fn lacks_keys(&self, is_announced: bool) -> bool {
        !self.disk.notes.missing.holders.is_empty()
            && (is_announced || !self.links.view().has_holder())
    }
}

/// Another running member that announces that it lacks keys.
fn witness(view: &View) -> Option<NodeName> {
    let is_witness =
        |it: &&MemberView| it.lacks_keys() && it.state.is_running() && it.name != view.local;
    let witnesses = view.troubled_members().filter(is_witness);
    witnesses.map(|it| &it.name).min().cloned()
}

impl Handle {
    /// The evidence, while the node waits and no running member has keys.
    pub(crate) fn missing_keys(&self) -> Option<MissingKeys> {
        let status = self.links.status.borrow().clone();
        let is_stranded = status.lifecycle.phase == Phase::Synchronizing
            && !status.missing.is_empty()
            && !self.links.view().has_holder();
        is_stranded.then_some(status.missing)
    }

    /// Drops the evidence that an operator has removed, and logs the remedy. Runs until the node ends.
    pub(super) async fn follow_missing_keys(self) {
        let mut logged = None;
        loop {
            self.wait_for(|status| !status.missing.is_empty()).await;
            sleep(INTERVAL).await;
            if self.drop_removed_evidence().await.is_err() {
                return;
            }
            let missing = self.missing_keys();
            if let Some(missing) = missing.as_ref().filter(|it| logged.as_ref() != Some(*it)) {
                let node = self.links.shared.name();
                tracing::warn!(%node, "{}. {}", missing.cause(), missing.remedy(node));
            }
            logged = missing;
        }
    }

    async fn drop_removed_evidence(&self) -> Result<(), ServiceError> {
        let MissingKeys { holders, files, .. } = self.links.status.borrow().missing.clone();
        let shared = &self.links.shared;
        let view = self.links.view();
        let unlisted = holders.into_iter().filter(|it| view.member(it).is_none());
        let mut removed: Vec<NodeName> = unlisted.collect();
        if !removed.is_empty() {
            let absent = shared.command(Command::ListAbsent).await;
            let absent = absent.ok_or(ServiceError::Stopped)?;
            removed.retain(|name| absent.members.get(name.id()).is_none());
        }
        let mut gone = Vec::new();
        if !files.is_empty() {
            let look = move || files.into_iter().filter(Trace::is_gone).collect();
            let looked = shared.tasks.spawn_blocking(look).await;
            gone = looked.or(Err(ServiceError::Stopped))?;
        }
        let dropped = self.run(move |task| {
            let missing = &mut task.disk.notes.missing;
            missing.holders.retain(|name| !removed.contains(name));
            missing.files.retain(|file| !gone.contains(file));
            task.note_holders(&task.links.view());
            task.publish();
        });
        dropped.await
    }
}
