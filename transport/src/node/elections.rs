//! Leader elections: see [`crate::elections`].

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Node, answer_or_end};
use crate::elections::{
    CandidacyState, ElectionError, ElectionName, Elections, Leader, Leadership, WaitReason,
};
use crate::links::shared::command::Command;
use crate::links::shared::input::Input;
use crate::view::health::Health;

/// How long a non-voter keeps polling a voter after the application last asked for the leaders.
const OBSERVE_TIME: Duration = Duration::from_secs(30);
/// How long [`Node::leaders`] waits for a voter's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long [`Node::raise_token_floor`] waits for its vote.
const VOTE_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a waiting campaign looks for a reason to log.
const OBSTACLE_CHECK: Duration = Duration::from_secs(5);

impl Node {
    /// Waits until this node leads the election `name`. The [module](crate::elections) has an
    /// example and the guarantees.
    ///
    /// `lease` is from 1 s to 60 s, and usually [`LEASE_DEFAULT`](crate::elections::LEASE_DEFAULT).
    /// With a shorter lease, a crashed leader is replaced sooner, but a shorter pause also ends a
    /// leadership. Several campaigns of one node for the same name run one after another.
    /// [`Node::elections`] tells why a campaign waits, and so does the log after 5 s, unless another
    /// member leads. During [maintenance](Node::enable_maintenance), it waits without being listed there.
    ///
    /// Cancel safe: dropping the future ends the campaign.
    ///
    /// # Errors
    /// If `lease` is out of range, the node has too many campaigns or no data directory, the quorum
    /// rule or a member's version rules out elections, or the node drains, leaves or stops.
    #[doc(alias("elect", "lock", "singleton", "lease"))]
    pub async fn campaign(
        &self,
        name: &ElectionName,
        lease: Duration,
    ) -> Result<Leadership, ElectionError> {
        let started = &self.0.started;
        if !started.writer.is_kept() {
            return Err(ElectionError::NoDataDirectory);
        }
        let outcome = answer_or_end(started.campaigns.begin(name, lease)?, self.closed());
        tokio::select! {
            outcome = outcome => outcome.unwrap_or(Err(ElectionError::Stopped)),
            never = self.log_obstacles(name) => match never {},
        }
    }

    /// Logs each new reason why no member can grant this node's campaign.
    async fn log_obstacles(&self, name: &ElectionName) -> ! {
        let mut logged = None;
        loop {
            sleep(OBSTACLE_CHECK).await;
            let obstacle = self.obstacle(name);
            if let Some(new) = obstacle.as_ref().filter(|_| obstacle != logged) {
                tracing::warn!(node = %self.name(), "the campaign for {name} waits: {new}");
            }
            logged = obstacle;
        }
    }

    fn obstacle(&self, name: &ElectionName) -> Option<String> {
        let elections = self.elections();
        let CandidacyState::Waiting(reason) = elections.campaign(name)? else {
            return None;
        };
        match (reason, self.view().quorum_status().awaited()) {
            (WaitReason::HeldBy(_) | WaitReason::Claiming, _) => None,
            (WaitReason::NoQuorum, Some(awaited)) => Some(format!("no quorum: {awaited}")),
            _ => Some(reason.to_string()),
        }
    }

    /// Releases a grant that this node has lost or held before a restart, so that a successor need not wait
    /// for the grant to expire. Call it only when the work done under that grant has certainly stopped.
    ///
    /// `token` and `key` are those of the grant's [`Leadership`]. With other values, or while a
    /// guard still holds the grant, nothing happens. The node tells each voter as soon as that
    /// voter is reachable, so this may be called before the node has quorum. Dropping the future
    /// does not undo the release.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn release(
        &self,
        name: &ElectionName,
        token: u64,
        key: u64,
    ) -> Result<(), ElectionError> {
        let released = self.command(|reply| Command::Release(name.clone(), token, key, reply));
        released.await.ok_or(ElectionError::Stopped)
    }

    /// Makes every later token, in all elections of the cluster, larger than `floor`. Use it when an
    /// external store has seen a higher fencing token than the cluster knows of. Returns the floor that
    /// is now in force, which never falls. Leaders keep their leases and their tokens.
    ///
    /// This takes one vote, which goes on if the future is dropped.
    ///
    /// # Errors
    /// If `floor` exceeds [`TOKEN_FLOOR_MAX`](crate::elections::TOKEN_FLOOR_MAX), the node has no
    /// quorum or no data directory, the quorum rule rules out elections, the vote takes more than
    /// 15 s, or the node stops.
    #[doc(alias("bump", "fence"))]
    pub async fn raise_token_floor(&self, floor: u64) -> Result<u64, ElectionError> {
        if !self.0.started.writer.is_kept() {
            return Err(ElectionError::NoDataDirectory);
        }
        let begun = self.command(|reply| Command::RaiseTokenFloor(floor, reply));
        begun.await.ok_or(ElectionError::Stopped)??;
        let floors = self.election_changes().map(|it| it.token_floor);
        let raised = floors.filter(|&reached| std::future::ready(reached >= floor));
        let raised = timeout(VOTE_TIMEOUT, pin!(raised).next()).await;
        (raised.map_err(|_| ElectionError::FloorNotRaised)?).ok_or(ElectionError::Stopped)
    }

    /// The leader of an election, if it has one. In all other respects this works like [`Node::leaders`].
    ///
    /// # Errors
    /// The same as for [`Node::leaders`].
    pub async fn leader(&self, name: &ElectionName) -> Result<Option<Leader>, ElectionError> {
        let leaders = self.leaders().await?;
        Ok(leaders.into_iter().find(|leader| leader.name == *name))
    }

    /// The leaders of all elections, sorted by name. A voter answers at once, and another member
    /// asks a voter. The answer may be out of date by up to one lease duration. Cancel safe.
    ///
    /// For one election, prefer [`Node::leader`].
    ///
    /// # Errors
    /// If the node has no quorum or reaches no voter for 2 s, or has stopped.
    pub async fn leaders(&self) -> Result<Vec<Leader>, ElectionError> {
        let complete = self
            .observe_elections()
            .filter(|it| std::future::ready(it.is_complete));
        match timeout(ANSWER_TIMEOUT, pin!(complete).next()).await {
            _ if matches!(self.health(), Health::Stopped | Health::Panicked) => {
                Err(ElectionError::Stopped)
            }
            Ok(Some(elections)) => Ok(elections.leaders.clone()),
            _ => Err(ElectionError::NoAnswer),
        }
    }

    /// The leaders that this node knows of, and its own campaigns. Never waits and sends nothing.
    ///
    /// To find a leader, prefer [`Node::leader`]: a member that is not a voter may know of none.
    pub fn elections(&self) -> Arc<Elections> {
        self.0.started.shared.elections.borrow().clone()
    }

    /// [`Node::elections`], now and after each change, until the node stops. A slow reader skips to the
    /// latest state. The stream sends no requests, so on a member that is not a voter, leaders may be
    /// missing from it. Prefer [`Node::observe_elections`], unless you follow only this node's campaigns.
    #[doc(hidden)]
    pub fn election_changes(&self) -> impl Stream<Item = Arc<Elections>> + Send + use<> {
        self.follow_elections(None)
    }

    /// The leaders and this node's campaigns, now and after each change, until the node stops. A slow
    /// reader skips to the latest state. While the stream is polled, a member that is not a voter asks
    /// a voter once a second.
    pub fn observe_elections(&self) -> impl Stream<Item = Arc<Elections>> + Send + use<> {
        self.follow_elections(Some(Instant::now()))
    }

    /// `observe_at` is when to tell the engine next that the elections are being observed.
    fn follow_elections(
        &self,
        observe_at: Option<Instant>,
    ) -> impl Stream<Item = Arc<Elections>> + Send + use<> {
        let shared = self.0.started.shared.clone();
        let mut changes = shared.elections.subscribe();
        changes.mark_changed();
        stream::unfold(
            (shared, changes, observe_at),
            |(shared, mut changes, mut observe_at)| async move {
                loop {
                    let now = Instant::now();
                    if observe_at.is_some_and(|at| at <= now) {
                        observe_at = Some(now + OBSERVE_TIME / 2);
                        shared
                            .submit(Input::Command(Command::ObserveElections(OBSERVE_TIME)))
                            .await;
                    }
                    tokio::select! {
                        biased;
                        _ = changes.changed() => break,
                        () = shared.tasks.ended() => return None,
                        () = sleep_until(observe_at.unwrap_or(now)), if observe_at.is_some() => {}
                    }
                }
                let elections = changes.borrow_and_update().clone();
                Some((elections, (shared, changes, observe_at)))
            },
        )
    }
}
