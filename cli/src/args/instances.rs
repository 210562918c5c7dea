//! Arguments of `services` and `watch`.

use std::ffi::OsString;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use crate::config::Tag;

#[derive(Clone, Debug, Args)]
pub(crate) struct ServicesArgs {
    /// The service whose instances to list [default: count those of all]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// Only instances with this tag (repeatable; all must match)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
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
        /// The program and its arguments; no shell is involved
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Give the command what `convoke kv list PREFIX --json` prints
    Kv {
        /// Only keys that start with this
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// The program and its arguments; no shell is involved
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
}
