//! Answers queries from the node's current view.
//!
//! The zone is updated from the view only when a query arrives, so an agent without queries does no work.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke::{Node, View};
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::RecordType;
use tokio::time::timeout;

use super::message::{Answer, Form, Request, Response, Transport};
use super::metrics::Metrics;
use super::zone::Zone;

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
    /// Responses with SRV records from this zone. Unlike addresses, those are not rotated.
    responses: HashMap<Form, Response>,
}

impl Responder {
    pub(super) fn new(node: Node, zone: Zone, metrics: Metrics) -> Self {
        let state = Mutex::new(State {
            zone,
            view: None,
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
        let mut state = self.state();
        let view = self.node.view();
        if view.lookup_uncertainty().is_some() {
            return None;
        }
        let is_same = state.view.as_ref().is_some_and(|it| Arc::ptr_eq(it, &view));
        if !is_same {
            let earlier = state.view.replace(view.clone());
            state.zone.follow(&view, earlier.as_deref());
            state.responses.clear();
        }
        Some(state)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use convoke::testing::Cluster;
    use hickory_proto::op::{Edns, Message, MessageType, OpCode};
    use hickory_proto::rr::Name;
    use tokio::time::sleep;

    use super::*;
    use crate::config::dns::Dns;

    async fn start() -> (Cluster, Responder) {
        let cluster = Cluster::new(3);
        // The answer to a query without EDNS is truncated.
        let ports = (1..=9).map(|n| (format!("x_port.{n}"), n.to_string()));
        cluster.configure(|options| options.tags = ports.clone().collect());
        cluster.start().await.unwrap();
        cluster.converged(Duration::from_secs(10)).await.unwrap();
        let node = cluster[0].node();
        assert!(node.ready().await);
        let zone = Zone::new(&Dns::default(), node.name());
        (cluster, Responder::new(node, zone, Metrics::default()))
    }

    fn query(id: u16, name: &str) -> Message {
        let mut message = Message::new(id, MessageType::Query, OpCode::Query);
        let name = Name::from_labels(name.split('.').map(str::as_bytes)).unwrap();
        message.add_query(Query::query(name, RecordType::SRV));
        message
    }

    async fn ask(responder: &Responder, query: &Message, transport: Transport) -> Vec<u8> {
        let query = query.to_vec().unwrap();
        responder.respond(&query, transport).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_kept_response_equals_a_new_one() {
        let (_cluster, responder) = start().await;
        let mut id = 0;
        for name in ["_x._tcp.convoke", "_X._tcp.conVoke"].repeat(2) {
            for edns in [
                None,
                Some((512, false)),
                Some((1232, false)),
                Some((1232, true)),
            ] {
                for (transport, flags) in [Transport::Udp, Transport::Tcp]
                    .into_iter()
                    .flat_map(|it| (0..4).map(move |flags| (it, flags)))
                {
                    id += 257;
                    let mut query = query(id, name);
                    query.metadata.recursion_desired = flags & 1 != 0;
                    query.metadata.checking_disabled = flags & 2 != 0;
                    if let Some((bytes, dnssec_ok)) = edns {
                        let edns = query.edns.insert(Edns::new());
                        edns.set_max_payload(bytes).set_dnssec_ok(dnssec_ok);
                    }
                    let found = ask(&responder, &query, transport).await;
                    let request = Request::parse(&query.to_vec().unwrap(), transport).unwrap();
                    let answer = responder.answer(request.question().unwrap()).await;
                    assert_eq!(found, request.respond(&answer).unwrap().bytes, "{query}");
                }
            }
        }
        // Over TCP, the size that a query offers makes no difference.
        assert_eq!(responder.state().responses.len(), 2 * 4 * (4 + 3));
    }

    #[tokio::test(start_paused = true)]
    async fn no_response_is_kept_past_a_change_or_a_loss_of_contact() {
        let (cluster, responder) = start().await;
        let expect = async |code, records| {
            for id in 0..2 {
                let response = ask(&responder, &query(id, "_x._tcp.convoke"), Transport::Tcp).await;
                let response = Message::from_vec(&response).unwrap();
                let found = (response.metadata.response_code, response.answers.len());
                assert_eq!(found, (code, records));
            }
        };
        expect(ResponseCode::NoError, 27).await;
        cluster[1].node().enable_maintenance("").await.unwrap();
        sleep(Duration::from_secs(2)).await;
        expect(ResponseCode::NoError, 18).await;
        cluster.cut_off([0]);
        sleep(Duration::from_secs(20)).await;
        expect(ResponseCode::ServFail, 0).await;
    }
}
