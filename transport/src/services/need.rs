//! What a request needs before the node may carry it out, and the wait for that.
//!
//! Without quorum, a node changes nothing for the cluster. Without the cluster's keys, it cannot tell which
//! keys exist. Both usually end within seconds, so a request waits before it fails.

use std::time::Duration;

use convoke_core::services::{Phase, Rejected};
use tokio::time::{Instant, timeout_at};

use super::error::ServiceError;
use super::handle::Handle;
use super::lifecycle::Status;
use super::task::{Task, Weight};

/// How long a request waits.
const WAIT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// A stale read, a write of a node-owned key, or an event with the override.
    Nothing,
    /// A read.
    Keys,
    /// A read of a key that the node has. A node that stays without quorum cannot learn of a later value,
    /// unless a damaged log has brought back one that it had replaced itself.
    StoredKey,
    /// An event.
    Quorum,
    /// A write of a cluster-wide key.
    KeysAndQuorum,
    /// The same with the override. A member without quorum cannot learn whether its keys are current, so
    /// it is enough that it knows of none that it lacks.
    LastKnownKeys,
}

impl Need {
    fn check(self, status: &Status) -> Result<(), ServiceError> {
        match self {
            Self::Nothing => Ok(()),
            Self::Keys => status.knows_keys().ok_or(ServiceError::Synchronizing),
            Self::Quorum if !status.has_quorum => Err(ServiceError::NoQuorum),
            Self::Quorum => (!status.is_down).ok_or(ServiceError::Down),
            Self::LastKnownKeys if status.are_keys_waived && status.missing.is_empty() => Ok(()),
            Self::StoredKey if status.are_reads_waived && status.missing.files.is_empty() => Ok(()),
            Self::LastKnownKeys | Self::StoredKey => Self::Keys.check(status),
            Self::KeysAndQuorum => {
                // In this order, quorum is blamed only where the override would help.
                Self::LastKnownKeys.check(status)?;
                Self::Quorum.check(status)?;
                Self::Keys.check(status)
            }
        }
    }
}

impl Handle {
    /// Repeats a request until it has a result. Its second argument says whether the need is met.
    pub(super) async fn run_when<T: Send + 'static>(
        &self,
        need: Need,
        weight: Weight,
        request: impl FnOnce(&mut Task, bool) -> Result<Option<T>, ServiceError>
        + Clone
        + Send
        + 'static,
    ) -> Result<T, ServiceError> {
        let deadline = Instant::now() + WAIT;
        loop {
            let request = request.clone();
            let attempt = self.run_as(weight, move |task| {
                task.publish();
                let checked = need.check(&task.links.status.borrow());
                request(task, checked.is_ok()).map(|result| (result, checked))
            });
            let mut unmet = match attempt.await?? {
                (Some(result), _) => return Ok(result),
                (None, checked) => {
                    checked.expect_err("a request has a result once its need is met")
                }
            };
            let met = self.wait_for(|status| {
                let checked = need.check(status).map_err(|error| unmet = error);
                checked.is_ok() || status.is_draining()
            });
            let waited = timeout_at(deadline, met).await;
            match waited.map(|status| status.lifecycle.phase) {
                Ok(Phase::Stopped) => return Err(ServiceError::Stopped),
                Ok(Phase::Draining) => return Err(Rejected::Draining.into()),
                Ok(_) => {}
                Err(_) => return Err(unmet),
            }
        }
    }
}
