//! The application beside one node, and its record of what the node acknowledged.
//!
//! Only this client writes its keys, so each key has one correct value. After a request with an
//! unknown outcome, the key has two possible values, and the client no longer writes it.

use std::collections::BTreeMap;
use std::time::Instant;

use convoke_tests::Api;
use fastrand::Rng;

use crate::lifecycle::{Keys, none_of};

pub(super) const PREFIX: &str = "client/";

pub(super) struct Client {
    /// Whether the client sends requests. Like a load balancer, the test sets this once the node is
    /// ready, and leaves it set while the node stops.
    pub(super) is_open: bool,
    /// The payloads of the events that the present process acknowledged, and when each was sent.
    pub(super) events: Vec<(String, Instant)>,
    pub(super) writes_acknowledged: usize,
    number: usize,
    api: Api,
    rng: Rng,
    requests: u64,
    /// The values that each key may have. `None` stands for an absent key.
    allowed: BTreeMap<String, Vec<Option<String>>>,
}

enum Outcome {
    Acknowledged,
    Refused,
    Unknown,
}

impl Client {
    pub(super) fn new(number: usize, api: Api, seed: u64) -> Self {
        Self {
            is_open: true,
            events: Vec::new(),
            writes_acknowledged: 0,
            number,
            api,
            rng: Rng::with_seed(seed << 8 | number as u64),
            requests: 0,
            allowed: BTreeMap::new(),
        }
    }

    /// Sends one event, write or deletion.
    pub(super) fn act(&mut self) {
        if !self.is_open {
            return;
        }
        self.requests += 1;
        let id = format!("{}-{}", self.number, self.requests);
        let present = self
            .allowed
            .iter()
            .filter(|(_, values)| matches!(values[..], [Some(_)]));
        let earlier = self
            .rng
            .choice(Vec::from_iter(present.map(|(key, _)| key)))
            .cloned();
        match (self.rng.u8(..8), earlier) {
            (0..3, _) => self.send_event(id),
            (3, Some(key)) => self.write(key, None),
            (4, Some(key)) => self.write(key, Some(id)),
            _ => self.write(format!("{PREFIX}{id}"), Some(id)),
        }
    }

    /// Whether these keys agree with every acknowledged and every refused write.
    pub(super) fn check(&self, found: &Keys) -> Result<(), String> {
        let wrong = self.allowed.iter().filter_map(|(key, allowed)| {
            let value = found.get(key).cloned();
            (!allowed.contains(&value)).then(|| format!("{key} is {value:?}, not in {allowed:?}"))
        });
        none_of("wrong keys", wrong)
    }

    fn send_event(&mut self, payload: String) {
        let sent = Instant::now();
        if let Outcome::Acknowledged = self.send("POST /v1/user-events/e", &payload) {
            self.events.push((payload, sent));
        }
    }

    fn write(&mut self, key: String, value: Option<String>) {
        let method = if value.is_some() { "PUT" } else { "DELETE" };
        let request = format!("{method} /v1/kv/{key}");
        let outcome = self.send(&request, value.as_deref().unwrap_or_default());
        let allowed = self.allowed.entry(key).or_insert_with(|| vec![None]);
        match outcome {
            Outcome::Acknowledged => {
                *allowed = vec![value];
                self.writes_acknowledged += 1;
            }
            Outcome::Refused => {}
            Outcome::Unknown => allowed.push(value),
        }
    }

    fn send(&self, request: &str, body: &str) -> Outcome {
        match self.api.send(request, body) {
            Ok(reply) if reply.status == 200 => Outcome::Acknowledged,
            Ok(reply) if reply.is_unavailable("draining") => Outcome::Refused,
            _ => Outcome::Unknown,
        }
    }
}
