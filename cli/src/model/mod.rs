//! The JSON types of the API. Commands read and print the same types, so the API and `--json`
//! cannot drift apart. Scripts depend on the keys and their order.

pub(crate) mod conditions;
pub(crate) mod credentials;
mod details;
pub(crate) mod diagnosis;
pub(crate) mod elections;
mod event_filter;
mod events;
pub(crate) mod health;
pub(crate) mod holds;
pub(crate) mod instances;
pub(crate) mod keyword;
pub(crate) mod lifecycle;
pub(crate) mod maintenance;
pub(crate) mod measure;
mod operations;
pub(crate) mod problem;
pub(crate) mod report;
pub(crate) mod role;
pub(crate) mod serf_events;
pub(crate) mod services;
mod status;
pub(crate) mod stream;
pub(crate) mod voting;
pub(crate) mod why;

use std::time::SystemTime;

use jiff::Timestamp;

pub(crate) use self::details::{Details, DiscoveryState, EpmdState, Trouble};
pub(crate) use self::event_filter::{EventFilter, Interest};
pub(crate) use self::events::{Detail, EventObject, OPENED, OVERFLOW, STARTED};
pub(crate) use self::operations::{
    DID_YOU_MEAN, DiscoveryAction, DiscoveryRequest, Done, FingerprintOf, Fingerprints,
    NodeRequest, OUTVOTED, RemovalOutcome, RemovalsRequest, SeedStanding, SeedState, UNCONFIRMED,
};
pub(crate) use self::status::{
    Cluster, Forgotten, ForgottenCounts, Member, Partition, Place, Status, place,
};

/// Formats a time in UTC, with milliseconds.
pub(crate) fn rfc3339(at: SystemTime) -> String {
    let at = Timestamp::try_from(at).unwrap_or(Timestamp::MAX);
    format!("{at:.3}")
}

fn hundredths(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests;
