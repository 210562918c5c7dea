//! The holds that a restarted agent waits for before it reports that its tags are back.
//!
//! An agent records which tags its clients hold, and the next one waits until each of them has returned.
//! The record never sets a tag. It can lag behind or be lost, so all clients also get a fixed time.
//!
//! The record also has the [lost](super::lost) holders. A client that does not return becomes one of them.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io, thread};

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::Tags;
use super::lost::{Lost, ports};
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
    /// The tags of the lost holders, and when each expires.
    lost: Vec<(Tags, SystemTime)>,
    /// Whether the record that was read had any holder.
    pub(super) had_holders: bool,
}

/// What an agent leaves for the next one.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) clients: Vec<Recorded>,
    /// As [`Lost::all`].
    pub(super) lost: Vec<(Tags, Instant)>,
}

/// An element of the file.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    hold: Recorded,
    /// Set for a lost holder. Its TTL is 0, so that release 0.3.0 does not wait for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost_until: Option<SystemTime>,
}

/// A client's hold.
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
        let stored = read.unwrap_or_else(|error| {
            // The start reports a path that cannot be a data directory.
            if !matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) {
                warn!("ignoring {}: {error}", path.display());
            }
            Vec::new()
        });
        Self::of(stored)
    }

    fn of(stored: Vec<Stored>) -> Self {
        let mut returning = Self {
            had_holders: !stored.is_empty(),
            ..Self::default()
        };
        for Stored { hold, lost_until } in stored {
            match lost_until {
                Some(until) => returning.lost.push((hold.tags, until)),
                None => returning.expected.push(hold),
            }
        }
        returning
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

    /// Hands the recorded holders to `lost`. Call it when the API begins to listen.
    pub(super) fn restore(&self, now: Instant, wall: SystemTime, lost: &mut Lost) {
        for (tags, until) in &self.lost {
            lost.restore(now, tags, until.duration_since(wall).unwrap_or_default());
        }
        for hold in &self.expected {
            lost.expect(now + hold.wait(), &hold.tags);
        }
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
        self.expected.iter().find(|it| self.age(now) < it.wait())
    }

    fn age(&self, now: Instant) -> Duration {
        self.listening.map_or(Duration::ZERO, |since| now - since)
    }
}

impl Recorded {
    /// The time that its client has to return.
    fn wait(&self) -> Duration {
        (self.ttl.unwrap_or(RECORDED_WAIT_DEFAULT)).min(RECORDED_WAIT_MAX)
    }
}

impl Record {
    fn into_stored(self, now: Instant, wall: SystemTime) -> Vec<Stored> {
        let clients = self.clients.into_iter().map(|hold| Stored {
            hold,
            lost_until: None,
        });
        let lost = self.lost.into_iter().map(|(tags, until)| Stored {
            hold: Recorded {
                tags,
                ttl: Some(Duration::ZERO),
            },
            lost_until: Some(wall + until.saturating_duration_since(now)),
        });
        clients.chain(lost).collect()
    }
}

/// Replaces the record. It is not synced, so a power loss can lose the latest changes. The record usually
/// outlives one, and the next agent then waits in vain for the clients that have not been started again.
pub(super) async fn record(data_dir: PathBuf, record: Record) {
    let holds = record.into_stored(Instant::now(), SystemTime::now());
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
        warn!("cannot write {FILE}, so the next start may miss held tags and crashes: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    fn web(port: u16) -> Tags {
        Tags::from([("web_port".into(), port.to_string())])
    }

    /// A client that holds port 80 with a TTL of 3 s, and a crash on port 81 that is listed for 5 more hours.
    fn file(now: Instant) -> Vec<u8> {
        let client = Recorded {
            tags: web(80),
            ttl: Some(Duration::from_secs(3)),
        };
        let record = Record {
            clients: vec![client],
            lost: vec![(web(81), now + 5 * HOUR)],
        };
        serde_json::to_vec(&record.into_stored(now, SystemTime::UNIX_EPOCH + HOUR)).unwrap()
    }

    fn restarted(now: Instant, wall: SystemTime) -> Lost {
        let mut lost = Lost::default();
        Returning::of(serde_json::from_slice(&file(now)).unwrap()).restore(now, wall, &mut lost);
        lost
    }

    #[test]
    fn a_crash_stays_listed_for_the_rest_of_its_day() {
        let now = Instant::now();
        for (hour, remaining) in [(1, 5), (4, 2), (6, 0), (100, 0)] {
            let mut lost = restarted(now, SystemTime::UNIX_EPOCH + hour * HOUR);
            let is_listed = |at| lost.review(at).contains(&web(81));
            let hours = (0..30).map(|n| now + n * HOUR).map(is_listed);
            assert_eq!(hours.filter(|it| *it).count(), remaining, "hour {hour}");
        }
    }

    #[test]
    fn a_client_is_lost_once_it_is_overdue_unless_its_port_was_held_meanwhile() {
        let now = Instant::now();
        let overdue = now + Duration::from_secs(3);
        let mut lost = restarted(now, SystemTime::UNIX_EPOCH);
        assert_eq!(lost.review(now), [web(81)]);
        assert_eq!(lost.next_review(now), Some(overdue));
        assert_eq!(lost.review(overdue), [web(81), web(80)]);

        let mut lost = restarted(now, SystemTime::UNIX_EPOCH);
        lost.forget(&web(80));
        assert_eq!(lost.review(overdue), [web(81)]);
    }

    /// Release 0.3.0 reads every element as a client's hold.
    #[test]
    fn after_a_rollback_no_lost_holder_is_awaited() {
        let holds: Vec<Recorded> = serde_json::from_slice(&file(Instant::now())).unwrap();
        let waits: Vec<_> = holds.iter().map(|it| it.wait().as_secs()).collect();
        assert_eq!(waits, [3, 0]);
    }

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
