//! Arguments that select a running node, and those of `health` and `stop`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, Args};

use super::{Command, MemberArg, SecretCommand};
use crate::config::{Tag, cli_duration};
use crate::exit::{Code, Exit};

#[derive(Clone, Debug, Args)]
pub(crate) struct LocalArgs {
    /// Local node to connect to [default: $CONVOKE_NODE_NAME, or the only running node]
    #[arg(long, global = true, value_name = "NAME", display_order = 900)]
    pub(crate) node: Option<String>,
}

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RemoteArgs {
    /// Connect to a node's HTTP address, such as 10.0.0.7:18083 or https://node7:18083 [default: $CONVOKE_URL]
    #[arg(long, global = true, value_name = "URL", display_order = 901)]
    pub(crate) url: Option<String>,
    /// File with the bearer token for --url [default: the token in $CONVOKE_TOKEN]
    #[arg(long, global = true, value_name = "FILE", display_order = 902)]
    pub(crate) token_file: Option<PathBuf>,
    /// PEM file with the CAs to trust for an https:// URL [default: $CONVOKE_CA_FILE, or the system's]
    #[arg(long, global = true, value_name = "FILE", display_order = 903)]
    pub(crate) ca_file: Option<PathBuf>,
}

impl RemoteArgs {
    /// Rejects these global flags on a command that would ignore them.
    pub(crate) fn check(&self, command: &Command) -> Result<(), Exit> {
        use Command::{Ca, Completions, Config, Demo, Man, Secret, Simulate, Start};
        let advice = match command {
            _ if self.url.is_none() && self.token_file.is_none() && self.ca_file.is_none() => {
                return Ok(());
            }
            Start(_) => "set http.listen and http.token_file instead",
            Secret(SecretCommand::Rotate(_)) => return Ok(()),
            Ca(_)
            | Completions { .. }
            | Config(_)
            | Demo(_)
            | Man { .. }
            | Secret(_)
            | Simulate(_) => "this command does not connect to one",
            _ => return Ok(()),
        };
        let message = format!("--url, --token-file and --ca-file select a running node: {advice}");
        Err(Exit::new(Code::Usage, message))
    }
}

/// Hidden copies of the global flags, for a command that connects to no node. They take the place
/// of the inherited ones, so the flags are still parsed but the command's help does not list them.
pub(super) fn hidden_selectors() -> Vec<Arg> {
    let selectors = RemoteArgs::augment_args(LocalArgs::augment_args(clap::Command::default()));
    let selectors = selectors.get_arguments();
    selectors.map(|arg| arg.clone().hide(true)).collect()
}

#[derive(Clone, Debug, Args)]
pub(crate) struct HealthArgs {
    /// Check that the node has joined, has quorum and the cluster's keys, and can write to its disk (the default)
    #[arg(long)]
    pub(crate) ready: bool,
    /// Check only that the membership engine responds
    #[arg(long, conflicts_with = "ready")]
    pub(crate) live: bool,
    /// Check that the other members would keep quorum and all data if the node stopped now
    #[arg(long, conflicts_with_all = ["ready", "live"])]
    pub(crate) safe_to_stop: bool,
    /// With --safe-to-stop, check a stop of these members together, instead of this node
    #[arg(value_name = "NODE", requires = "safe_to_stop", conflicts_with_all = ["ready", "live", "serving"])]
    pub(crate) members: Vec<MemberArg>,
    /// Check that the node is ready, is not in maintenance, and that all its checks pass
    #[arg(long, conflicts_with_all = ["ready", "live", "safe_to_stop"])]
    pub(crate) serving: bool,
    /// With --serving, also check that the node has this tag (repeatable)
    #[arg(long = "tag", value_name = "K=V", requires = "serving", conflicts_with_all = ["ready", "live", "safe_to_stop"])]
    pub(crate) tags: Vec<Tag>,
    /// Retry for up to T, such as 30s, even if the node has not started yet; for readiness, also wait until `run` has had time to restore its tags
    #[arg(long, value_name = "T", value_parser = cli_duration)]
    pub(crate) wait: Option<Duration>,
    /// Print JSON, also if the check fails
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct StopArgs {
    /// How long to wait for the node to exit
    #[arg(long, value_name = "T", default_value = "35s", value_parser = cli_duration)]
    pub(crate) timeout: Duration,
}
