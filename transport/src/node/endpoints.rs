//! The members with given tags, as the insertions and removals that tower's load balancers read.
//!
//! A balancer polls only when it has a request. So nothing is queued between polls: each poll
//! computes the difference between the latest view and the services yielded so far.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use convoke_core::{NodeId, NodeName, Profile};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _};
use tower::discover::Change;

use super::Node;
use crate::services::ServiceError;
use crate::view::running::Running;
use crate::view::{MemberView, View};

/// A [`Discover`](tower::discover::Discover) of services, keyed by member. See [`Node::endpoints`].
pub struct Endpoints<S>(BoxStream<'static, Result<Change<NodeName, S>, ServiceError>>);

impl Node {
    /// A service for each [serving](MemberView::is_serving) member that has all of these tags, including this node, for a
    /// load balancer such as `tower::balance::p2c::Balance`. Needs the Cargo feature `tower`.
    ///
    /// `make` returns the member's service, or `None` to leave the member out. When the member
    /// restarts or changes its address or any tag, its service is removed and `make` is called again.
    ///
    /// While the node has an [uncertainty](View::uncertainty), the services stay as they are. When
    /// it stops, the stream yields [`ServiceError::Stopped`] and ends. The stream does not keep the
    /// node running, and is cancel safe.
    #[doc(alias("Discover", "load balancing"))]
    pub fn endpoints<S: Send + 'static>(
        &self,
        tags: BTreeMap<String, String>,
        make: impl FnMut(&MemberView) -> Option<S> + Send + 'static,
    ) -> Endpoints<S> {
        let started = &self.0.started;
        let sources = (started.published.clone(), started.shared.tasks.clone());
        let state = (sources, Tracker::new(tags, make), None::<Arc<View>>);
        let batches = stream::unfold(
            state,
            |((published, tasks), mut tracker, seen)| async move {
                // Not `Node::view`: that marks the view as uncertain during a stall, and nothing would
                // wake this stream when the stall ends.
                let unseen = |_: &View| {
                    let view = published.view.load_full();
                    (!seen.as_ref().is_some_and(|seen| Arc::ptr_eq(seen, &view))).then_some(view)
                };
                let view = tokio::select! {
                    biased;
                    () = tasks.ended() => return None,
                    view = published.wait(unseen) => view,
                };
                let changes = stream::iter(tracker.update(&view));
                Some((changes, ((published, tasks), tracker, Some(view))))
            },
        );
        let stopped = stream::iter([Err(ServiceError::Stopped)]);
        Endpoints(batches.flatten().map(Ok).chain(stopped).boxed())
    }
}

impl<S> Stream for Endpoints<S> {
    type Item = Result<Change<NodeName, S>, ServiceError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl<S> fmt::Debug for Endpoints<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoints").finish_non_exhaustive()
    }
}

/// Turns views into changes.
struct Tracker<F> {
    tags: BTreeMap<String, String>,
    make: F,
    /// The members that `make` was called for, and whether it returned a service.
    known: HashMap<NodeId, (Arc<Profile>, bool)>,
    /// The running members that `known` reflects.
    running: Running,
}

impl<S, F: FnMut(&MemberView) -> Option<S>> Tracker<F> {
    fn new(tags: BTreeMap<String, String>, make: F) -> Self {
        Self {
            tags,
            make,
            known: HashMap::new(),
            running: Running::default(),
        }
    }

    fn update(&mut self, view: &View) -> Vec<Change<NodeName, S>> {
        let mut changes = Vec::new();
        // An uncertain view may list only the local node, and the balancer would drop every other server.
        if view.lookup_uncertainty().is_some() {
            return changes;
        }
        let mut inserted = Vec::new();
        for (id, member) in view.changed_from(&self.running) {
            let member = member.filter(|it| it.is_serving() && it.has_tags(&self.tags));
            if let Some((profile, has_service)) = self.known.get(&id) {
                if member.is_some_and(|it| is_same_endpoint(profile, it.profile())) {
                    continue;
                }
                changes.extend(has_service.then(|| Change::Remove(profile.name.clone())));
                self.known.remove(&id);
            }
            if let Some(member) = member {
                let service = (self.make)(member);
                (self.known).insert(id, (member.profile().clone(), service.is_some()));
                inserted.extend(service.map(|it| Change::Insert(member.name.clone(), it)));
            }
        }
        self.running = view.members.running().clone();
        changes.append(&mut inserted);
        changes
    }
}

/// Whether two profiles have the same process, address and tags. A refutation changes only other
/// fields, and must not make the balancer drop its connections to the member.
fn is_same_endpoint(old: &Arc<Profile>, new: &Arc<Profile>) -> bool {
    Arc::ptr_eq(old, new)
        || (old.instance, old.address, &old.tags) == (new.instance, new.address, &new.tags)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::fixture::{History, should_serve};

    #[test]
    fn the_changes_add_up_to_the_last_certain_view_and_none_is_needless() {
        let make = |it: &MemberView| {
            let service = (it.profile().instance, it.address, it.tags().clone());
            it.zone().map(|_| service)
        };
        for seed in 0..40 {
            let (mut history, mut tracker) =
                (History::new(seed), Tracker::new(History::eligible(), make));
            let (mut services, mut expected) = (BTreeMap::new(), BTreeMap::new());
            for step in 0..300 {
                // The balancer does not see every view.
                (0..step % 3).for_each(|_| drop(history.step()));
                let (view, before) = (history.step(), services.clone());
                for change in tracker.update(&view) {
                    match change {
                        Change::Remove(name) => assert!(services.remove(&name).is_some()),
                        Change::Insert(name, service) => {
                            assert_ne!(before.get(&name), Some(&service), "seed {seed}");
                            assert_eq!(services.insert(name, service), None, "seed {seed}");
                        }
                    }
                }
                if view.uncertainty().is_none() {
                    let is_web =
                        |it: &MemberView| it.tags().get("role").is_some_and(|it| it == "web");
                    let members = view.members().filter(|it| should_serve(it) && is_web(it));
                    expected =
                        (members.filter_map(|it| Some((it.name.clone(), make(it)?)))).collect();
                }
                assert_eq!(services, expected, "seed {seed}");
            }
        }
    }
}
