//! Connects the state machine's evidence of [missing keys](MissingKeys) to the disk and to the operator.
//!
//! The state machine decides what the evidence means. This module stores it, and notices when an operator has
//! moved a file away or removed a holder.

use std::time::Duration;

use convoke_core::NodeName;
use convoke_core::services::Phase;
use tokio::time::sleep;

use super::error::ServiceError;
use super::handle::Handle;
use super::task::Task;
use crate::links::shared::command::Command;
use crate::storage::missing_keys::{KeyFile, MissingKeys};
use crate::view::{MemberView, View};

/// Time between two checks of the files, and of the holders that are no longer listed.
const INTERVAL: Duration = Duration::from_millis(500);

impl Task {
    /// Shows the state machine the members, and whether any file is still evidence.
    pub(super) fn review_evidence(&mut self, view: &View) {
        let files = &mut self.disk.notes.missing.files;
        // A node on loopback cannot have shared its keys with the members of other hosts.
        let is_remote = |it: &MemberView| it.name != view.local && !it.address.ip().is_loopback();
        if files.iter().any(KeyFile::is_of_loopback_node) && view.unordered_members().any(is_remote)
        {
            files.retain(|file| !file.is_of_loopback_node());
        }
        self.machine.review_evidence(view, !files.is_empty());
    }

    /// Copies the state machine's evidence to the notes that the next disk write stores, and returns it.
    pub(super) fn record_evidence(&mut self) -> MissingKeys {
        let evidence = self.machine.evidence();
        let stored = &mut self.disk.notes.missing;
        if stored.holders != evidence.holders {
            stored.holders.clone_from(&evidence.holders);
        }
        if !evidence.has_files {
            stored.files.clear();
        }
        MissingKeys {
            waiting_member: evidence.waiting_member.clone(),
            ..stored.clone()
        }
    }
}

impl Handle {
    /// The evidence, while the node waits and no running member has keys.
    pub(crate) fn missing_keys(&self) -> Option<MissingKeys> {
        let status = self.links.status.borrow().clone();
        let awaits_holder = status.lifecycle.phase == Phase::Synchronizing
            && !status.missing.is_empty()
            && !self.links.view().has_holder();
        awaits_holder.then_some(status.missing)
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
            // A holder that was only reaped may return with its keys, and is still recorded as absent.
            let absent = shared.command(Command::ListAbsent).await;
            let absent = absent.ok_or(ServiceError::Stopped)?;
            removed.retain(|name| absent.members.get(name.id()).is_none());
        }
        let mut gone = Vec::new();
        if !files.is_empty() {
            let look = move || files.into_iter().filter(KeyFile::is_gone).collect();
            let looked = shared.tasks.spawn_blocking(look).await;
            gone = looked.or(Err(ServiceError::Stopped))?;
        }
        let dropped = self.run(move |task| {
            task.machine.forget_holders(&removed);
            let files = &mut task.disk.notes.missing.files;
            files.retain(|file| !gone.contains(file));
            task.review_evidence(&task.links.view());
            task.publish();
        });
        dropped.await
    }
}
