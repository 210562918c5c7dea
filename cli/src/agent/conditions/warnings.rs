//! The warnings of the node and of the agent's listeners that still hold.
//!
//! The library ends those about the address and the tags. A warning about a damaged file ends here,
//! when the operator deletes the copy.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use convoke::{Node, Warning};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::Kind;
use crate::model::conditions::Condition;

/// Time between two looks at the copies of damaged files, while there are any.
const INTERVAL: Duration = Duration::from_secs(2);

/// Clones share all state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Warnings {
    of_listeners: Arc<[Warning]>,
    deleted_copies: watch::Sender<Vec<PathBuf>>,
}

impl Warnings {
    pub(crate) fn follow(node: &Node, of_listeners: Vec<Warning>) -> Self {
        let warnings = Self {
            of_listeners: of_listeners.into(),
            ..Self::default()
        };
        let copies = warnings.current(node).into_iter();
        let copies = copies.filter_map(|warning| match warning {
            Warning::DamagedFile { copy, .. } => Some(copy),
            _ => None,
        });
        let deleted = warnings.deleted_copies.clone();
        tokio::spawn(record_deletions(copies.collect(), deleted));
        warnings
    }

    /// Never waits for the disk.
    pub(crate) fn current(&self, node: &Node) -> Vec<Warning> {
        let mut all = node.current_warnings();
        all.extend_from_slice(&self.of_listeners);
        let deleted = self.deleted_copies.borrow();
        all.retain(|it| !matches!(it, Warning::DamagedFile { copy, .. } if deleted.contains(copy)));
        all
    }
}

pub(super) fn condition(warning: &Warning) -> Condition {
    match warning {
        Warning::Address(message) => Kind::AddressUnreachable.with(message),
        Warning::DamagedFile { copy, message } => Condition {
            details: vec![format!("copy: {}", copy.display())],
            ..Kind::DamagedFile.with(message)
        },
        Warning::TagsLeftOut(message) => Kind::TagsLeftOut.with(message),
        Warning::InstanceTagsLeftOut(message) => Kind::InstanceTagsLeftOut.with(message),
        _ => Kind::StartupWarning.with(warning.to_string()),
    }
}

async fn record_deletions(mut copies: Vec<PathBuf>, deleted: watch::Sender<Vec<PathBuf>>) {
    let is_gone = |copy: &PathBuf| {
        (copy.symlink_metadata()).is_err_and(|error| error.kind() == ErrorKind::NotFound)
    };
    while !copies.is_empty() {
        sleep(INTERVAL).await;
        let look = spawn_blocking(move || copies.into_iter().partition::<Vec<_>, _>(is_gone));
        // The look fails only if the runtime is shutting down.
        let Ok((gone, kept)) = look.await else { return };
        deleted.send_modify(|deleted| deleted.extend(gone));
        copies = kept;
    }
}
