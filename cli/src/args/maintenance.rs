//! Arguments of `maintenance`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::MemberArg;
use crate::config::Tag;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum MaintenanceCommand {
    /// Stop serving: leave lookups and owners, withdraw held tags, and hand over leaders
    ///
    /// Acts on this node, or on the members that names or --tag select. Returns when their `lead`
    /// commands have ended, or exits with 4 after 20 s. If no node is running, the one that `start`
    /// would run begins in maintenance.
    Enable {
        /// Text for the status and the dashboard, up to 256 bytes
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Put this node, or the members that names or --tag select, back into service
    Disable {
        #[command(flatten)]
        target: TargetArgs,
    },
}

/// Whom `enable` and `disable` act on, and how they report.
#[derive(Clone, Debug, Args)]
pub(crate) struct TargetArgs {
    /// Members to act on [default: this node]
    #[arg(value_name = "NODE", conflicts_with_all = ["config", "data_dir"])]
    pub(crate) members: Vec<MemberArg>,
    /// Act on the members with this tag (repeatable; all must match)
    #[arg(long = "tag", value_name = "K=V", conflicts_with_all = ["members", "config", "data_dir"])]
    pub(crate) tags: Vec<Tag>,
    #[command(flatten)]
    pub(crate) stopped: StoppedNodeArgs,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

impl MaintenanceCommand {
    pub(crate) fn target(&self) -> &TargetArgs {
        let (Self::Enable { target, .. } | Self::Disable { target }) = self;
        target
    }

    /// The reason of the maintenance to enable, which may be empty. `None` for `disable`.
    pub(crate) fn reason(&self) -> Option<String> {
        match self {
            Self::Enable { reason, .. } => Some(reason.clone().unwrap_or_default()),
            Self::Disable { .. } => None,
        }
    }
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
