//! Keeps the conditions on the cluster's size in step with `cluster.expect` in the configuration file.
//!
//! Scaling the Helm chart changes that value in a ConfigMap, but neither restarts nor signals the
//! remaining pods, which would miss the removed ones forever. Only the conditions follow the file:
//! the bootstrap and the seats, which guard quorum, change at a reload.

use std::fs;
use std::path::Path;
use std::time::Duration;

use convoke::file_watch::FileWatch;
use convoke::shortage::Shortage;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::config::{self, ConfigError, Effective, Sources};

/// Time between two looks at a file whose changes the kernel cannot report, or during a shortage.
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
                let watch = FileWatch::arm([&*file]);
                let stated = read(&file, &sources, &mut seen);
                (watch, seen, stated)
            });
            // The look fails only if the runtime is shutting down.
            let Ok((mut watch, content, stated)) = look.await else {
                return;
            };
            seen = content;
            match stated {
                Ok(Some(nodes)) => _ = expected.send_replace(Some(nodes)),
                Err(error) if is_shortage(&error) => {
                    seen = None;
                    sleep(INTERVAL).await;
                    continue;
                }
                // A file that is invalid or half written changes nothing. A reload reports its errors.
                Ok(None) | Err(_) => {}
            }
            watch.changed(INTERVAL).await;
        }
    });
}

fn is_shortage(error: &anyhow::Error) -> bool {
    let shortage = match error.downcast_ref::<ConfigError>() {
        Some(error) => error.shortage,
        None => error.downcast_ref().and_then(Shortage::of_file),
    };
    shortage.is_some()
}

/// The stated size, if the file's content is not the one that was `seen` last.
fn read(file: &Path, sources: &Sources, seen: &mut Option<Vec<u8>>) -> anyhow::Result<Option<u32>> {
    let before = seen.take();
    // A pipe cannot be read again.
    if !file.is_file() {
        return Ok(None);
    }
    *seen = Some(fs::read(file)?);
    if *seen == before {
        return Ok(None);
    }
    Ok(config::load(sources)?.settings.cluster.expect)
}
