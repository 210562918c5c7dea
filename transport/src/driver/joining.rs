//! The application's join, from its command to its reply.
//!
//! A host that was removed while it was off hears of that from the first member that it reaches, often
//! during the join that should bring it back. The news aborts that join, which is therefore retried once.

use std::sync::atomic::Ordering;

use convoke_core::output::JoinError;
use convoke_core::{Instant, Target};

use super::Driver;
use crate::driver::replies::answer;
use crate::shared::command::Reply;

/// What it takes to repeat the join in progress.
pub(super) struct JoinRetry {
    target: Target,
    has_only_owned_keys: bool,
    deadline: Instant,
    /// Whether the node has heard of its removal since the join began.
    pub(super) is_removed: bool,
}

impl Driver {
    pub(super) fn join(
        &mut self,
        now: Instant,
        target: Target,
        has_only_owned_keys: bool,
        reply: Reply<Result<(), JoinError>>,
    ) {
        if let Err(error) = self
            .engine
            .join_with(now, target.clone(), has_only_owned_keys)
        {
            return answer(reply, Err(error));
        }
        self.replies.await_join(reply);
        self.join_retry = Some(JoinRetry {
            target,
            has_only_owned_keys,
            deadline: now + self.engine.config().join_timeout,
            is_removed: false,
        });
    }

    /// Call when a join ends. Returns its retry, if one is due.
    pub(super) fn take_join_retry(&mut self) -> Option<JoinRetry> {
        let is_draining = self.shared.is_draining.load(Ordering::Relaxed);
        self.join_retry
            .take()
            .filter(|retry| retry.is_removed && !is_draining)
    }

    pub(super) fn retry_join(&mut self, now: Instant, retry: JoinRetry) {
        tracing::info!(node = %self.shared.name(), "the news of the removal has interrupted a join, which starts again");
        let begun =
            self.engine
                .join_until(now, retry.target, retry.has_only_owned_keys, retry.deadline);
        match begun {
            Ok(()) => self.drain(),
            Err(error) => self.replies.end_join(Err(error)),
        }
    }
}
