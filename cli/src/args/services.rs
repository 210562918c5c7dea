//! Arguments of `monitor`, `tags`, `kv`, `event`, `query`, `call` and `owner`.

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use convoke::services::KEY_BYTES_MAX;
use convoke_core::services::check_name;

use super::MemberArg;
use crate::config::{Tag, cli_duration};
use crate::host::supervision::Program;
use crate::model::EventFilter;

#[derive(Clone, Debug, Args)]
pub(crate) struct MonitorArgs {
    /// Print one JSON object per line
    #[arg(long, conflicts_with = "exec")]
    pub(crate) json: bool,
    /// Comma-separated: *, membership, an event such as member_failed, leader:NAME, user:NAME or query:NAME
    ///
    /// With --json, the default is membership.
    #[arg(long, value_name = "FILTER", default_value = "*", default_value_if("json", "true", "membership"), value_parser = EventFilter::for_stream)]
    pub(crate) filter: EventFilter,
    /// First print the events of the last T, such as 1h, as far as the agent still has them
    ///
    /// It keeps 4,096 membership events and 1,024 changes of leaders, until it stops. It keeps no user events
    /// or queries.
    #[arg(long, value_name = "T", value_parser = cli_duration, conflicts_with = "exec")]
    pub(crate) since: Option<Duration>,
    /// Run this command for each event instead of printing it; its output answers a query
    ///
    /// The command is split into words and run without a shell. It gets the payload, or a membership
    /// event as JSON, on standard input, and CONVOKE_EVENT, CONVOKE_EVENT_NAME, CONVOKE_EVENT_NODE
    /// and CONVOKE_EVENT_SEQUENCE in its environment.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) exec: Option<Program>,
    /// Let a running command and its background jobs continue when the monitor ends
    #[arg(long, requires = "exec")]
    pub(crate) detached: bool,
    /// Kill the command after this long
    #[arg(long, value_name = "T", default_value = "30s", value_parser = cli_duration, requires = "exec")]
    pub(crate) timeout: Duration,
    /// Commands that run at a time; events are handled one at a time, queries in parallel
    #[arg(long, value_name = "N", default_value = "8", requires = "exec", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) concurrency: u16,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum TagsCommand {
    /// Add or change tags
    Set {
        /// Tags to set
        #[arg(value_name = "K=V", required = true)]
        tags: Vec<Tag>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Delete tags, including configured ones
    Delete {
        /// Keys of the tags to delete
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the tags
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum KvCommand {
    /// Set a key
    ///
    /// A cluster-wide key needs quorum. The command returns when the write is on the disks of the node and of
    /// a second member, if one is running. It exits with 4 if the write may have taken effect but is not
    /// confirmed, and with 75 if nothing has changed for now: repeat it a few times. After 1, that does not help.
    Put {
        /// The key
        #[arg(value_parser = key)]
        key: String,
        /// The value, or - to read it from standard input; put -- before a value that may begin with a dash
        #[arg(allow_negative_numbers = true)]
        value: OsString,
        /// Write a key that belongs to this node and is visible only while the node runs
        #[arg(long)]
        owned: bool,
        /// Write even without quorum, and wait for no other member
        #[arg(long)]
        without_quorum: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the value of a key; exits 1 if it has none, and 75 if the node cannot tell
    ///
    /// A pipe or file gets the exact bytes. A terminal gets escaped text and a line feed.
    Get {
        /// The key
        #[arg(value_parser = key)]
        key: String,
        /// Read the key that NODE owns
        #[arg(long, value_name = "NODE")]
        owner: Option<MemberArg>,
        /// Use the keys that the node has, even if it has not caught up, was removed or is out of contact
        #[arg(long)]
        stale: bool,
        /// Print the entry as JSON
        #[arg(long)]
        json: bool,
    },
    /// List cluster-wide and node-owned keys with their values
    List {
        /// List only keys that start with this
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// List only the keys that NODE owns
        #[arg(long, value_name = "NODE")]
        owner: Option<MemberArg>,
        /// Use the keys that the node has, even if it has not caught up, was removed or is out of contact
        #[arg(long)]
        stale: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Delete a key
    Delete {
        /// The key
        #[arg(value_parser = key)]
        key: String,
        /// Delete the key that belongs to this node
        #[arg(long)]
        owned: bool,
        /// Write even without quorum, and wait for no other member
        #[arg(long)]
        without_quorum: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the present keys, then `caught up`, then every change, one per line
    Watch {
        /// Watch only keys that start with this
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// Use the keys that the node has, even if it has not caught up, was removed or is out of contact
        #[arg(long)]
        stale: bool,
        /// Print one JSON object per line
        #[arg(long)]
        json: bool,
    },
    /// List values that concurrent writes overwrote, for example when a partition healed
    Conflicts {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Write the cluster-wide keys of a join's backup, `kv list --json` or `consul kv export`
    Import {
        /// The JSON file, such as kv-backup-1.json in the data directory, or - for standard input
        file: PathBuf,
        /// The file's format, if its fields do not show it
        #[arg(long)]
        format: Option<KeyFormat>,
        /// Import only this Consul namespace, as NAME or PARTITION/NAME
        #[arg(long, value_name = "NAME")]
        namespace: Option<String>,
        /// Write even without quorum, and wait for no other member
        #[arg(long)]
        without_quorum: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

/// How a file of keys holds its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum KeyFormat {
    /// `value` is text
    Convoke,
    /// `value` is base64
    Consul,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct EventArgs {
    /// Name of the event
    #[arg(value_parser = name)]
    pub(crate) name: String,
    /// Up to 64 KiB, or - to read it from standard input
    #[arg(allow_negative_numbers = true)]
    pub(crate) payload: Option<OsString>,
    /// Send the event even without quorum
    #[arg(long)]
    pub(crate) without_quorum: bool,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct QueryArgs {
    /// Name of the query; every member answers ping
    #[arg(value_parser = name)]
    pub(crate) name: String,
    /// Up to 64 KiB, or - to read it from standard input
    #[arg(allow_negative_numbers = true)]
    pub(crate) payload: Option<OsString>,
    /// Ask only members with this tag (repeatable; all must match)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// How long to wait for replies
    #[arg(long, value_name = "T", default_value = "5s", value_parser = cli_duration)]
    pub(crate) timeout: Duration,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct CallArgs {
    /// Node name, such as convoke2@10.0.0.7
    #[arg(value_name = "NODE")]
    pub(crate) target: MemberArg,
    /// Name of the handler; every member answers ping
    #[arg(value_parser = name)]
    pub(crate) handler: String,
    /// Up to 1 MiB, or - to read it from standard input
    #[arg(allow_negative_numbers = true)]
    pub(crate) payload: Option<OsString>,
    /// How long to wait for the response
    #[arg(long, value_name = "T", default_value = "5s", value_parser = cli_duration)]
    pub(crate) timeout: Duration,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct OwnerArgs {
    /// The key, which need not be stored anywhere
    #[arg(value_parser = key)]
    pub(crate) key: String,
    /// Number of owners to print, primary first
    #[arg(long, short = 'n', value_name = "N", default_value = "1")]
    pub(crate) count: NonZeroUsize,
    /// Choose among this service's instances, and print the address and port of each
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) service: Option<String>,
    /// Choose only among members with this tag (repeatable; all must match)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// Choose members with the node's own tag `zone` first, and others only if those are too few
    #[arg(long)]
    pub(crate) prefer_local_zone: bool,
    /// Choose among the members that the node lists, even if it is out of contact or has no quorum
    #[arg(long)]
    pub(crate) stale: bool,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

fn name(text: &str) -> Result<String, String> {
    check_name("name", text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}

fn key(text: &str) -> Result<String, String> {
    let fits = (1..=KEY_BYTES_MAX).contains(&text.len());
    fits.then(|| text.to_owned())
        .ok_or_else(|| format!("a key has 1 to {KEY_BYTES_MAX} bytes"))
}
