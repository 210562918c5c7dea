//! Answers queries from the node's current view.
//!
//! The zone is updated from the view only when a query arrives, so an agent without queries does no work.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use convoke::{MemberView, Node, View};
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::RecordType;
use tokio::time::timeout;

use super::message::{Answer, Form, Request, Response, Transport};
use super::metrics::Metrics;
use super::running;
use super::zone::Zone;

/// The pause after a zone update, as a multiple of the time that the update took. An update reads the
/// whole member list, so without a pause a large cluster that keeps changing would occupy the thread.
const UPDATE_PAUSE_FACTOR: u32 = 4;
const UPDATE_PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long a query waits for a voter to name a leader. Resolvers retry after a second or more.
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);
/// The most SRV responses that are kept. When there is no room for another, all are discarded.
const RESPONSES_MAX: usize = 128;

pub(super) struct Responder {
    node: Node,
    /// Shared by the sockets' tasks. The protocol task never takes this lock.
    state: Mutex<State>,
    pub(super) metrics: Metrics,
}

struct State {
    zone: Zone,
    /// The view that the zone reflects.
    view: Option<Arc<View>>,
    next_update: Instant,
    /// Responses with SRV records from this zone. Unlike addresses, those are not rotated.
    responses: HashMap<Form, Response>,
}

impl Responder {
    pub(super) fn new(node: Node, zone: Zone, metrics: Metrics) -> Self {
        let state = Mutex::new(State {
            zone,
            view: None,
            next_update: Instant::now(),
            responses: HashMap::new(),
        });
        Self {
            node,
            state,
            metrics,
        }
    }

    /// The response to a message, if it gets one. Cancel safe.
    pub(super) async fn respond(&self, message: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let Some(request) = Request::parse(message, transport) else {
            self.metrics.dropped.inc();
            return None;
        };
        let question = request.question();
        let of_service = question
            .ok()
            .filter(|it| it.query_type() == RecordType::SRV);
        let form = of_service.map(|question| request.form(question));
        let known = |form| self.current()?.responses.get(form).cloned();
        if let Some(response) = form.as_ref().and_then(known) {
            return Some(self.count(ResponseCode::NoError, request.adopt(response)));
        }
        let answer = match question {
            Ok(question) => self.answer(question).await,
            Err(code) => Answer::empty(code),
        };
        let response = request.respond(&answer).inspect_err(|error| {
            self.metrics.dropped.inc();
            tracing::debug!(%error, "cannot encode a DNS response");
        });
        let response = response.ok()?;
        // The agent has one thread for DNS, so the zone has not changed since the answer.
        if let Some(form) = form.filter(|_| !answer.records.is_empty()) {
            let responses = &mut self.state().responses;
            if responses.len() == RESPONSES_MAX {
                responses.clear();
            }
            responses.insert(form, response.clone());
        }
        Some(self.count(answer.code, response))
    }

    fn count(&self, code: ResponseCode, response: Response) -> Vec<u8> {
        self.metrics.count_response(code);
        self.metrics.limited.inc_by(response.is_limited.into());
        self.metrics.truncated.inc_by(response.is_truncated.into());
        response.bytes
    }

    async fn answer(&self, question: &Query) -> Answer {
        let Some(mut key) = self.state().zone.key(question.name()) else {
            return Answer::empty(ResponseCode::Refused);
        };
        if let Some(election) = key.election() {
            let Ok(Ok(leader)) = timeout(LEADER_TIMEOUT, self.node.leader(&election)).await else {
                return Answer::empty(ResponseCode::ServFail);
            };
            let holder = leader.and_then(|leader| self.state().zone.key_of(&leader.holder));
            key = holder.unwrap_or(key);
        }
        match self.current() {
            Some(mut state) => state.zone.answer_from(&key, question),
            None => Answer::empty(ResponseCode::ServFail),
        }
    }

    /// The state with an updated zone, or `None` while the view cannot be trusted. A node that is
    /// cut off from its cluster lists only itself as running, and answering with that list would
    /// make a load balancer drop every other server.
    fn current(&self) -> Option<MutexGuard<'_, State>> {
        let (view, mut state, began) = (self.node.view(), self.state(), Instant::now());
        if view.uncertainty().is_some() {
            return None;
        }
        let is_same = state.view.as_ref().is_some_and(|it| Arc::ptr_eq(it, &view));
        if !is_same && began >= state.next_update {
            state.zone.update(running(&view).map(MemberView::profile));
            state.zone.set_local_zone(view.local_zone());
            state.responses.clear();
            let pause = (began.elapsed() * UPDATE_PAUSE_FACTOR).min(UPDATE_PAUSE_MAX);
            (state.view, state.next_update) = (Some(view), Instant::now() + pause);
        }
        Some(state)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
