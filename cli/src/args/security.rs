//! Arguments of `ca`, `credentials` and `secret rotate`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use convoke_core::NodeName;

use crate::config::{cli_duration, cli_name};

#[derive(Clone, Debug, Args)]
pub(crate) struct CaArgs {
    /// Directory of the CA
    #[arg(long, global = true, value_name = "DIR", default_value = "convoke-ca")]
    pub(crate) dir: PathBuf,
    /// Print JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
    #[command(subcommand)]
    pub(crate) command: CaCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// Create a CA: its certificate, private key and an empty revocation list
    Init {
        /// Lifetime of the CA
        #[arg(long, value_name = "T", default_value = "3650d", value_parser = cli_duration)]
        valid_for: Duration,
    },
    /// Issue a certificate and key for each NODE, as NODE.pem and NODE.key
    Issue {
        /// Node name, such as convoke2@10.0.0.7
        #[arg(value_name = "NODE", required = true, value_parser = cli_name)]
        nodes: Vec<NodeName>,
        /// Directory to write to
        #[arg(long, value_name = "DIR", default_value = ".")]
        out: PathBuf,
        /// Lifetime of the certificate
        #[arg(long, value_name = "T", default_value = "365d", value_parser = cli_duration)]
        valid_for: Duration,
        /// Replace existing files, to renew a certificate
        #[arg(long)]
        force: bool,
    },
    /// Add all certificates of NODE, or one certificate, to the revocation list
    Revoke {
        /// Node name, such as convoke2@10.0.0.7
        #[arg(value_name = "NODE", value_parser = cli_name, required_unless_present = "cert")]
        target: Option<NodeName>,
        /// Revoke only the certificate in this file
        #[arg(long, value_name = "FILE", conflicts_with = "target")]
        cert: Option<PathBuf>,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct RotateArgs {
    /// Continue without members that are down, unreachable or read-only, which locks them out
    #[arg(long)]
    pub(crate) force: bool,
    /// Print only the result, as JSON
    #[arg(long)]
    pub(crate) json: bool,
}
