//! Maintenance: the node stays a member and a voter, but advertises no service and leads nothing.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use convoke_core::services::Rejected;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Node, answer_or_end};
use crate::services::{ServiceError, lock};
use crate::storage::data_dir;
use crate::storage::maintenance::{self as file, Maintenance};
use crate::view::health::Health;

/// How long a change waits for the disk.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The state behind [`Node::maintenance`].
pub(crate) struct LocalMaintenance {
    dir: Option<PathBuf>,
    state: Mutex<Option<Maintenance>>,
    /// Locked from reading the state until it is written, so that the file ends up with the latest.
    writing: tokio::sync::Mutex<()>,
}

impl Maintenance {
    /// The longest reason.
    pub const REASON_BYTES_MAX: usize = 256;

    /// Makes the node with this data directory start in maintenance for a reason, or with `None`,
    /// start normally. The node need not have run before. Blocks.
    ///
    /// # Errors
    /// If the reason is too long, a running node uses the directory, or it cannot be written.
    pub fn set_for_next_start(data_dir: &Path, reason: Option<&str>) -> Result<(), ServiceError> {
        let state = reason.map(|it| Self::new(it.into())).transpose()?;
        let written = file::write_stopped(data_dir, state.as_ref());
        written.map_err(|error| ServiceError::Storage(error.to_string()))
    }

    fn new(reason: String) -> Result<Self, Rejected> {
        let (what, bytes, limit) = ("reason", reason.len(), Self::REASON_BYTES_MAX);
        if bytes > limit {
            return Err(Rejected::TooLarge { what, bytes, limit });
        }
        let since = SystemTime::now();
        Ok(Self { reason, since })
    }
}

impl LocalMaintenance {
    /// Blocks if there is a directory.
    pub(super) fn open(dir: Option<PathBuf>) -> Result<Self, crate::StoreError> {
        let state = dir.as_deref().map(file::read).transpose()?.flatten();
        let (state, writing) = (state.into(), ().into());
        Ok(Self {
            dir,
            state,
            writing,
        })
    }

    pub(super) fn is_on(&self) -> bool {
        lock(&self.state).is_some()
    }
}

impl Node {
    /// The node's maintenance, if it is in one. Never waits.
    pub fn maintenance(&self) -> Option<Maintenance> {
        lock(&self.0.started.maintenance.state).clone()
    }

    /// Takes the node out of service until [`Node::disable_maintenance`], also across restarts if it
    /// has a data directory. Calling it again changes only the reason.
    ///
    /// The node withdraws its [held tags](crate::HeldTags), which stay reserved. Its leaders get
    /// [`Loss::Maintenance`](crate::elections::Loss::Maintenance), and its campaigns wait. It keeps its
    /// plain tags, but [serves](crate::MemberView::is_serving) nothing. It stays a ready member and a voter.
    ///
    /// Returns when each [`Leadership`](crate::elections::Leadership) has been dropped. After
    /// [`drain_timeout`](crate::services::ServicesConfig::drain_timeout), the remaining leases are
    /// left to expire. Dropping the future does not undo the change.
    ///
    /// # Errors
    /// If the reason exceeds [`Maintenance::REASON_BYTES_MAX`], or the node has stopped. After
    /// [`ServiceError::NotDurable`] the node is in maintenance, but a restart may end it.
    #[doc(alias("cordon", "out of service"))]
    pub async fn enable_maintenance(&self, reason: impl Into<String>) -> Result<(), ServiceError> {
        let wanted = Maintenance::new(reason.into())?;
        self.change_maintenance(Some(wanted)).await?;
        self.0.started.campaigns.handed_over().await;
        Ok(())
    }

    /// Ends the maintenance, if there is one: active holders get their tags back, and campaigns go
    /// on. Dropping the future does not undo the change.
    ///
    /// # Errors
    /// If the node has stopped. After [`ServiceError::NotDurable`] the maintenance has ended, but a
    /// restart may resume it.
    pub async fn disable_maintenance(&self) -> Result<(), ServiceError> {
        self.change_maintenance(None).await
    }

    /// Makes the tags and the campaigns follow the state.
    pub(super) fn apply_maintenance(&self) {
        let state = lock(&self.0.started.maintenance.state);
        self.suspend_held_tags(state.is_some());
        self.0.started.campaigns.set_paused(state.is_some());
    }

    /// The change takes effect before it is stored, because a failing disk is a reason for maintenance.
    async fn change_maintenance(&self, wanted: Option<Maintenance>) -> Result<(), ServiceError> {
        if matches!(self.health(), Health::Stopped | Health::Panicked) {
            return Err(ServiceError::Stopped);
        }
        {
            let mut state = lock(&self.0.started.maintenance.state);
            match (&wanted, &*state) {
                (Some(Maintenance { reason, .. }), _) => {
                    tracing::info!(node = %self.name(), ?reason, "maintenance is enabled");
                }
                (None, Some(_)) => tracing::info!(node = %self.name(), "maintenance is disabled"),
                (None, None) => {}
            }
            *state = wanted.map(|wanted| Maintenance {
                since: state.as_ref().map_or(wanted.since, |it| it.since),
                ..wanted
            });
        }
        self.apply_maintenance();
        self.publish_tags_soon();
        let (node, (reply, outcome)) = (self.clone(), oneshot::channel());
        // In a task, so that the file follows even if the caller gives up.
        self.0.started.shared.tasks.spawn(async move {
            let _ = reply.send(node.store_maintenance().await);
        });
        self.publish_tags().await.ok_or(ServiceError::Stopped)?;
        match timeout(WRITE_TIMEOUT, answer_or_end(outcome, self.closed())).await {
            Ok(stored) => stored.unwrap_or(Err(ServiceError::Stopped)),
            Err(_) => Err(ServiceError::NotDurable(format!(
                "the disk has not finished the write after {WRITE_TIMEOUT:?}"
            ))),
        }
    }

    async fn store_maintenance(&self) -> Result<(), ServiceError> {
        let started = &self.0.started;
        let Some(dir) = started.maintenance.dir.clone() else {
            return Ok(());
        };
        let _order = started.maintenance.writing.lock().await;
        let state = self.maintenance();
        let write = move || {
            data_dir::require_claimed(&dir)?;
            file::write(&dir, state.as_ref())
        };
        let written = started.shared.tasks.spawn_blocking(write).await;
        let written = written.or(Err(ServiceError::Stopped))?;
        written.map_err(|error| ServiceError::NotDurable(error.to_string()))
    }
}
