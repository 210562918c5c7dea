//! Helpers of both test binaries. Waits use Tokio's clock, so they work in real and in virtual time.

use std::collections::BTreeSet;
use std::time::Duration;

use convoke::{Event, MemberState, Node, NodeName, Peer, Received, Subscription};
use futures_util::FutureExt;
use tokio::time::{Instant, sleep, timeout};

/// A long wait checks its condition less often, because each check takes real time.
const POLL_MIN: Duration = Duration::from_millis(5);
const POLL_MAX: Duration = Duration::from_millis(100);

pub(crate) fn name(text: &str) -> NodeName {
    text.parse().unwrap()
}

/// Panics without running the panic hook. With `RUST_BACKTRACE` set, the hook blocks the thread, and so
/// every node on it, while it resolves symbols.
pub(crate) fn panic_quietly() -> ! {
    std::panic::resume_unwind(Box::new("a deliberate panic"))
}

pub(crate) fn address(node: &Node) -> Peer {
    Peer::Address(node.gossip_address())
}

pub(crate) fn state(of: &NodeName, at: &Node) -> Option<MemberState> {
    at.view().member(of).map(|member| member.state)
}

/// The members that were declared failed in the events that have arrived so far.
pub(crate) fn failures(events: &mut Subscription) -> Vec<NodeName> {
    let mut failed = Vec::new();
    while let Some(Some(received)) = events.next().now_or_never() {
        let Received::Notice(notice) = received else {
            panic!("{received:?}")
        };
        if let Event::MemberFailed { member, .. } = &notice.event {
            failed.push(member.name.clone());
        }
    }
    failed
}

/// Awaits `work`, and panics with the caller's location if that takes longer than `limit`.
#[track_caller]
pub(crate) fn within<T>(limit: Duration, work: impl Future<Output = T>) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    async move {
        let done = timeout(limit, work).await;
        done.unwrap_or_else(|_| panic!("not within {limit:?}: {caller}"))
    }
}

/// Waits until `unmet` returns `None`. After `limit`, panics with its last reason.
pub(crate) async fn until(limit: Duration, what: &str, mut unmet: impl FnMut() -> Option<String>) {
    let began = Instant::now();
    while let Some(reason) = unmet() {
        assert!(
            began.elapsed() < limit,
            "not within {limit:?}: {what}: {reason}"
        );
        sleep((began.elapsed() / 20).clamp(POLL_MIN, POLL_MAX)).await;
    }
}

/// Waits until these nodes list exactly each other as running.
pub(crate) async fn converged(limit: Duration, nodes: &[Node]) {
    until(limit, "all views are equal", || {
        let first = nodes[0].view().fingerprint();
        nodes.iter().find_map(|node| {
            let view = node.view();
            let same = view.size() == nodes.len() && view.fingerprint() == first;
            (!same).then(|| format!("{node:?} lists {:?}", view.running().collect::<Vec<_>>()))
        })
    })
    .await;
}

/// Waits until all these nodes have quorum, with exactly themselves as the voters.
pub(crate) async fn voted(limit: Duration, nodes: &[Node]) {
    let expected: BTreeSet<_> = nodes.iter().map(Node::name).collect();
    until(limit, "all are voters and have quorum", || {
        nodes.iter().find_map(|node| {
            let view = node.view();
            let status = view.quorum_status();
            let agreed = view.quorum() && BTreeSet::from_iter(status.voters()) == expected;
            (!agreed).then(|| format!("{node:?} has {status:?}"))
        })
    })
    .await;
}

/// Waits until all these nodes list a member in this state, or with `None` do not list it.
pub(crate) async fn all_hold(
    limit: Duration,
    nodes: &[Node],
    member: &NodeName,
    wanted: Option<MemberState>,
) {
    until(limit, &format!("{member} is {wanted:?} everywhere"), || {
        nodes.iter().find_map(|node| {
            let found = state(member, node);
            (found != wanted).then(|| format!("{node:?} lists it as {found:?}"))
        })
    })
    .await;
}
