//! Arguments of `lead` and `leader`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use clap::builder::ArgPredicate;
use convoke::elections::{ElectionName, TOKEN_FLOOR_MAX};

use super::run::{CheckArgs, StopSignalArgs};
use crate::config::{cli_duration, cli_lease};
use crate::exit::Code;

#[derive(Clone, Debug, Args)]
pub(crate) struct LeadArgs {
    /// The election: 1 to 63 characters of a-z, 0-9, - and _
    pub(crate) name: ElectionName,
    /// From 1s to 60s; a shorter lease replaces a crashed leader sooner, and tolerates only shorter pauses [default: 5s, or 60s with --min-term]
    #[arg(long, value_name = "T", default_value = "5s", hide_default_value = true, value_parser = cli_lease,
        default_value_if("min_term", ArgPredicate::IsPresent, "60s"))]
    pub(crate) lease: Duration,
    /// Give up if this node does not lead within this time; 0 tries once [default: wait forever]
    #[arg(long, value_name = "T", value_parser = cli_duration)]
    pub(crate) wait: Option<Duration>,
    /// The exit code when --wait gives up because another command leads; any other reason gives 4
    #[arg(long, value_name = "CODE", default_value_t = Code::Timeout as u8, requires = "wait")]
    pub(crate) wait_exit_code: u8,
    /// Run a job once: after a success, keep leading until T after its start, so that a later host skips it; after a lost lease, fail
    #[arg(long, value_name = "T", value_parser = cli_duration)]
    pub(crate) min_term: Option<Duration>,
    /// The program and its arguments; no shell is involved
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) stop: StopSignalArgs,
    #[command(flatten)]
    pub(crate) checks: CheckArgs,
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
    /// Print what the node knows, even if it cannot tell who leads
    #[arg(long)]
    pub(crate) stale: bool,
    /// Ask the leader to end its command and hand over, and wait until it has
    #[arg(long, requires = "name", conflicts_with_all = ["watch", "stale"])]
    pub(crate) step_down: bool,
    /// Make the future tokens of every election larger than TOKEN, the largest that your store has accepted; this cannot be undone
    #[arg(long, value_name = "TOKEN", conflicts_with_all = ["name", "watch", "stale", "step_down"],
        value_parser = clap::value_parser!(u64).range(..=TOKEN_FLOOR_MAX))]
    pub(crate) raise_floor: Option<u64>,
}
