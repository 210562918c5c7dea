//! Reloads credential files when they change.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinError;
use tokio::time::sleep;

use super::{CredentialStore, stamp};
use crate::host::file_watch::FileWatch;
use crate::host::runtime::tasks::Tasks;

/// Time between two reloads, and between two checks of files that cannot be watched.
const INTERVAL: Duration = Duration::from_secs(2);
/// Changed files are loaded once they have stayed the same for this long.
const SETTLE_TIME: Duration = Duration::from_millis(200);

/// Runs until the node ends. Files are touched on the blocking pool only.
pub(crate) async fn watch_files(store: Arc<CredentialStore>, tasks: Tasks) {
    while turn(&store, &tasks).await.is_ok() {}
}

async fn turn(store: &Arc<CredentialStore>, tasks: &Tasks) -> Result<(), JoinError> {
    let (settings, own) = (store.settings(), store.clone());
    if !stamp::Stamps::exist_for(&settings) {
        store.reconfigured.notified().await;
        return Ok(());
    }
    let is_watched = tasks.uses_threads();
    let check = move || {
        let watch = is_watched.then(|| FileWatch::arm(stamp::files(&settings)));
        (watch, own.pending())
    };
    let (watch, pending) = tasks.spawn_blocking(check).await?;
    if let Some(seen) = pending {
        sleep(SETTLE_TIME).await;
        let own = store.clone();
        tasks.spawn_blocking(move || own.reload(&seen)).await?;
        sleep(INTERVAL).await;
    } else {
        let changed = async {
            match watch {
                Some(mut watch) => watch.changed(INTERVAL).await,
                None => sleep(INTERVAL).await,
            }
        };
        tokio::select! {
            () = changed => {}
            () = store.reconfigured.notified() => {}
        }
    }
    Ok(())
}
