//! The counters of the DNS interface.

use hickory_proto::op::ResponseCode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

const CODES: [(ResponseCode, &str); 7] = [
    (ResponseCode::NoError, "NOERROR"),
    (ResponseCode::NXDomain, "NXDOMAIN"),
    (ResponseCode::ServFail, "SERVFAIL"),
    (ResponseCode::Refused, "REFUSED"),
    (ResponseCode::FormErr, "FORMERR"),
    (ResponseCode::NotImp, "NOTIMP"),
    (ResponseCode::BADVERS, "BADVERS"),
];

/// Clones share the counters.
#[derive(Clone, Default)]
pub(crate) struct Metrics {
    responses: Family<[(&'static str, &'static str); 1], Counter>,
    pub(super) truncated: Counter,
    pub(super) limited: Counter,
    pub(super) dropped: Counter,
    pub(super) evicted: Counter,
}

impl Metrics {
    pub(super) fn count_response(&self, code: ResponseCode) {
        if let Some((_, name)) = CODES.iter().find(|(known, _)| *known == code) {
            self.responses.get_or_create(&[("rcode", name)]).inc();
        }
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        // Create every series at 0, so that its first increase is visible.
        for (_, name) in CODES {
            drop(self.responses.get_or_create(&[("rcode", name)]));
        }
        registry.register("responses", "DNS responses", self.responses.clone());
        for (name, help, counter) in [
            (
                "truncated",
                "DNS responses that did not fit a datagram",
                &self.truncated,
            ),
            (
                "limited",
                "DNS answers that omit records because of the record limit",
                &self.limited,
            ),
            (
                "dropped",
                "DNS messages that got no response",
                &self.dropped,
            ),
            (
                "connections_evicted",
                "DNS connections closed at the connection limit",
                &self.evicted,
            ),
        ] {
            registry.register(name, help, counter.clone());
        }
    }
}
