//! Arguments of `services` and `watch`.

use std::ffi::OsString;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use crate::config::{Tag, cli_duration};

#[derive(Clone, Debug, Args)]
pub(crate) struct ServicesArgs {
    /// The service whose instances to list [default: count those of all]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// Only instances with this tag (repeatable; all must match)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// Include the instances that are out of service, each with its state
    #[arg(long)]
    pub(crate) all: bool,
    /// Use the members that the node lists, even if it is out of contact
    #[arg(long)]
    pub(crate) stale: bool,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum WatchCommand {
    /// Give the command what `convoke services NAME --json` prints
    Service {
        /// The service
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// Only instances with this tag (repeatable; all must match)
        #[arg(long = "tag", value_name = "K=V")]
        tags: Vec<Tag>,
        #[command(flatten)]
        runs: WatchRunArgs,
    },
    /// Give the command what `convoke kv list PREFIX --json` prints
    Kv {
        /// Only keys that start with this
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        #[command(flatten)]
        runs: WatchRunArgs,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct WatchRunArgs {
    /// End a run that takes longer than this, with its children, and repeat it [default: only report it]
    #[arg(long, value_name = "T", value_parser = timeout)]
    pub(crate) timeout: Option<Duration>,
    /// The program and its arguments; no shell is involved
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
}

fn timeout(text: &str) -> Result<Duration, String> {
    match cli_duration(text)? {
        Duration::ZERO => Err("expected more than 0: for no limit, leave the flag out".into()),
        timeout => Ok(timeout),
    }
}
