//! Arguments of `maintenance`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum MaintenanceCommand {
    /// Stop serving: leave lookups and owners, withdraw held tags, and hand over leaders
    ///
    /// Returns when the node's `lead` commands have ended, or exits with 4 after 20 s. If no node is
    /// running, the one that `start` would run begins in maintenance.
    Enable {
        /// Text for the status and the dashboard, up to 256 bytes
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        #[command(flatten)]
        stopped: StoppedNodeArgs,
    },
    /// Put the node back into service
    Disable {
        #[command(flatten)]
        stopped: StoppedNodeArgs,
    },
}

/// Selects a node that is not running, as the same flags of `start` do.
#[derive(Clone, Debug, Args)]
pub(crate) struct StoppedNodeArgs {
    /// Configuration file of a node that is not running [default: same as `start`]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory of a node that is not running
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<String>,
}
