//! Runs the application's campaigns, each in a task that outlives its caller.
//!
//! The engine has one campaign per name, so the application's campaigns for the same name take
//! turns. The task ends the engine's campaign no matter how the caller goes away.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use convoke_core::Hazard;
use convoke_core::voting::{CandidacyState, ELECTIONS_MAX, ElectionError, ElectionName, Elections};
use tokio::sync::{RwLock, RwLockReadGuard, Semaphore, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::leadership::{Grant, Leadership, Loss, Term};
use crate::host::runtime::clock::Awake;
use crate::links::shared::Shared;
use crate::links::shared::command::{Command, Reply};
use crate::view::View;
use crate::view::publish::Published;

/// Maximum number of campaigns on one node, including those that wait behind another for the same name.
const QUEUED_MAX: u32 = 16 * ELECTIONS_MAX as u32;
/// How often a leader checks whether the host was suspended, which stops all timers.
const SUSPEND_CHECK: Duration = Duration::from_millis(200);
/// How long a recall waits for the engine to abandon the leases, if the guards were not dropped in
/// time.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(1);

type Turn = tokio::sync::Mutex<()>;
type Outcome = Result<Leadership, ElectionError>;

#[derive(Debug)]
pub(crate) struct Campaigns {
    shared: Arc<Shared>,
    published: Arc<Published>,
    /// Each task holds a permit.
    running: Arc<Semaphore>,
    turns: Mutex<BTreeMap<ElectionName, Weak<Turn>>>,
    /// Set during a recall, when a drain or a leave ends all campaigns. Holds the reason.
    recall: watch::Sender<Option<Loss>>,
    /// How long a recall waits for the guards to be dropped.
    recall_timeout: Duration,
    /// Set when `recall_timeout` has passed.
    overdue: watch::Sender<bool>,
    /// The node is about to join another cluster. Leaders must hand over, and candidates wait.
    moving: watch::Sender<bool>,
    /// The node is in maintenance. Leaders must hand over, and candidates withdraw and wait.
    paused: watch::Sender<bool>,
    /// Each task that leads holds a read lock.
    leading: RwLock<()>,
}

struct Task {
    campaigns: Arc<Campaigns>,
    name: ElectionName,
    lease: Duration,
    elections: watch::Receiver<Arc<Elections>>,
    recall: watch::Receiver<Option<Loss>>,
}

impl Campaigns {
    /// Whether the node is still in the cluster of that view. A term then ends only because
    /// its lease has expired elsewhere, as while the host was paused together with its clock.
    fn is_undisturbed(&self, before: &View) -> bool {
        let view = self.published.view.load();
        view.moves == before.moves && !view.hazards().contains(&Hazard::Withdrawn)
    }

    pub(crate) fn new(
        shared: Arc<Shared>,
        published: Arc<Published>,
        recall_timeout: Duration,
    ) -> Arc<Self> {
        Arc::new(Self {
            shared,
            published,
            running: Arc::new(Semaphore::new(QUEUED_MAX as usize)),
            turns: Mutex::default(),
            recall: watch::Sender::new(None),
            recall_timeout,
            overdue: watch::Sender::new(false),
            moving: watch::Sender::new(false),
            paused: watch::Sender::new(false),
            leading: RwLock::new(()),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.running.available_permits() == QUEUED_MAX as usize
    }

    /// Starts a campaign. Dropping the receiver ends it.
    pub(crate) fn begin(
        self: &Arc<Self>,
        name: &ElectionName,
        lease: Duration,
    ) -> Result<oneshot::Receiver<Outcome>, ElectionError> {
        if let Some(loss) = *self.recall.borrow() {
            return Err(refusal(loss));
        }
        let permit = self.running.clone().try_acquire_owned();
        let permit = permit.map_err(|_| ElectionError::TooMany)?;
        let ((reply, outcome), turn) = (oneshot::channel(), self.turn(name));
        let task = Task {
            campaigns: self.clone(),
            name: name.clone(),
            lease,
            elections: self.shared.elections.subscribe(),
            recall: self.recall.subscribe(),
        };
        self.shared.tasks.spawn(async move {
            task.run(&turn, reply).await;
            drop(permit);
        });
        Ok(outcome)
    }

    /// Asks every leader to hand over, and waits until the guards are dropped. Refuses new
    /// campaigns until [`Self::reopen`].
    pub(crate) async fn recall(&self, reason: Loss) {
        self.recall.send_if_modified(|recall| {
            *recall != Some(Loss::Draining) && recall.replace(reason) != Some(reason)
        });
        let ended = || self.running.acquire_many(QUEUED_MAX);
        let has_waited = *self.overdue.borrow();
        if !has_waited && timeout(self.recall_timeout, ended()).await.is_err() {
            self.overdue.send_replace(true);
            drop(timeout(ABANDON_TIMEOUT, ended()).await);
        }
    }

    /// Accepts campaigns again after a leave.
    pub(crate) fn reopen(&self) {
        if (self.recall)
            .send_if_modified(|recall| recall.take_if(|it| *it == Loss::Leaving).is_some())
        {
            self.overdue.send_replace(false);
        }
    }

    /// Asks every leader to hand over before a join, and holds candidates until [`Self::end_move`].
    /// The future waits until the guards are dropped, for at most `recall_timeout`.
    pub(crate) fn begin_move(self: &Arc<Self>) -> impl Future<Output = ()> + use<> {
        self.moving.send_replace(true);
        let campaigns = self.clone();
        async move { drop(timeout(campaigns.recall_timeout, campaigns.leading.write()).await) }
    }

    pub(crate) fn end_move(&self) {
        self.moving.send_replace(false);
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        (self.paused).send_if_modified(|it| std::mem::replace(it, is_paused) != is_paused);
    }

    /// Waits until the pause has ended every leadership, or is itself over.
    pub(crate) async fn handed_over(&self) {
        let mut paused = self.paused.subscribe();
        tokio::select! {
            _ = timeout(self.recall_timeout + ABANDON_TIMEOUT, self.leading.write()) => {}
            _ = paused.wait_for(|&paused| !paused) => {}
        }
    }

    fn turn(&self, name: &ElectionName) -> Arc<Turn> {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = turns.get(name).and_then(Weak::upgrade).unwrap_or_default();
        turns.insert(name.clone(), Arc::downgrade(&turn));
        turn
    }
}

impl Task {
    async fn run(mut self, turn: &Turn, mut reply: Reply<Outcome>) {
        let _turn = tokio::select! {
            turn = turn.lock() => turn,
            () = reply.closed() => return,
            loss = recalled(&mut self.recall) => return drop(reply.send(Err(refusal(loss)))),
        };
        let (mut recall, campaigns) = (self.recall.clone(), self.campaigns.clone());
        let granted = tokio::select! {
            granted = self.win(&campaigns) => granted,
            () = reply.closed() => Err(ElectionError::Stopped),
            loss = recalled(&mut recall) => Err(refusal(loss)),
        };
        match granted {
            Ok((grant, until, awake, _leading)) => {
                let (term, watched) = watch::channel(Term { until, loss: None });
                let (abandon, abandoned) = oneshot::channel();
                // If the caller has gone, the guard is dropped here.
                let guard = Leadership::new(self.name.clone(), grant, awake, watched, abandon);
                drop(reply.send(Ok(guard)));
                let release = self.lead(&term, awake, abandoned).await;
                self.end(release).await;
            }
            Err(error) => {
                self.end(true).await;
                drop(reply.send(Err(error)));
            }
        }
    }

    /// Campaigns until a grant arrives that has not expired.
    async fn win<'a>(
        &mut self,
        campaigns: &'a Campaigns,
    ) -> Result<(Grant, Instant, Awake, RwLockReadGuard<'a, ()>), ElectionError> {
        let mut moving = campaigns.moving.subscribe();
        let mut paused = campaigns.paused.subscribe();
        loop {
            drop(paused.wait_for(|&paused| !paused).await);
            drop(moving.wait_for(|&moving| !moving).await);
            let awake = Awake::now();
            let begun = self
                .campaigns
                .shared
                .command(|reply| Command::Campaign(self.name.clone(), self.lease, reply));
            begun.await.ok_or(ElectionError::Stopped)??;
            let has_waited = |elections: &Arc<Elections>| {
                !matches!(
                    elections.campaign(&self.name),
                    Some(CandidacyState::Waiting(_))
                )
            };
            tokio::select! {
                _ = self.elections.wait_for(has_waited) => {}
                _ = paused.wait_for(|&paused| paused) => {}
            }
            let leading = campaigns
                .leading
                .try_read()
                .ok()
                .filter(|_| !*moving.borrow() && !*paused.borrow());
            match self.grant().zip(leading) {
                Some(((grant, until), leading)) if Instant::now() < until && !awake.has_slept() => {
                    return Ok((grant, until, awake, leading));
                }
                _ => self.end(true).await,
            }
        }
    }

    /// Keeps the guard's term current. Returns whether the lease may be released.
    async fn lead(
        &mut self,
        term: &watch::Sender<Term>,
        awake: Awake,
        mut abandoned: oneshot::Receiver<()>,
    ) -> bool {
        let (node, name) = (self.campaigns.shared.name().clone(), self.name.clone());
        let first_view = self.campaigns.published.view.load_full();
        let mut overdue = self.campaigns.overdue.subscribe();
        let mut moving = self.campaigns.moving.subscribe();
        let (mut paused, mut hand_over_by) = (self.campaigns.paused.subscribe(), None);
        loop {
            let before = *term.borrow();
            if *paused.borrow_and_update() {
                hand_over_by.get_or_insert(Instant::now() + self.campaigns.recall_timeout);
            }
            let moves = moving.borrow_and_update().then_some(Loss::Leaving);
            let moves = moves.or(hand_over_by.map(|_| Loss::Maintenance));
            let (now, loss) = (
                Instant::now(),
                before.loss.or(*self.recall.borrow_and_update()).or(moves),
            );
            let ended = match self.grant() {
                _ if before.until <= now || awake.has_slept() => Loss::Expired,
                None if self.campaigns.is_undisturbed(&first_view) => Loss::Expired,
                None => Loss::ClusterChanged,
                Some((_, until)) => {
                    let after = Term { until, loss };
                    term.send_if_modified(|term| std::mem::replace(term, after) != after);
                    let is_late = async {
                        tokio::select! {
                            _ = overdue.wait_for(|&overdue| overdue) => {}
                            () = sleep_until(hand_over_by.unwrap_or(now)), if hand_over_by.is_some() => {}
                        }
                    };
                    tokio::select! {
                        biased;
                        abandoned = &mut abandoned => return abandoned.is_err(),
                        () = is_late => {
                            tracing::warn!(%node, "the leader of {name} did not hand over in time, so its successor waits for the lease to expire");
                            return false;
                        }
                        _ = self.elections.changed() => continue,
                        _ = self.recall.changed() => continue,
                        _ = moving.changed() => continue,
                        _ = paused.changed() => continue,
                        () = sleep_until(until.min(now + SUSPEND_CHECK)) => continue,
                    }
                }
            };
            tracing::warn!(%node, "no longer the leader of {name}: {ended}");
            term.send_replace(Term {
                until: now,
                loss: Some(ended),
            });
            return false;
        }
    }

    /// The lease that the engine holds, and its end.
    fn grant(&mut self) -> Option<(Grant, Instant)> {
        match self.elections.borrow_and_update().campaign(&self.name)? {
            &CandidacyState::Leading {
                token, until, key, ..
            } => Some((
                Grant { token, key },
                self.campaigns.shared.clock.timer(until),
            )),
            _ => None,
        }
    }

    async fn end(&self, release: bool) {
        self.campaigns
            .shared
            .command(|reply| Command::EndCampaign(self.name.clone(), release, reply))
            .await;
    }
}

async fn recalled(recall: &mut watch::Receiver<Option<Loss>>) -> Loss {
    let loss = recall.wait_for(Option::is_some).await;
    loss.ok().and_then(|loss| *loss).unwrap_or(Loss::Stopped)
}

fn refusal(loss: Loss) -> ElectionError {
    match loss {
        Loss::Draining => ElectionError::Draining,
        Loss::Leaving => ElectionError::Leaving,
        _ => ElectionError::Stopped,
    }
}
