//! Process 1 of a container inherits every orphaned process, and has to reap it.

use std::time::Duration;

use anyhow::Context as _;
use rustix::process::{WaitOptions, getpid, wait};
use tokio::signal::unix::{SignalKind, signal};

/// Delay before reaping. It lets code that started a child, such as a kubeconfig's credential
/// plugin, collect the exit status first.
const REAP_DELAY: Duration = Duration::from_secs(1);

/// Reaps children for as long as the current runtime runs, if this is process 1.
pub(crate) fn reap_if_init() -> anyhow::Result<()> {
    if !getpid().is_init() {
        return Ok(());
    }
    let mut exits = signal(SignalKind::child()).context("cannot install signal handlers")?;
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(REAP_DELAY).await;
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
            exits.recv().await;
        }
    });
    Ok(())
}
