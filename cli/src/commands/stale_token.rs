//! Tells when `run` or `lead` should exit because the node keeps refusing its token.
//!
//! Both read the token's file again after each refusal. But a copy, such as a systemd credential or a
//! variable, is renewed only when the service manager starts the process again.

use std::time::Duration;

use tokio::time::Instant;

use crate::exit::{Code, Exit, problem};

/// How long a rotation may take to replace the file as well.
const RENEWAL_WAIT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct StaleToken {
    refused_since: Option<Instant>,
}

impl StaleToken {
    pub(super) fn on_accepted(&mut self) {
        self.refused_since = None;
    }

    /// Fails once every attempt for [`RENEWAL_WAIT`] has been refused for its token.
    pub(super) fn on_error(&mut self, error: &anyhow::Error) -> anyhow::Result<()> {
        if problem(error) != Some("wrong-token") {
            self.refused_since = None;
        } else if self
            .refused_since
            .get_or_insert_with(Instant::now)
            .elapsed()
            >= RENEWAL_WAIT
        {
            let message = format!(
                "the node has refused the token for {RENEWAL_WAIT:?}: start this command again with \
                 the current one"
            );
            return Err(Exit::error(Code::Temporary, message));
        }
        Ok(())
    }
}
