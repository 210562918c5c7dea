//! Campaigns on behalf of HTTP clients.
//!
//! The node holds the lease, and its client does the work. Each renewal promises the client the time
//! that the lease has left. The client ends its work by then on its own clock, whatever happens to
//! the node.
//!
//! Invariant: a lease is released only when its client has resigned or every promise has run out.
//! Tokens are public, so the client identifies itself by a random id.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke::Node;
use convoke::elections::{
    CandidacyState, ElectionError, ElectionName, Leadership, Loss, WaitReason,
};
use futures_util::StreamExt as _;
use ring::rand::{self, SystemRandom};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use crate::model::elections::CampaignEvent;

/// Lets a waiting client tell a silent node from a long wait.
const WAITING_INTERVAL: Duration = Duration::from_secs(5);
/// The least time for a client's first renewal. It gets a third of the lease if that is longer.
const ACCEPT_TIME_MIN: Duration = Duration::from_secs(1);
/// For how long renewals succeed after another client has asked for a handover.
const STEP_DOWN_TIME: Duration = Duration::from_secs(15);
const STEP_DOWN_REASON: &str = "another client asked for a handover";
/// Unread events of one campaign, of which further ones are dropped, and its waiting requests.
const QUEUE_MAX: usize = 16;

type Update = Result<CampaignEvent, ElectionError>;
/// An election and a token.
type GrantId = (ElectionName, u64);

/// The grants that clients hold. Clones share them.
/// Only HTTP tasks take the lock, and never across an `await`.
#[derive(Clone, Default)]
pub(super) struct Campaigns(Arc<Mutex<BTreeMap<GrantId, Holder>>>);

#[derive(Clone)]
struct Holder {
    id: String,
    requests: mpsc::Sender<Request>,
}

impl Holder {
    async fn request<T>(&self, request: fn(oneshot::Sender<T>) -> Request) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(request(reply)).await.ok()?;
        answer.await.ok()
    }
}

/// The effect of a request to resign.
pub(super) enum Resignation {
    Released,
    /// The caller is not the holder, which has been asked to step down.
    Requested,
    NotHeld,
}

enum Request {
    /// Gets no reply if the lease is lost.
    Renew(oneshot::Sender<Duration>),
    Resign(oneshot::Sender<()>),
    StepDown(oneshot::Sender<()>),
}

impl Campaigns {
    /// Starts a campaign. Dropping the receiver withdraws it, unless time has been promised.
    pub(super) fn start(
        &self,
        node: Node,
        name: ElectionName,
        lease: Duration,
    ) -> mpsc::Receiver<Update> {
        let (client, updates) = mpsc::channel(QUEUE_MAX);
        let campaigns = self.clone();
        tokio::spawn(async move {
            let outcome = tokio::select! {
                outcome = win(&node, &name, lease, &client) => outcome,
                () = client.closed() => return,
            };
            match outcome {
                Ok(leadership) => campaigns.serve(leadership, lease, &client).await,
                Err(error) => notify(&client, Err(error)),
            }
        });
        updates
    }

    /// Promises the time that the lease has left. `None` if the grant has ended or has another id.
    pub(super) async fn renew(&self, grant: &GrantId, id: &str) -> Option<Duration> {
        let holder = self.holder(grant).filter(|holder| holder.id == id)?;
        holder.request(Request::Renew).await
    }

    /// Releases the lease for its holder. Any other caller only asks the holder to step down.
    pub(super) async fn resign(&self, grant: &GrantId, id: Option<&str>) -> Resignation {
        let Some(holder) = self.holder(grant) else {
            return Resignation::NotHeld;
        };
        let (answer, effect) = match id == Some(holder.id.as_str()) {
            true => (holder.request(Request::Resign).await, Resignation::Released),
            false => (
                holder.request(Request::StepDown).await,
                Resignation::Requested,
            ),
        };
        answer.map_or(Resignation::NotHeld, |()| effect)
    }

    fn holder(&self, grant: &GrantId) -> Option<Holder> {
        self.lock().get(grant).cloned()
    }

    async fn serve(&self, leadership: Leadership, lease: Duration, client: &mpsc::Sender<Update>) {
        let (token, (sender, requests)) = (leadership.token(), mpsc::channel(QUEUE_MAX));
        let (grant, id) = ((leadership.name().clone(), token), random_id());
        let mut held = Held(None);
        let leadership = held.0.insert(leadership);
        let holder = Holder {
            id: id.clone(),
            requests: sender,
        };
        self.lock().insert(grant.clone(), holder);
        notify(client, Ok(CampaignEvent::Elected { token, id }));
        let (reason, resigned) = hold(leadership, lease, client, requests).await;
        self.lock().remove(&grant);
        notify(client, Ok(CampaignEvent::Lost { reason }));
        held.resign().await;
        if let Some(reply) = resigned {
            let _ = reply.send(());
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<GrantId, Holder>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn random_id() -> String {
    let bytes = rand::generate(&SystemRandom::new()).expect("the system has a random source");
    format!("{:032x}", u128::from_be_bytes(bytes.expose()))
}

/// Abandons the lease if its task is cancelled, because the client may still be working.
struct Held(Option<Leadership>);

impl Held {
    async fn resign(mut self) {
        if let Some(leadership) = self.0.take() {
            leadership.resign().await;
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(leadership) = self.0.take() {
            leadership.abandon();
        }
    }
}

/// Campaigns, and tells the client why it waits.
async fn win(
    node: &Node,
    name: &ElectionName,
    lease: Duration,
    client: &mpsc::Sender<Update>,
) -> Result<Leadership, ElectionError> {
    let earlier = node.elections().campaign(name).and_then(token);
    let mut campaign = pin!(node.campaign(name, lease));
    let mut changes = pin!(node.election_changes());
    let (mut told, mut repeat_at) = (None, Instant::now() + WAITING_INTERVAL);
    loop {
        let reason = tokio::select! {
            biased;
            outcome = &mut campaign => return outcome,
            Some(now) = changes.next() => match now.campaign(name) {
                // A claim usually ends within milliseconds, and a new grant may be this campaign's own.
                None | Some(CandidacyState::Waiting(WaitReason::Claiming)) => continue,
                Some(state) if token(state).is_some() && token(state) != earlier => continue,
                state if told == Some(wait_reason(state)) => continue,
                state => wait_reason(state),
            },
            () = sleep_until(repeat_at) => wait_reason(node.elections().campaign(name)),
        };
        (told, repeat_at) = (Some(reason.clone()), Instant::now() + WAITING_INTERVAL);
        notify(client, Ok(CampaignEvent::Waiting { reason }));
    }
}

fn wait_reason(state: Option<&CandidacyState>) -> String {
    match state {
        Some(CandidacyState::Waiting(reason)) => reason.to_string(),
        _ => "another client of this node leads".into(),
    }
}

fn token(state: &CandidacyState) -> Option<u64> {
    match state {
        CandidacyState::Leading { token, .. } => Some(*token),
        _ => None,
    }
}

/// Serves renewals until the lease may be released. Returns why, and whom to answer then.
async fn hold(
    leadership: &Leadership,
    lease: Duration,
    client: &mpsc::Sender<Update>,
    mut requests: mpsc::Receiver<Request>,
) -> (String, Option<oneshot::Sender<()>>) {
    let accept_by = Instant::now() + ACCEPT_TIME_MIN.max(lease / 3);
    let (mut promised, mut is_recalled, mut is_lost) = (None::<Instant>, false, false);
    let mut step_down_by = None;
    let mut renewed = pin!(leadership.renewed());
    loop {
        tokio::select! {
            biased;
            loss = leadership.lost(), if !is_recalled => {
                let reason = loss.to_string();
                is_recalled = true;
                is_lost |= !matches!(loss, Loss::Draining | Loss::Leaving);
                match (promised, is_lost) {
                    (None, _) => return (reason, None),
                    (_, false) => notify(client, Ok(CampaignEvent::StepDown { reason })),
                    (_, true) => notify(client, Ok(CampaignEvent::Lost { reason })),
                }
            }
            Some(request) = requests.recv() => match request {
                Request::Resign(reply) => return ("the client resigned".into(), Some(reply)),
                Request::StepDown(reply) => {
                    let _ = reply.send(());
                    let reason = STEP_DOWN_REASON.into();
                    if promised.is_none() {
                        return (reason, None);
                    }
                    if step_down_by.is_none() && !is_lost {
                        step_down_by = Some(Instant::now() + STEP_DOWN_TIME);
                        notify(client, Ok(CampaignEvent::StepDown { reason }));
                    }
                }
                Request::Renew(reply) => {
                    let remaining = leadership.remaining();
                    if !is_lost && !remaining.is_zero() {
                        // The client's clock may be 5% slow, and this one 5% fast.
                        promised = promised.max(Some(Instant::now() + remaining * 10 / 9));
                        let _ = reply.send(remaining);
                    }
                }
            },
            () = sleep_until(promised.unwrap_or(accept_by)) => {
                return ("the client did not renew in time".into(), None);
            }
            () = sleep_until(step_down_by.unwrap_or(accept_by)), if step_down_by.is_some() && !is_lost => {
                is_lost = true;
                notify(client, Ok(CampaignEvent::Lost { reason: STEP_DOWN_REASON.into() }));
            }
            () = client.closed(), if promised.is_none() => return (String::new(), None),
            () = &mut renewed, if !is_lost => {
                renewed.set(leadership.renewed());
                is_lost = is_recalled && leadership.remaining().is_zero();
                notify(client, Ok(match is_lost {
                    true => CampaignEvent::Lost { reason: Loss::Expired.to_string() },
                    false => CampaignEvent::Renewed,
                }));
            }
        }
    }
}

/// A client that has gone or has stopped reading gets no more events, and so stops renewing.
fn notify(client: &mpsc::Sender<Update>, update: Update) {
    let _ = client.try_send(update);
}
