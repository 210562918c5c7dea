//! The request for a member's list of absent members, which comes in pages.

use std::time::Duration;

use convoke_core::{NodeId, NodeName};
use tokio::sync::oneshot;

use super::RpcClient;
use super::client::malformed;
use super::wire::{MESSAGE_BYTES_MAX, Request, Response};
use crate::error::RpcError;
use crate::links::shared::Shared;
use crate::links::shared::command::Command;
use crate::links::shared::input::Input;
use crate::storage::absent_file::AbsentList;
use crate::view::{MemberView, View};

/// Room for the entries of a page.
const PAGE_BYTES: usize = MESSAGE_BYTES_MAX - 1024;
/// Maximum encoded size of an entry, excluding its name.
const ENTRY_BYTES: usize = 17;
/// Enough for the default limit of members, with the longest names.
const PAGES_MAX: usize = 1024;

/// A member's response to the request.
pub(crate) enum Answer {
    /// The member's list. It is sent empty if the caller already has the same list.
    Listed(AbsentList),
    /// The member does not list the caller as running.
    NotAMember,
}

impl RpcClient {
    /// Asks another member. `known` is the digest of this node's list, and `limit` is the timeout for
    /// each page.
    pub(crate) async fn absent(
        &self,
        view: &View,
        member: &MemberView,
        known: u64,
        limit: Duration,
    ) -> Result<Answer, RpcError> {
        let mut all = AbsentList::default();
        for _ in 0..PAGES_MAX {
            let after = all.members.iter().last().map(|it| it.name.id());
            let request = Request::Absent { known, after };
            match self.ask(view, member, &request, limit).await? {
                Response::Absent { page: None, .. } => return Ok(Answer::NotAMember),
                Response::Absent {
                    page: Some(page),
                    has_more,
                    ..
                } => {
                    all.merge(page);
                    if !has_more {
                        return Ok(Answer::Listed(all));
                    }
                }
                _ => break,
            }
        }
        Err(malformed(member))
    }
}

/// Returns `None` if the node has stopped.
pub(super) async fn page(
    shared: &Shared,
    view: &View,
    from: &NodeName,
    known: u64,
    after: Option<NodeId>,
) -> Option<Response> {
    let (mut page, mut has_more) = (None, false);
    if view.member(from).is_some_and(|it| it.state.is_running()) {
        let (reply, list) = oneshot::channel();
        let command = Command::ListAbsent(reply);
        shared.submit(Input::Command(command)).await;
        let mut list = list.await.ok()?;
        let is_known = list.members.digest() == known;
        list.members.retain(|id| !is_known && Some(id) > after);
        let mut bytes = 0;
        let next = list.members.iter().find(|it| {
            bytes += it.name.as_str().len() + ENTRY_BYTES;
            bytes > PAGE_BYTES
        });
        if let Some(next) = next.map(|it| it.name.id()) {
            list.members.retain(|id| id < next);
            has_more = true;
        }
        page = Some(list);
    }
    Some(Response::Absent {
        cluster: view.cluster_id(),
        page,
        has_more,
    })
}
