//! Keeps the conditions on the cluster's size in step with `cluster.expect` in the configuration file.
//!
//! Scaling the Helm chart changes that value in a ConfigMap, but neither restarts nor signals the
//! remaining pods, which would miss the removed ones forever. Only the conditions follow the file:
//! the bootstrap, which guards quorum, changes at a reload.

use std::fs;
use std::path::Path;
use std::time::Duration;

use convoke::file_watch::FileWatch;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use crate::config::{self, Effective, Sources};

/// Time between two looks at a file whose changes the kernel cannot report.
const INTERVAL: Duration = Duration::from_secs(10);

/// Follows the file, if the node started with one and with `cluster.expect`.
pub(super) fn follow(sources: &Sources, running: &Effective, expected: watch::Sender<Option<u32>>) {
    let file = running.file.clone();
    let Some(file) = file.filter(|_| running.settings.cluster.expect.is_some()) else {
        return;
    };
    let sources = sources.clone();
    tokio::spawn(async move {
        let mut seen = None;
        loop {
            let (file, sources) = (file.clone(), sources.clone());
            let look = spawn_blocking(move || {
                let (watch, content) = (FileWatch::arm([&*file]), read(&file));
                let is_changed = content.is_some() && content != seen;
                // A file that is invalid or half written changes nothing. A reload reports its errors.
                let loaded = is_changed.then(|| config::load(&sources).ok()).flatten();
                (
                    watch,
                    content,
                    loaded.and_then(|it| it.settings.cluster.expect),
                )
            });
            // The look fails only if the runtime is shutting down.
            let Ok((mut watch, content, stated)) = look.await else {
                return;
            };
            if stated.is_some() {
                expected.send_replace(stated);
            }
            seen = content;
            watch.changed(INTERVAL).await;
        }
    });
}

/// A pipe cannot be read again.
fn read(file: &Path) -> Option<Vec<u8>> {
    file.is_file().then(|| fs::read(file).ok()).flatten()
}
