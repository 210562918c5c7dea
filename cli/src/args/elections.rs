//! Arguments of `lead` and `leader`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use convoke::elections::ElectionName;

use crate::config::cli_lease;

#[derive(Clone, Debug, Args)]
pub(crate) struct LeadArgs {
    /// The election: 1 to 63 characters of a-z, 0-9, - and _
    pub(crate) name: ElectionName,
    /// From 1s to 60s; a shorter lease replaces a crashed leader sooner, and tolerates only shorter pauses
    #[arg(long, value_name = "T", default_value = "5s", value_parser = cli_lease)]
    pub(crate) lease: Duration,
    /// The program and its arguments; no shell is involved
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct LeaderArgs {
    /// The election [default: all that have a leader]
    pub(crate) name: Option<ElectionName>,
    /// Print JSON; with --watch, one value per line
    #[arg(long)]
    pub(crate) json: bool,
    /// Keep running, and print again after every change
    #[arg(long)]
    pub(crate) watch: bool,
}
