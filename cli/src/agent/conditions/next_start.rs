//! Whether the node's files, as they are now, would let it start again, and what that would change.
//!
//! A start that fails for its configuration exits with a code that systemd does not retry, and may come
//! weeks after the mistake. So the agent tests its files at each reload and before a planned stop. After
//! a failure it keeps testing, until they are corrected.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::text::target::name_after_renaming;

/// Time between two tests while the last has failed.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long a caller waits for a test, which a slow disk or name lookup can delay.
const TEST_WAIT: Duration = Duration::from_secs(2);

/// Clones share all state. The default never tests, and has no failure.
#[derive(Clone, Debug, Default)]
pub(crate) struct NextStart {
    failure: watch::Sender<Option<String>>,
    requested: Option<Arc<Notify>>,
    pending_keys: watch::Sender<Vec<&'static str>>,
    name_template: watch::Sender<Option<String>>,
}

impl NextStart {
    /// `test` may block, and returns the errors of a start, one on each line.
    pub(crate) fn follow(test: impl Fn() -> Option<String> + Send + Sync + 'static) -> Self {
        let (failure, requested) = (watch::Sender::new(None), Arc::new(Notify::new()));
        let this = Self {
            failure: failure.clone(),
            requested: Some(requested.clone()),
            ..Self::default()
        };
        let test = Arc::new(test);
        tokio::spawn(async move {
            loop {
                let has_failed = failure.borrow().is_some();
                let pause = if has_failed { INTERVAL } else { Duration::MAX };
                let _ = timeout(pause, requested.notified()).await;
                let test = test.clone();
                // The test fails to run only if the runtime is shutting down.
                let Ok(outcome) = spawn_blocking(move || test()).await else {
                    return;
                };
                if let Some(errors) = outcome.as_ref().filter(|_| !has_failed) {
                    tracing::warn!("the next start would fail: {errors}");
                }
                failure.send_replace(outcome);
            }
        });
        this
    }

    /// The result of the last test. Never waits.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.borrow().clone()
    }

    /// The keys of the last reload that take effect only at a start.
    pub(crate) fn pending_keys(&self) -> Vec<&'static str> {
        self.pending_keys.borrow().clone()
    }

    pub(crate) fn set_pending_keys(&self, keys: Vec<&'static str>) {
        self.pending_keys.send_replace(keys);
    }

    /// The name with which the node would start instead of `current`, if its host has been renamed.
    pub(crate) fn name(&self, current: &NodeName) -> Option<String> {
        name_after_renaming(self.name_template.borrow().as_deref()?, current)
    }

    pub(crate) fn set_name_template(&self, template: Option<String>) {
        self.name_template.send_replace(template);
    }

    /// Tests now. If that takes long, it returns before the result is known.
    pub(crate) async fn test(&self) {
        if let Some(requested) = &self.requested {
            let mut outcome = self.failure.subscribe();
            requested.notify_one();
            let _ = timeout(TEST_WAIT, outcome.changed()).await;
        }
    }
}
