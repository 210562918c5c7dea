//! The holds that a restarted agent waits for before it reports that its tags are back.
//!
//! An agent records which tags its clients hold, and the next one waits until each of them has returned.
//! The record never sets a tag. It can lag behind or be lost, so all clients also get a fixed time.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, thread};

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::Tags;
use super::lost::ports;
use crate::config::checks::Check;
use crate::model::holds::show_tags;

/// The check of the data directory takes a name with the prefix `tags.json` for a node's own file.
const FILE: &str = "tags.json.held";
/// The time that all clients get. `run` tries ten times a second.
const UNRECORDED_WAIT: Duration = Duration::from_secs(1);
/// The wait for a recorded hold that has no TTL.
const RECORDED_WAIT_DEFAULT: Duration = Duration::from_secs(10);
const RECORDED_WAIT_MAX: Duration = Duration::from_secs(60);
/// How long a write waits for the disk.
const WRITE_WAIT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Returning {
    /// Since when the API accepts connections.
    listening: Option<Instant>,
    expected: Vec<Recorded>,
    /// Whether the record that was read had any.
    pub(super) had_clients: bool,
}

/// A client's active hold.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Recorded {
    pub(super) tags: Tags,
    /// A client that stays silent for this long would have lost its tags without the restart too.
    pub(super) ttl: Option<Duration>,
}

impl Returning {
    /// Blocks.
    pub(crate) fn read(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let read = fs::read(&path).and_then(|json| match &*json {
            // The host has lost power, or the agent was killed during a write.
            [] => Ok(Vec::new()),
            json => Ok(serde_json::from_slice(json)?),
        });
        let expected: Vec<_> = read.unwrap_or_else(|error| {
            // The start reports a path that cannot be a data directory.
            if !matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) {
                warn!("ignoring {}: {error}", path.display());
            }
            Vec::new()
        });
        Self {
            listening: None,
            had_clients: !expected.is_empty(),
            expected,
        }
    }

    /// Whether a recorded client or one of these checks will hold the port of a service.
    pub(crate) fn has_instances(&self, checks: &[Check]) -> bool {
        let recorded = self.expected.iter().map(|it| &it.tags);
        let all = recorded.chain(checks.iter().map(|it| &it.tags));
        all.flat_map(ports).next().is_some()
    }

    /// Starts the time that clients have to reconnect.
    pub(super) fn on_listening(&mut self, now: Instant) {
        self.listening = Some(now);
    }

    pub(super) fn on_returned(&mut self, tags: &Tags) {
        self.expected.retain(|it| it.tags != *tags);
    }

    /// Why held tags may still return.
    pub(super) fn awaited(&self, now: Instant) -> Option<String> {
        match self.missing(now) {
            Some(hold) => Some(format!(
                "the holder of [{}] has not reconnected since the restart",
                show_tags(&hold.tags)
            )),
            None => (self.age(now) < UNRECORDED_WAIT)
                .then(|| "it has just started, and held tags may still return".into()),
        }
    }

    /// Whether a recorded client is neither back nor overdue.
    pub(super) fn is_incomplete(&self, now: Instant) -> bool {
        self.missing(now).is_some()
    }

    fn missing(&self, now: Instant) -> Option<&Recorded> {
        let wait = |it: &Recorded| (it.ttl.unwrap_or(RECORDED_WAIT_DEFAULT)).min(RECORDED_WAIT_MAX);
        self.expected.iter().find(|it| self.age(now) < wait(it))
    }

    fn age(&self, now: Instant) -> Duration {
        self.listening.map_or(Duration::ZERO, |since| now - since)
    }
}

/// Replaces the record. It is not synced, because no client outlives a power loss.
pub(super) async fn record(data_dir: PathBuf, holds: Vec<Recorded>) {
    let path = data_dir.join(FILE);
    let (reply, written) = oneshot::channel();
    let write = move || match holds.is_empty() {
        true if !path.exists() => Ok(()),
        true => fs::remove_file(path),
        false => fs::write(path, serde_json::to_vec(&holds)?),
    };
    let outcome = async {
        // Unlike a blocking task, a thread that hangs on the disk does not delay the exit.
        thread::Builder::new().spawn(move || drop(reply.send(write())))?;
        let outcome = timeout(WRITE_WAIT, written).await?;
        outcome.map_err(io::Error::other)?
    };
    if let Err(error) = outcome.await {
        warn!("cannot write {FILE}, so the next start may not wait for held tags: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_that_never_returns_is_awaited_for_its_ttl_from_when_the_api_listens() {
        let secs = Duration::from_secs;
        for (ttl, limit) in [(None, 10), (Some(secs(3)), 3), (Some(secs(3600)), 60)] {
            let tags = Tags::from([("a".into(), "1".into())]);
            let mut returning = Returning::default();
            returning.expected.push(Recorded { tags, ttl });
            let listening = Instant::now() + secs(100);
            assert!(returning.awaited(listening).is_some());
            returning.on_listening(listening);
            assert!(returning.awaited(listening + secs(limit - 1)).is_some());
            assert_eq!(returning.awaited(listening + secs(limit)), None);
        }
    }
}
