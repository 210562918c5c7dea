//! Event handlers: programs that run on membership events, user events, queries and calls.
//!
//! The agent runs the configured ones, and `monitor --exec` runs one in the client. A program is
//! started without a shell, unless it is in Serf's style, and gets the event only through its
//! environment and standard input.

mod backlog;
pub(crate) mod configured;
mod dispatch;
mod ledger;
mod serf;

pub(crate) use dispatch::{Dispatcher, Local, Report};
