//! The HTTP API of a node, on its control socket and on TCP.
//!
//! `listeners` opens both, `connections` and `limits` bound what clients may hold, `access` decides
//! who may call what, and `routes` leads to the `handlers`. The JSON types are in `crate::model`.

mod access;
mod campaigns;
mod census;
pub(crate) mod check;
mod command_log;
mod connections;
mod control;
mod handlers;
mod http_addresses;
mod inputs;
mod limits;
mod listeners;
mod members_in_maintenance;
mod metrics;
mod obstacle;
mod openapi;
mod peer_calls;
mod peer_reports;
mod report;
mod routes;
mod service;
pub(crate) mod tcp;
pub(crate) mod tls;
mod unsupported;
mod write_timeout;

pub(crate) use limits::make_room_for_streams;
pub(crate) use listeners::Api;
#[cfg(test)]
pub(crate) use metrics::register_conditions;
pub(crate) use service::{Parts, Service};
