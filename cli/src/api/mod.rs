//! The HTTP API of a node, on its control socket and on TCP.
//!
//! `listeners` opens both, `connections` and `limits` bound what clients may hold, `access` decides
//! who may call what, and `routes` leads to the `handlers`. The other modules are the JSON types.

mod access;
pub(crate) mod check;
mod connections;
mod control;
pub(crate) mod credentials;
pub(crate) mod diagnosis;
mod directory;
pub(crate) mod feed;
pub(crate) mod filter;
mod handlers;
pub(crate) mod health;
pub(crate) mod journal;
pub(crate) mod lifecycle;
mod limits;
mod listeners;
pub(crate) mod model;
mod openapi;
pub(crate) mod problem;
mod routes;
mod service;
pub(crate) mod services;
pub(crate) mod tcp;
pub(crate) mod tls;
pub(crate) mod token;
pub(crate) mod voting;
pub(crate) mod why;
mod write_timeout;

pub(crate) use listeners::Api;
pub(crate) use service::Service;
