//! Releases a lease whose command has ended.
//!
//! Only the command's parent knows that the command has ended. `lead` resigns as soon as the parent
//! reports that. If `lead` cannot, because it was killed or its agent is down, the supervisor
//! resigns instead.

use std::ffi::OsString;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use crate::args::RemoteArgs;
use crate::client::{Client, Url};
use crate::commands::{Wanted, is_refusal};

/// Time limit for one attempt. If no attempt succeeds, the successor only waits longer.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay between attempts. It adds to the takeover time after an agent's restart.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Delay between attempts once the outage has lasted longer than a lease.
const LATE_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The request, and all that another process needs to send it.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::commands) struct Resignation {
    request: Url,
    node: Option<String>,
    address: Option<String>,
    ca_file: Option<OsString>,
    /// The header itself is passed on, because the token file may be a pipe, which can be read only
    /// once.
    authorization: Option<String>,
}

impl Resignation {
    pub(in crate::commands) fn new(request: Url, wanted: &Wanted, client: &Client) -> Self {
        Self {
            request,
            node: wanted.node.clone(),
            address: wanted.remote.url.clone(),
            ca_file: wanted.remote.ca_file.clone().map(Into::into),
            authorization: client.channel().authorization().map(Into::into),
        }
    }

    /// Tries once. Returns whether the node has given a final answer.
    pub(in crate::commands) async fn send(&self, client: &Client) -> bool {
        let request = client.post_bytes(&self.request, Vec::new(), Duration::ZERO);
        let answer = timeout(ATTEMPT_TIMEOUT, request).await;
        answer.is_ok_and(|answer| answer.err().is_none_or(|error| is_refusal(&error)))
    }

    /// Tries until the node answers, even across a restart of the node. After one lease it gives
    /// up, unless `is_campaigning` returns true. Later attempts are still useful, because a voter's
    /// restart extends the lease.
    pub(super) async fn deliver(&self, lease: Duration, is_campaigning: impl Fn() -> bool) {
        let began = Instant::now();
        loop {
            let is_answered = match timeout(ATTEMPT_TIMEOUT, self.connect()).await {
                Ok(Ok(client)) => self.send(&client).await,
                _ => false,
            };
            match is_answered {
                false if began.elapsed() < lease => sleep(RETRY_DELAY).await,
                false if is_campaigning() => sleep(LATE_RETRY_DELAY).await,
                _ => return,
            }
        }
    }

    async fn connect(&self) -> anyhow::Result<Client> {
        let wanted = Wanted {
            node: self.node.clone(),
            remote: RemoteArgs {
                url: self.address.clone(),
                token_file: None,
                ca_file: self.ca_file.clone().map(Into::into),
            },
        };
        let channel = wanted.channel().await?;
        Client::new(channel.authorized(self.authorization.as_deref())).await
    }
}
