//! Asks members for the [instances that they withhold](crate::view::withheld), once for each change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeId;
use futures_util::{StreamExt as _, stream};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Node;
use crate::error::RpcError;
use crate::view::withheld::{Answer, HeldInstances};
use crate::view::{MemberView, View, Withheld};

/// Members that are asked at a time.
const CONCURRENT_MAX: usize = 32;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after a failed request in which its member is not asked again, so that it delays few lookups.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Has at most one entry for each member. It stays locked during the requests, so that concurrent lookups
/// do not repeat them.
#[derive(Default)]
pub(super) struct Cache(Mutex<BTreeMap<NodeId, Known>>);

#[derive(Default)]
struct Known {
    /// A member that has failed, or does not answer, keeps its last one.
    answer: Option<Answer>,
    /// When the last request failed, if it did.
    failed_at: Option<Instant>,
}

impl Node {
    /// The argument of [`View::all_instances`]. It asks the members whose lists have changed since the last
    /// call, for up to `limit`. The next call continues with the rest. Cancel safe.
    #[doc(hidden)]
    pub async fn withheld(&self, view: &View, limit: Duration) -> Withheld {
        let deadline = Instant::now() + limit;
        let mut cache = self.0.withheld.0.lock().await;
        let mut earlier = std::mem::take(&mut *cache);
        for member in view.withholding() {
            let known = earlier.remove(&member.name.id());
            let known = known.filter(|it| it.is_of_process(member));
            cache.insert(member.name.id(), known.unwrap_or_default());
        }
        if Instant::now() < deadline {
            self.refresh(view, &mut cache, deadline).await;
        }
        let mut withheld = Withheld::default();
        for member in view.withholding() {
            let known = &cache[&member.name.id()];
            let answer = known.answer.clone().map(|it| (member.name.id(), it));
            withheld.answers.extend(answer);
            if !known.is_current(member) {
                withheld.unanswered.push(member.name.clone());
            }
        }
        withheld
    }

    async fn refresh(&self, view: &View, cache: &mut BTreeMap<NodeId, Known>, deadline: Instant) {
        let known = |member: &MemberView| &cache[&member.name.id()];
        let due = view.withholding().filter(|it| known(it).is_due(it));
        let mut due: Vec<_> = due.cloned().collect();
        // Members that do not answer must not use up the time of the others.
        due.sort_by_key(|member| known(member).failed_at);
        let ask = |member: MemberView| async move {
            let held = self.held_instances(view, &member).await;
            (member, held)
        };
        let answers = stream::iter(due).map(ask).buffer_unordered(CONCURRENT_MAX);
        let mut answers = std::pin::pin!(answers.take_until(sleep_until(deadline)));
        let mut has_warned = false;
        while let Some((member, held)) = answers.next().await {
            let known = cache.entry(member.name.id()).or_default();
            match held {
                Ok(held) => {
                    let profile = member.profile().clone();
                    known.answer = Some(Answer { profile, held });
                    known.failed_at = None;
                }
                Err(error) => {
                    let is_new = known.failed_at.replace(Instant::now()).is_none();
                    if is_new && !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(node = %self.name(), member = %member.name, "cannot ask a member which of its instances are out of service, so lists may lack them: {error}");
                    }
                }
            }
        }
    }

    async fn held_instances(
        &self,
        view: &View,
        member: &MemberView,
    ) -> Result<Arc<HeldInstances>, RpcError> {
        if member.name == *self.name() {
            return Ok(self.0.started.published.held.load_full());
        }
        let held = self.0.rpc.held_instances(view, member, REQUEST_TIMEOUT);
        held.await.map(Arc::new)
    }
}

impl Known {
    fn is_of_process(&self, member: &MemberView) -> bool {
        let answer = self.answer.as_ref();
        answer.is_none_or(|it| it.profile.instance == member.profile().instance)
    }

    fn is_current(&self, member: &MemberView) -> bool {
        self.answer.as_ref().is_some_and(|it| it.is_current(member))
    }

    fn is_due(&self, member: &MemberView) -> bool {
        let has_rested = self.failed_at.is_none_or(|at| at.elapsed() >= RETRY_DELAY);
        member.state.is_running() && !self.is_current(member) && has_rested
    }
}
