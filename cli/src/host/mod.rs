//! What the agent and the commands need from this host: its paths, processes, signals, trust roots and log.

pub(crate) mod environment;
pub(crate) mod logging;
pub(crate) mod orphans;
pub(crate) mod paths;
pub(crate) mod registry;
pub(crate) mod signals;
pub(crate) mod supervision;
pub(crate) mod tls;
pub(crate) mod token;
