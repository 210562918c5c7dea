//! Lets a request wait until the node meets its [`Need`]. The state machine decides whether it does.

use std::time::Duration;

use convoke_core::services::{Denial, Lack, Need, Phase, Rejected};
use tokio::time::{Instant, timeout_at};

use super::error::ServiceError;
use super::handle::Handle;
use super::task::{Task, Weight};

/// How long a request waits.
const WAIT: Duration = Duration::from_secs(15);

impl Handle {
    /// Repeats a request for as long as the state machine tells it to wait for `need`.
    pub(super) async fn run_when<T: Send + 'static>(
        &self,
        need: Need,
        weight: Weight,
        request: impl FnOnce(&mut Task) -> Result<T, Denial> + Clone + Send + 'static,
    ) -> Result<T, ServiceError> {
        let deadline = Instant::now() + WAIT;
        loop {
            let request = request.clone();
            let attempt = self.run_as(weight, move |task| {
                // The wait below must not find an older status than the one that has denied the request.
                task.publish();
                request(task)
            });
            let mut lack = match attempt.await? {
                Ok(result) => return Ok(result),
                Err(Denial::Wait(lack)) => lack,
                Err(Denial::Removed) => return Err(ServiceError::Removed),
                Err(Denial::Uncertain(cause)) => return Err(ServiceError::Uncertain(cause)),
                Err(Denial::Rejected(rejected)) => return Err(rejected.into()),
            };
            let met = self.wait_for(|status| {
                let checked = status.access.check(need).map_err(|latest| lack = latest);
                checked.is_ok() || status.is_draining()
            });
            let waited = timeout_at(deadline, met).await;
            match waited.map(|status| status.lifecycle.phase) {
                Ok(Phase::Stopped) => return Err(ServiceError::Stopped),
                Ok(Phase::Draining) => return Err(Rejected::Draining.into()),
                // The need may be unmet again by the time the task runs the request.
                Ok(_) => {}
                Err(_) => return Err(timeout_error(lack)),
            }
        }
    }
}

fn timeout_error(lack: Lack) -> ServiceError {
    match lack {
        Lack::Keys => ServiceError::Synchronizing,
        Lack::Quorum => ServiceError::NoQuorum,
        Lack::Down => ServiceError::Down,
    }
}
