//! Campaigns on behalf of HTTP clients.
//!
//! The node holds the lease, and its client does the work. The reply to each renewal is a promise that
//! the lease will last for a stated time. The client ends its work within that time, measured on its own
//! clock, whatever happens to the node.
//!
//! Invariant: a lease is released only when its client has resigned or every promise has run out. Fencing
//! tokens are public, so the client identifies itself by a random id. The id begins with the key that
//! releases the grant (`Leadership::key`), so the client can resign even after the agent has restarted.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use convoke::elections::{
    CandidacyState, ElectionError, ElectionName, Leadership, Loss, WaitReason,
};
use convoke::{Call, CallError, Node};
use convoke_core::NodeName;
use futures_util::StreamExt as _;
use ring::rand::{self, SystemRandom};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use crate::model::elections::CampaignEvent;

/// Interval at which `waiting` is repeated, so that a client can tell a long wait from a silent node.
const WAITING_INTERVAL: Duration = Duration::from_secs(5);
/// Time limit for a client's first renewal. The client gets a third of the lease if that is longer.
const ACCEPT_TIME_MIN: Duration = Duration::from_secs(1);
/// For how long renewals succeed after another client has asked for a handover.
const STEP_DOWN_TIME: Duration = Duration::from_secs(15);
const STEP_DOWN_REASON: &str = "another client asked for a handover";
/// The call by which another member forwards a request for a handover. Its payload is a
/// [`GrantId`], and its response says whether this node holds that grant. Both are JSON.
const STEP_DOWN_CALL: &str = "convoke.step-down";
const STEP_DOWN_CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Limit on a campaign's unread events, and on its queued requests. Further events are dropped.
const QUEUE_MAX: usize = 16;

type Update = Result<CampaignEvent, ElectionError>;
/// An election and a token.
pub(super) type GrantId = (ElectionName, u64);

/// The grants that clients hold. Clones share them.
#[derive(Clone)]
pub(super) struct Campaigns {
    holders: watch::Sender<BTreeMap<GrantId, Holder>>,
}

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
    /// The caller is not the holder, so the holder has been asked to step down.
    Requested,
    NotHeld,
}

enum Request {
    /// Gets no reply if the lease is lost.
    Renew(oneshot::Sender<Duration>),
    /// Gets no reply if the lease was lost. `Leadership::resign` might not release a lost lease, so
    /// the HTTP handler then calls `Node::release` with the lease's key.
    Resign(oneshot::Sender<()>),
    StepDown(oneshot::Sender<()>),
}

impl Campaigns {
    /// Also registers the handler for the step-down requests that other members forward.
    pub(super) fn new(node: &Node) -> Self {
        let campaigns = Self {
            holders: watch::Sender::default(),
        };
        let served = campaigns.clone();
        let step_down = move |call: Call| {
            let campaigns = served.clone();
            async move {
                let grant = serde_json::from_slice(&call.payload)?;
                let effect = campaigns.resign(&grant, None).await;
                serde_json::to_vec(&matches!(effect, Resignation::Requested))
            }
        };
        (node.handle_calls(STEP_DOWN_CALL, step_down)).expect("the name is valid");
        campaigns
    }

    /// Starts a campaign. Dropping the receiver withdraws it, unless the client has already renewed
    /// the lease.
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
                outcome = campaigns.win(&node, &name, lease, &client) => outcome,
                () = client.closed() => return,
            };
            match outcome {
                Ok(leadership) => campaigns.serve(leadership, lease, &client).await,
                Err(error) => notify(&client, Err(error)),
            }
        });
        updates
    }

    /// Returns the time that the lease has left, which is a promise to the client. `None` if the
    /// grant has ended or `id` is not its holder's.
    pub(super) async fn renew(&self, grant: &GrantId, id: &str) -> Option<Duration> {
        let holder = self.holder(grant).filter(|holder| holder.id == id)?;
        holder.request(Request::Renew).await
    }

    /// Whether a resignation with this id is a request that another client steps down.
    pub(super) fn is_foreign(&self, grant: &GrantId, id: Option<&str>) -> bool {
        id.is_none_or(|id| self.holder(grant).is_some_and(|holder| holder.id != id))
    }

    /// Releases the lease if `id` is the holder's. Otherwise only asks the holder to step down.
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

    /// The elections whose clients may still be working, even if the node no longer renews the lease.
    pub(super) fn working(&self) -> Vec<ElectionName> {
        self.holders
            .borrow()
            .keys()
            .map(|it| it.0.clone())
            .collect()
    }

    fn holder(&self, grant: &GrantId) -> Option<Holder> {
        self.holders.borrow().get(grant).cloned()
    }

    async fn serve(&self, leadership: Leadership, lease: Duration, client: &mpsc::Sender<Update>) {
        let (token, (sender, requests)) = (leadership.token(), mpsc::channel(QUEUE_MAX));
        let grant = (leadership.name().clone(), token);
        let id = new_id(leadership.key());
        let mut held = Held(None);
        let leadership = held.0.insert(leadership);
        let holder = Holder {
            id: id.clone(),
            requests: sender,
        };
        (self.holders).send_modify(|all| drop(all.insert(grant.clone(), holder)));
        notify(client, Ok(CampaignEvent::Elected { token, id }));
        let (reason, resigned) = hold(leadership, lease, client, requests).await;
        self.holders.send_modify(|all| drop(all.remove(&grant)));
        notify(client, Ok(CampaignEvent::Lost { reason }));
        let was_valid = leadership.is_valid();
        held.resign().await;
        if let Some(reply) = resigned.filter(|_| was_valid) {
            let _ = reply.send(());
        }
    }

    /// Campaigns, and tells the client why it waits.
    async fn win(
        &self,
        node: &Node,
        name: &ElectionName,
        lease: Duration,
        client: &mpsc::Sender<Update>,
    ) -> Result<Leadership, ElectionError> {
        let mut campaign = pin!(node.campaign(name, lease));
        let (mut changes, mut holders) = (pin!(node.election_changes()), self.holders.subscribe());
        let (mut told, mut repeat_at) = (None, Instant::now() + WAITING_INTERVAL);
        loop {
            let is_due = tokio::select! {
                biased;
                outcome = &mut campaign => return outcome,
                Some(_) = changes.next() => false,
                Ok(()) = holders.changed() => false,
                () = sleep_until(repeat_at) => true,
            };
            let (reason, held) = match self.obstacle(node, name) {
                Ok((reason, held)) if is_due || told.as_ref() != Some(&reason) => (reason, held),
                Err(passing) if is_due => (passing.to_string(), false),
                _ => continue,
            };
            (told, repeat_at) = (Some(reason.clone()), Instant::now() + WAITING_INTERVAL);
            notify(client, Ok(CampaignEvent::Waiting { reason, held }));
        }
    }

    /// Why a campaign waits, and whether that is another leader. Returns `Err` for an obstacle that usually clears within a round trip.
    /// Such an obstacle is not reported at once, because a client that tries only once gives up at
    /// the first `waiting` event.
    fn obstacle(&self, node: &Node, name: &ElectionName) -> Result<(String, bool), WaitReason> {
        if node.maintenance().is_some() {
            return Ok((Loss::Maintenance.to_string(), false));
        }
        if self.holders.borrow().keys().any(|(held, _)| held == name) {
            return Ok(("another client of this node leads".into(), true));
        }
        match node.elections().campaign(name) {
            // The view has quorum, so this node is a non-voter that has not heard from a voter yet.
            Some(CandidacyState::Waiting(WaitReason::NoQuorum)) if node.view().quorum() => {
                Err(WaitReason::NoQuorum)
            }
            Some(CandidacyState::Waiting(reason)) if *reason != WaitReason::Claiming => {
                Ok((reason.to_string(), matches!(reason, WaitReason::HeldBy(_))))
            }
            _ => Err(WaitReason::Claiming),
        }
    }
}

/// Asks the client of another member to step down. Returns whether that member holds the grant.
pub(super) async fn ask_to_step_down(
    node: &Node,
    holder: &NodeName,
    grant: &GrantId,
) -> Result<bool, CallError> {
    let payload = serde_json::to_vec(grant).expect("a grant is plain data");
    match (node.call(holder, STEP_DOWN_CALL, payload, STEP_DOWN_CALL_TIMEOUT)).await {
        // A draining member has already asked its client to step down.
        Err(CallError::Draining(_)) => Ok(true),
        response => Ok(*response? == *b"true"),
    }
}

fn new_id(key: u64) -> String {
    let bytes = rand::generate(&SystemRandom::new()).expect("the system has a random source");
    format!("{key:016x}{:016x}", u64::from_be_bytes(bytes.expose()))
}

/// The [`Leadership::key`] in a client's id.
pub(super) fn key_of(id: &str) -> Option<u64> {
    u64::from_str_radix(id.get(..16)?, 16).ok()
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

/// Serves renewals until the lease may be released. Returns the reason and, if the client resigned,
/// the sender for the reply to that request.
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
                is_lost |= !matches!(loss, Loss::Draining | Loss::Leaving | Loss::Maintenance);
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

/// Queues an event for the client, or drops it if the client has gone or its queue is full. A client
/// that gets no more events stops renewing.
fn notify(client: &mpsc::Sender<Update>, update: Update) {
    let _ = client.try_send(update);
}
