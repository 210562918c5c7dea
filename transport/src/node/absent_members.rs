//! Copies the record of absent members from node to node, so that it does not depend on any one disk.
//!
//! A node fetches the record when it joins or rejoins a cluster, when it gains quorum, and once an
//! hour. It asks two members: a random one, and the longest-running one, which has seen the most.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke_core::{Incarnation, NodeName, Redial, State};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Node;
use crate::host::runtime::random;
use crate::links::rpc::{Answer, RpcClient};
use crate::links::shared::Shared;
use crate::links::shared::command::{Command, Reply};
use crate::links::shared::input::Input;
use crate::security::Secrets;
use crate::storage::absent_file::AbsentList;
use crate::view::publish::Published;
use crate::view::{MemberState, MemberView, View};

/// Delay before the first fetch. It doubles after each failed fetch.
const DELAY_MIN: Duration = Duration::from_millis(50);
const INTERVAL: Duration = Duration::from_secs(3600);
/// Each fetch waits a random time of up to this much per member, so that members that start
/// together do not fetch together. The wait is shorter than the time needed to replace a node. So if
/// all nodes are replaced one by one, a new node fetches the record before the last old node is gone.
const SPREAD_PER_MEMBER: Duration = Duration::from_millis(50);
/// A cluster grows quickly if it gains more than one member for this many during that wait.
const GROWTH_ONE_IN: usize = 16;
const OVERLOAD_POLL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const SOURCES: usize = 2;
/// Maximum number of members asked in one fetch. If a member gives no list, the next one is asked.
const ASKED_MAX: usize = 4;

/// A member that autoclean has reaped, from [`Node::reaped_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReapedMember {
    /// The member's name.
    pub name: NodeName,
    /// Its last gossip address.
    pub address: SocketAddr,
    /// Its last incarnation.
    pub incarnation: Incarnation,
    /// Whether it had [failed](MemberState::Failed) or [left](MemberState::Left).
    pub state: MemberState,
    /// When it failed or left, to the second. `None` if this node has not recorded that.
    pub since: Option<SystemTime>,
    /// When it was reaped, to the second.
    pub at: SystemTime,
    /// How often this node still dials it.
    pub redial: Redial,
}

impl Node {
    /// The members known to this node that are not running and were not removed, sorted by name. Unlike
    /// a [`View`], this includes reaped members. Empty once the node has stopped. Cancel safe.
    #[doc(hidden)]
    pub async fn absent_members(&self) -> Vec<NodeName> {
        let absent = self.command(Command::ListAbsent).await.unwrap_or_default();
        absent.members.names()
    }

    /// As [`Node::absent_members`]. But once this node has seen a worker, it lists only the members that
    /// it last saw with [`Options::voter`](crate::Options::voter) set.
    #[doc(hidden)]
    pub async fn absent_voters(&self) -> Vec<NodeName> {
        let absent = self.command(Command::ListAbsentVoters).await;
        absent.unwrap_or_default().names()
    }

    /// The members that this node has reaped, and that have neither returned nor been removed, sorted by
    /// name. It keeps the last 4,096, also across a restart. Empty once the node has stopped. Cancel safe.
    pub async fn reaped_members(&self) -> Vec<ReapedMember> {
        let mut reaped = self.command(Command::ListReaped).await.unwrap_or_default();
        reaped.sort_by(|a, b| a.peer.name.cmp(&b.peer.name));
        let described = reaped.into_iter().map(|reaped| ReapedMember {
            name: reaped.peer.name,
            address: reaped.peer.address,
            incarnation: reaped.peer.standing.life.incarnation,
            state: last_state(reaped.peer.standing.state),
            since: reaped.since,
            at: reaped.at,
            redial: reaped.redial,
        });
        described.collect()
    }

    /// The states of those [`Node::reaped_members`] that were reaped within `period`. Cancel safe.
    #[doc(hidden)]
    pub async fn reaped_within(&self, period: Duration) -> Vec<MemberState> {
        let states = self.command(|reply| Command::ReapedWithin(period, reply));
        let states = states.await.unwrap_or_default();
        states.into_iter().map(last_state).collect()
    }

    /// Those of `names` whose removal this node has recorded. A member may have joined again since. Cancel safe.
    #[doc(hidden)]
    pub async fn removed_among<'a>(&self, mut names: Vec<&'a NodeName>) -> Vec<&'a NodeName> {
        if !names.is_empty() {
            let (_, tombstones) = self.command(Command::ListFormer).await.unwrap_or_default();
            let removed: BTreeSet<_> = tombstones.into_iter().map(|(id, _)| id).collect();
            names.retain(|name| removed.contains(&name.id()));
        }
        names
    }
}

fn last_state(reaped: State) -> MemberState {
    if reaped == State::Left {
        MemberState::Left
    } else {
        MemberState::Failed
    }
}

/// Runs until the node ends.
pub(super) async fn follow(shared: Arc<Shared>, published: Arc<Published>) {
    loop {
        let in_cluster = |view: &View| (view.size() > 1).then(|| (view.cluster_id(), view.quorum));
        let (cluster, mut had_quorum) = published.wait(in_cluster).await;
        let has_changed = move |view: &View| {
            let has_gained = !std::mem::replace(&mut had_quorum, view.quorum) && view.quorum;
            (has_gained || view.size() <= 1 || view.cluster_id() != cluster).then_some(())
        };
        tokio::select! {
            () = fetch_periodically(&shared, &published) => {}
            () = published.wait(has_changed) => {}
        }
    }
}

async fn fetch_periodically(shared: &Arc<Shared>, published: &Published) {
    let mut delay = DELAY_MIN;
    loop {
        sleep(delay).await;
        // Handshakes are limited under overload, so wait until the overload ends. The wait does not
        // count as a failed fetch, and adds no backoff.
        while shared.slowdown() > 1 {
            sleep(OVERLOAD_POLL).await;
        }
        let share = f64::from(u16::from_le_bytes(random())) / f64::from(u16::MAX);
        // While a fleet boots, its handshakes are needed for gossip. So the wait is repeated as long as the
        // cluster grows quickly.
        let mut members = 0;
        while let size = published.view.load().size()
            && size > members + members / GROWTH_ONE_IN + 1
        {
            members = size;
            sleep(SPREAD_PER_MEMBER.mul_f64(share * members as f64)).await;
        }
        // Only secret rotations need the record, and a node without a secret file takes no part in them.
        let is_needed = matches!(shared.credential_store.settings().secrets, Secrets::File(_));
        let view = published.view.load_full();
        let is_done = !is_needed || Box::pin(fetch(shared, &view)).await.is_some();
        delay = match is_done {
            true => {
                sleep(INTERVAL).await;
                DELAY_MIN
            }
            false => INTERVAL.min(2 * delay),
        };
    }
}

/// Returns `None` if the fetch has to be repeated.
async fn fetch(shared: &Arc<Shared>, view: &View) -> Option<()> {
    let known = ask_driver(shared, Command::ListAbsent)
        .await?
        .members
        .digest();
    let (rpc, mut theirs) = (RpcClient::new(shared.clone()), AbsentList::default());
    let (mut lists, mut failures) = (0, 0);
    for member in sources(view) {
        match rpc.absent(view, member, known, REQUEST_TIMEOUT).await {
            Ok(Answer::Listed(list)) => {
                theirs.merge(list);
                lists += 1;
            }
            Ok(Answer::NotAMember) | Err(_) => failures += 1,
        }
        if lists == SOURCES {
            break;
        }
    }
    let learn = |reply| Command::LearnAbsent(view.cluster_id(), theirs, reply);
    ask_driver(shared, learn).await?;
    (failures == 0 || lists == SOURCES).then_some(())
}

/// The running members to ask, excluding this node: the one that started first, then random ones.
fn sources(view: &View) -> Vec<&MemberView> {
    let is_source = |it: &&MemberView| it.state.is_running() && it.name != *view.local();
    let mut members: Vec<_> = view.members().filter(is_source).collect();
    let oldest = members.iter().map(|it| it.profile().instance).min();
    let salt = u64::from_le_bytes(random());
    members.sort_by_key(|it| (Some(it.profile().instance) != oldest, it.name.id().0 ^ salt));
    members.truncate(ASKED_MAX);
    members
}

async fn ask_driver(
    shared: &Shared,
    command: impl FnOnce(Reply<AbsentList>) -> Command,
) -> Option<AbsentList> {
    let (reply, list) = oneshot::channel();
    shared.submit(Input::Command(command(reply))).await;
    list.await.ok()
}
