//! Lone nodes that bring keys to a side without any.
//!
//! A joiner reports `two_histories` if its grant shows other keys. If two arrive at once, neither grant does,
//! so the member that both have asked reports it. The joiners could not tell: in gossip, a member that has
//! brought keys looks like one that has just copied theirs.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::formation::PROPOSALS_MAX;
use crate::member::Profile;
use crate::message::{ClusterId, Intent, JoinRequest};
use crate::name::NodeId;
use crate::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct FirstKeys {
    /// When each such node last asked for admission.
    asked: BTreeMap<NodeId, Instant>,
}

impl FirstKeys {
    pub(crate) fn on_request(&mut self, cx: &Context<'_>, request: &JoinRequest) {
        // An explicit join states itself what becomes of the keys.
        if request.intent == Intent::Discovered
            && has_run_alone(request)
            && holds_keys(&request.profile)
            && self.asked.len() < PROPOSALS_MAX
            && !cx.roster.present_ids().any(|id| is_holder(cx, id))
        {
            self.asked.insert(request.profile.id(), cx.now);
        }
    }

    /// Whether the member that has just joined is such a node, and not the first.
    pub(crate) fn are_mixed_by(&self, cx: &Context<'_>, joiner: NodeId) -> bool {
        self.asked.contains_key(&joiner)
            && is_holder(cx, joiner)
            && (self.asked.keys()).any(|&id| id != joiner && is_holder(cx, id))
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        self.asked
            .retain(|_, at| cx.now.since(*at) < cx.config.join_timeout);
    }
}

/// A lone node that restarts with seeds states the size 0, as a new node does. Its random cluster ID tells it
/// from a new node that has merely accepted a write while it waited.
fn has_run_alone(request: &JoinRequest) -> bool {
    let has_own_id = request.cluster != ClusterId::from_name(&request.cluster_name);
    !request.admitted && (request.size == 1 || (request.size == 0 && has_own_id))
}

fn holds_keys(profile: &Profile) -> bool {
    profile.announcement().words.holds_keys
}

fn is_holder(cx: &Context<'_>, id: NodeId) -> bool {
    let member = cx.roster.member(id);
    member.is_some_and(|it| it.is_present() && holds_keys(&it.profile))
}
