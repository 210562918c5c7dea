//! The request for the markers that a member has seen. The member reports their ages, so the two
//! clocks need not agree.

use std::time::Duration;

use super::RpcClient;
use super::client::malformed;
use super::wire::{Request, Response};
use crate::error::RpcError;
use crate::links::shared::Shared;
use crate::links::shared::command::Command;
use crate::view::measure::Reading;
use crate::view::{MemberView, View};

impl RpcClient {
    /// Asks another member for the markers of a run, and times the exchange.
    pub(crate) async fn markers(
        &self,
        view: &View,
        member: &MemberView,
        run: u64,
        limit: Duration,
    ) -> Result<Reading, RpcError> {
        let (request, asked) = (Request::Markers { run }, self.shared.now());
        match self.ask(view, member, &request, limit).await? {
            Response::Markers { ages, .. } => Ok(Reading {
                asked,
                answered: self.shared.now(),
                ages,
            }),
            _ => Err(malformed(member)),
        }
    }
}

/// Returns `None` if the node has stopped.
pub(super) async fn ages(shared: &Shared, view: &View, run: u64) -> Option<Response> {
    let seen = shared.command(|reply| Command::ListMarkers(run, reply));
    let (seen, now) = (seen.await?, shared.now().as_micros());
    let ages = (seen.into_iter()).map(|(index, at)| (index, now.saturating_sub(at.as_micros())));
    Some(Response::Markers {
        cluster: view.cluster_id(),
        ages: ages.collect(),
    })
}
