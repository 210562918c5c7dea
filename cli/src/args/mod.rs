//! The command-line syntax.

mod dashes;
mod demo;
mod elections;
mod groups;
mod hints;
mod instances;
#[cfg(test)]
mod json_flags;
mod maintenance;
mod measure;
mod member;
mod operate;
mod run;
mod security;
mod services;
mod simulate;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};

use crate::config::{Flag, Parse as _, Tag, cli_duration};
use crate::member_filter::NamePattern;
use crate::text::target::{Target, seed_lines};
pub(crate) use dashes::refuse_value_as_flag;
pub(crate) use demo::DemoArgs;
pub(crate) use elections::{LeadArgs, LeaderArgs};
pub(crate) use groups::with_grouped_help;
pub(crate) use hints::{print_usage_error, suggest_command};
pub(crate) use instances::{ServicesArgs, WatchCommand, WatchRunArgs};
pub(crate) use maintenance::{MaintenanceCommand, StoppedNodeArgs};
pub(crate) use measure::MeasureArgs;
pub(crate) use member::MemberArg;
use operate::hidden_selectors;
pub(crate) use operate::{HealthArgs, LocalArgs, RemoteArgs, StopArgs};
pub(crate) use run::{RunArgs, StopSignalArgs};
pub(crate) use security::{CaArgs, CaCommand, RotateArgs};
pub(crate) use services::{
    CallArgs, EventArgs, KeyFormat, KvCommand, MonitorArgs, OwnerArgs, QueryArgs, TagsCommand,
};
pub(crate) use simulate::{NetArg, ProtocolArg, ScenarioArg, SimulateArgs, share, word};

/// Leaderless cluster membership and failure detection: SWIM gossip over QUIC
#[derive(Clone, Debug, Parser)]
#[command(
    name = "convoke",
    version,
    max_term_width = 100,
    propagate_version = true
)]
#[command(
    after_help = "Exit codes: 0 success; 1 refused or failed; 2 usage error; 3 node not running on this \
     host; 4 timed out while waiting, or a write that may have taken effect; 75 temporary failure, such as no usable address yet, or a lookup that cannot tell; 78 configuration error; \
     79 downed by cluster.split_brain; 130 interrupted by Ctrl-C (start and monitor shut down cleanly and \
     exit 0)."
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) local: LocalArgs,

    #[command(flatten)]
    pub(crate) remote: RemoteArgs,

    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node in the foreground
    ///
    /// On SIGTERM or SIGINT the node stops gracefully, and it rejoins at its next start.
    /// SIGHUP reloads node.tags, node.checks, handlers.*, log.level, cluster.autoclean, cluster.expect,
    /// cluster.founder, cluster.static.seeds and security.*; other changes require a restart.
    #[command(args = hidden_selectors())]
    Start(Box<StartArgs>),
    /// Stop a node gracefully, as SIGTERM does, and wait until it has exited
    ///
    /// Exit code 0 means that another member has stored the node's writes, or that all others have
    /// stopped. Otherwise the node still stops, and the command exits with 1: keep its data directory.
    Stop {
        #[command(flatten)]
        args: StopArgs,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Check whether a node is ready, serving or live; exits 0 if so and 1 if not
    Health(HealthArgs),
    /// Join, leave or inspect the cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// List cluster members
    Members(MembersArgs),
    /// Stream membership events, user events and queries, or run a command for each
    Monitor(MonitorArgs),
    /// List the services, or the instances of one
    ///
    /// The tag NAME_port=PORT makes a member an instance of the service NAME. Members that are in
    /// maintenance or unready are left out. The command fails if the node cannot tell who serves.
    Services(ServicesArgs),
    /// Run a command with a service's instances or with keys, now and after each change
    ///
    /// The command gets the state as JSON on standard input. Runs never overlap: changes during one
    /// give one more, with the newest state. A run that fails is repeated, after 1 s at first and
    /// 30 s at most. While the agent is stopped or out of contact, nothing runs.
    #[command(subcommand)]
    Watch(WatchCommand),
    /// Change or list the node's tags; changes survive a restart
    #[command(subcommand)]
    Tags(TagsCommand),
    /// Read and write the replicated key-value state (last writer wins; not consensus)
    #[command(subcommand)]
    Kv(KvCommand),
    /// Send a user event to every member
    Event(EventArgs),
    /// Ask every member, stream the answers and name the members that are missing
    ///
    /// Exits 0 if every member that was asked replied in time and no handler failed, and 1 otherwise.
    Query(QueryArgs),
    /// Call a handler on one member and print its response
    Call(CallArgs),
    /// Print the members that own a key, by consistent hashing
    Owner(OwnerArgs),
    /// Run a command, and give this node tags while it runs and its checks pass
    ///
    /// The tags are withdrawn when the command ends or a check fails, and are never stored. On SIGTERM
    /// or SIGQUIT they are withdrawn first, and the command is stopped after --stop-delay. SIGHUP, SIGUSR1,
    /// SIGUSR2 and SIGWINCH go only to its own process. The command keeps running while the node
    /// restarts. Exits with the command's code.
    Run(Box<RunArgs>),
    /// Take this node or other members out of service, or put them back; the state survives a restart
    #[command(subcommand)]
    Maintenance(MaintenanceCommand),
    /// Run a command on one member at a time, while this node leads an election
    ///
    /// Waits until this node leads, and runs COMMAND with CONVOKE_FENCING_TOKEN set. If the lease cannot
    /// be renewed, ends the command and its descendants in time (SIGTERM, then SIGKILL) and campaigns
    /// again. When the command exits by itself, resigns and exits with its code. With checks, campaigns
    /// only while all of them pass, and hands over when one fails.
    Lead(Box<LeadArgs>),
    /// Print the holder and fencing token of an election; exits 1 if it has no leader, and 75 if the node cannot tell
    Leader(LeaderArgs),
    /// Show members and events live in the terminal
    Top,
    /// Print the link to the node's web dashboard
    ///
    /// The link contains the operator token, or with --url the token that you have passed. Keep it private.
    Dashboard {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Explain the state of NODE: its own conditions and checks, who suspected it, and when
    ///
    /// Asks NODE for its conditions and checks. Their output needs the control socket or the operator
    /// token. Also collects failure detector decisions from up to 16 nodes, including the local node, NODE and
    /// its observers (the members that probe it). Each keeps its last 32 decisions per member.
    /// Timestamps use this host's clock.
    Why(WhyArgs),
    /// Check connectivity to NODE: name resolution, port, UDP, TLS, secret, cluster name, version, RPC
    ///
    /// Runs the checks from the local node and reports the first failure with a suggested fix. If
    /// no node is running on this host, uses the configuration that `start` would load. Exits 0 if
    /// all checks pass and 1 if one fails.
    Diagnose(DiagnoseArgs),
    /// Measure how fast membership updates spread in the running cluster
    ///
    /// Gossips markers from the node, collects when each member saw them, and prints percentiles for
    /// all members and for each zone. Markers cause no event and run no handler, and clocks need not
    /// agree. Exits 0 if every member that was asked saw every marker, and 1 otherwise.
    Measure(MeasureArgs),
    /// Generate, fingerprint or rotate the shared cluster secret
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Create a certificate authority for pki mode, and issue or revoke node certificates
    #[command(args = hidden_selectors())]
    Ca(CaArgs),
    /// Show which secrets and CAs each member uses, and when its certificate expires
    Credentials {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Validate, show or import the configuration, or print a template
    #[command(subcommand, args = hidden_selectors())]
    Config(ConfigCommand),
    /// Run a demo cluster on loopback through join, leave, crash, silence, partition and heal
    #[command(args = hidden_selectors())]
    Demo(DemoArgs),
    /// Simulate crashes, partitions and packet loss in a large cluster, in virtual time
    #[command(args = hidden_selectors())]
    Simulate(Box<SimulateArgs>),
    /// Print shell completions
    #[command(args = hidden_selectors())]
    Completions {
        /// Shell to generate completions for
        shell: clap_complete::Shell,
    },
    /// Print a manual page
    #[command(args = hidden_selectors())]
    Man {
        /// Command to document, such as `cluster join` [default: the top-level page]
        command: Vec<String>,
        /// Write all pages to this directory instead
        #[arg(long, value_name = "DIR", conflicts_with = "command")]
        out_dir: Option<PathBuf>,
    },
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Join the cluster that NODE belongs to
    ///
    /// Run it on the node that is to move: to add a host, run it on that host. The node leaves its
    /// current cluster, and the keys of NODE's cluster replace its own, of which it keeps a backup.
    ///
    /// A member with quorum, a peer and discovery adds a single NODE instead, unless that is ready and has
    /// keys. Within one cluster, as when a partition is healed by hand, the keys merge.
    ///
    /// Several nodes are tried in order, until one of them can be joined.
    Join {
        /// A node name such as convoke2@10.0.0.7, a host, or an address such as 10.0.0.7:4370
        #[arg(value_name = "NODE", required = true, value_delimiter = ',')]
        targets: Vec<Target>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Leave the cluster gracefully and keep running as a single-node cluster
    ///
    /// The node stays out after a restart. To stop or restart a member, use `convoke stop`. To remove
    /// another node, use `convoke cluster force-leave NODE`.
    Leave {
        /// Leave even if no member has stored this node's latest writes; the cluster loses them
        #[arg(long)]
        force: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Remove NODE from the cluster, whether or not it is running
    ///
    /// Several nodes are removed together. The command fails if any of them could not be removed.
    /// One that has already been removed counts as a success.
    ///
    /// A node with quorum asks the voters first. One without quorum refuses, except in a cluster of two.
    ForceLeave {
        /// Node name, such as convoke2@10.0.0.7
        #[arg(value_name = "NODE", required = true)]
        targets: Vec<MemberArg>,
        /// Recover a lost quorum: assert that the cluster runs nowhere else
        ///
        /// No vote checks that. Nodes that are only cut off leave the cluster when the network returns,
        /// even if they are the majority. On a node with quorum, this changes nothing.
        #[arg(long)]
        without_quorum: bool,
        /// Print the result for each name as JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the local node's view of the cluster
    Status(StatusArgs),
    /// Control peer discovery on a running node
    Discovery {
        /// Action to perform
        action: DiscoveryArg,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DiscoveryArg {
    /// Resume automatic discovery
    Enable,
    /// Pause automatic discovery
    Disable,
    /// Run discovery once and report the state of each seed
    Run,
}

#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("wait").multiple(true))]
pub(crate) struct StatusArgs {
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Wait until exactly N members are running (alive or suspect)
    #[arg(long, value_name = "N", group = "wait", value_parser = size)]
    pub(crate) wait_size: Option<usize>,
    /// Wait until all running members report the same membership fingerprint
    #[arg(long, group = "wait")]
    pub(crate) wait_converged: bool,
    /// Timeout for --wait-size and --wait-converged, which also wait for a starting node
    #[arg(long, value_name = "T", default_value = "30s", value_parser = cli_duration, requires = "wait")]
    pub(crate) timeout: Duration,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct MembersArgs {
    /// List only members whose name or host matches; * and ? are wildcards (repeatable)
    #[arg(long = "name", value_name = "PATTERN")]
    pub(crate) names: Vec<NamePattern>,
    /// List only members in one of these states (comma-separated)
    #[arg(long, value_name = "S", value_delimiter = ',')]
    pub(crate) state: Vec<StateArg>,
    /// List only members in service with this tag; with --state, all in those states (repeatable; all must match)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// With --tag, use the members that the node lists, even if it is out of contact
    #[arg(long)]
    pub(crate) stale: bool,
    /// List only the members of the voter set
    #[arg(long)]
    pub(crate) voters: bool,
    /// List the members that were reaped from the member list, and whether each had failed or left
    #[arg(long, conflicts_with_all = ["state", "tags", "voters"])]
    pub(crate) forgotten: bool,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum StateArg {
    Alive,
    Suspect,
    Failed,
    Left,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct WhyArgs {
    /// Node name, such as convoke2@10.0.0.7, or either side of its @ if only one member matches
    #[arg(value_name = "NODE")]
    pub(crate) target: MemberArg,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct DiagnoseArgs {
    /// A node name such as convoke2@10.0.0.7, a host, or an address such as 10.0.0.7:4370
    #[arg(value_name = "NODE", required_unless_present = "all")]
    pub(crate) target: Option<Target>,
    /// Check every member from the running node
    #[arg(long, conflicts_with_all = ["target", "config"])]
    pub(crate) all: bool,
    /// Configuration file to use if no local node is running [default: same as `start`]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Generate a random cluster secret or HTTP token
    #[command(args = hidden_selectors())]
    Generate {
        /// Write the secret to a new file (mode 0600) instead of stdout; never overwrites
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Generate an HTTP token, which has no final newline [default if the name of FILE contains "token"]
        #[arg(long)]
        token: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Replace the secret on all members while the cluster keeps running
    ///
    /// Every member installs a new random secret in its secret file, switches to it, and then retires
    /// the old one. Nothing changes unless all members can take part. After an interruption, run the
    /// command again on any member.
    Rotate(RotateArgs),
    /// Print the secret's fingerprint, which is safe to share and compare across nodes
    #[command(args = hidden_selectors())]
    Fingerprint {
        /// Secret file [default: the file that `start` would use]
        file: Option<PathBuf>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Validate the configuration and the files that it names
    Check {
        /// File to validate [default: the file and environment that `start` would use]
        file: Option<PathBuf>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the effective configuration, with the origin of every value
    Show {
        #[command(flatten)]
        start: Box<StartArgs>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print a commented configuration template with the default values
    Default,
    /// Convert a configuration of Serf, or the node and cluster settings of EMQX 4 or 5
    ///
    /// Prints TOML to stdout, and lists the settings that were not carried over on stderr.
    Import {
        /// Serf's JSON file or configuration directory, or an EMQX file such as emqx.conf
        file: PathBuf,
    },
}

/// The options of `start`. Each flag sets a configuration key, and `--set` sets any key.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct StartArgs {
    /// Node name, as name@host; the host defaults to 127.0.0.1, and {hostname} is this host's name [default: convoke@127.0.0.1]
    #[arg(long, value_name = "NAME")]
    pub(crate) node_name: Option<String>,
    /// Discovery strategy: manual, static, mcast, dns, etcd, k8s or exec
    #[arg(long, value_name = "S")]
    pub(crate) discovery: Option<String>,
    /// Name, host or address of a seed node (repeatable, or one on each line; implies --discovery static)
    #[arg(long = "seed", value_name = "NODE")]
    pub(crate) seeds: Vec<OsString>,
    /// Configuration file [default: $CONVOKE_CONFIG, ./convoke.toml, /etc/convoke/convoke.toml]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Directory for persistent node state
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<String>,
    /// Gossip bind address (UDP) [default: the node name's host, port 4370 + the name's numeric
    /// suffix]
    #[arg(long, value_name = "ADDR")]
    pub(crate) listen: Option<String>,
    /// Interface name or network (CIDR) whose address to bind and advertise
    #[arg(long, value_name = "NAME|CIDR")]
    pub(crate) interface: Option<String>,
    /// HTTP bind address (TCP), or off [default: 127.0.0.1, port 18083 + the name's numeric suffix]
    #[arg(long, value_name = "ADDR")]
    pub(crate) http_listen: Option<String>,
    /// RPC bind address (UDP) [default: as for --listen, with base port 5370]
    #[arg(long, value_name = "ADDR")]
    pub(crate) rpc_listen: Option<String>,
    /// Gossip address advertised to other nodes, for containers and NAT
    #[arg(long, value_name = "ADDR")]
    pub(crate) advertise: Option<String>,
    /// Cluster name; nodes with a different cluster name are rejected
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster_name: Option<String>,
    /// File containing the shared cluster secret
    #[arg(long, value_name = "FILE")]
    pub(crate) secret_file: Option<String>,
    /// Log level: off, error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
    /// Log format: text or json
    #[arg(long, value_name = "FORMAT")]
    pub(crate) log_format: Option<String>,
    /// Tag to advertise to all members (repeatable)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<String>,
    /// Program to run on events, queries or calls, such as user:deploy=./deploy.sh (repeatable)
    ///
    /// With the prefix detached:, a run continues when the agent stops. With the prefix serf:, the
    /// filter and the script are as in Serf.
    #[arg(long = "handler", value_name = "FILTER=COMMAND")]
    pub(crate) handlers: Vec<String>,
    /// Set any configuration key (repeatable; separate list items with commas)
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = assignment)]
    pub(crate) set: Vec<(String, String)>,
}

fn size(text: &str) -> Result<usize, String> {
    let size = text.parse().ok().filter(|size| *size > 0);
    size.ok_or_else(|| "expected a number of members, at least 1".into())
}

fn assignment(text: &str) -> Result<(String, String), String> {
    key_and_value(text, "cluster.autoclean=10m")
}

fn key_and_value(text: &str, example: &str) -> Result<(String, String), String> {
    let found = text.split_once('=').filter(|(key, _)| !key.is_empty());
    let (key, value) = found.ok_or_else(|| format!("expected KEY=VALUE, such as {example}"))?;
    Ok((key.to_owned(), value.to_owned()))
}

impl StartArgs {
    /// The keys that the flags set, `--set` last.
    pub(crate) fn flags(&self) -> Vec<Flag> {
        let list = |items: &[String]| (!items.is_empty()).then(|| items.join(","));
        // The comments of a seed file may be in any encoding.
        let one_line = |text: &OsString| {
            let text = text.to_string_lossy();
            seed_lines(&text).collect::<Vec<_>>().join(",")
        };
        let seeds: Vec<_> = self.seeds.iter().map(one_line).collect();
        let implied =
            (self.discovery.is_none() && !self.seeds.is_empty()).then(|| "static".to_owned());
        let handlers = (!self.handlers.is_empty()).then(|| self.handlers.print());
        let named = [
            ("node.name", &self.node_name, "--node-name"),
            ("cluster.discovery", &self.discovery, "--discovery"),
            ("cluster.discovery", &implied, "--seed"),
            ("cluster.static.seeds", &list(&seeds), "--seed"),
            ("node.data_dir", &self.data_dir, "--data-dir"),
            ("node.listen", &self.listen, "--listen"),
            ("node.interface", &self.interface, "--interface"),
            ("http.listen", &self.http_listen, "--http-listen"),
            ("node.rpc_listen", &self.rpc_listen, "--rpc-listen"),
            ("node.advertise", &self.advertise, "--advertise"),
            ("cluster.name", &self.cluster_name, "--cluster-name"),
            ("security.secret_file", &self.secret_file, "--secret-file"),
            ("log.level", &self.log_level, "--log-level"),
            ("log.format", &self.log_format, "--log-format"),
            ("node.tags", &list(&self.tags), "--tag"),
            ("handlers.run", &handlers, "--handler"),
        ]
        .map(|(key, value, flag)| Some(self::flag(key, value.as_ref()?, flag)));
        let set = self
            .set
            .iter()
            .map(|(key, value)| flag(key, value, "--set"));
        named.into_iter().flatten().chain(set).collect()
    }
}

fn flag(key: &str, value: &str, flag: &str) -> Flag {
    Flag {
        key: key.to_owned(),
        value: value.to_owned(),
        flag: flag.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt as _;

    use super::*;
    use clap::CommandFactory;
    use clap::error::ErrorKind;

    fn parse(line: &str) -> Result<Cli, ErrorKind> {
        Cli::try_parse_from(line.split_whitespace()).map_err(|error| error.kind())
    }

    #[test]
    fn the_description_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn a_comment_in_a_list_of_seeds_need_not_be_utf_8() {
        let words: [&[u8]; 4] = [b"convoke", b"start", b"--seed", b"# Z\xfcrich\na@h\nb@h"];
        let cli = Cli::try_parse_from(words.map(OsStr::from_bytes)).unwrap();
        let Command::Start(args) = cli.command else {
            panic!("not a start");
        };
        let seeds = flag("cluster.static.seeds", "a@h,b@h", "--seed");
        assert!(args.flags().contains(&seeds));
    }

    #[test]
    fn the_node_may_be_named_before_and_after_the_command() {
        for line in [
            "convoke --node a cluster leave",
            "convoke cluster leave --node a",
        ] {
            assert_eq!(
                parse(line).unwrap().local.node.as_deref(),
                Some("a"),
                "{line}"
            );
        }
    }

    #[test]
    fn help_lists_the_node_selectors_only_for_commands_that_connect_to_a_node() {
        let listed = |command: &str| {
            let line = format!("convoke {command} --help");
            let help = Cli::try_parse_from(line.split(' '))
                .unwrap_err()
                .to_string();
            ["--node <", "--url <", "--token-file <", "--ca-file <"].map(|it| help.contains(it))
        };
        for command in ["stop", "cluster join", "diagnose", "secret rotate"] {
            assert_eq!(listed(command), [true; 4], "{command}");
        }
        for command in [
            "start",
            "demo",
            "simulate",
            "ca",
            "ca issue",
            "config",
            "config show",
            "secret generate",
            "secret fingerprint",
            "completions",
            "man",
        ] {
            assert_eq!(listed(command), [false; 4], "{command}");
        }
    }

    #[test]
    fn hidden_selectors_are_still_parsed_so_that_a_refusal_can_explain() {
        for command in ["start", "config show"] {
            let flags = "--node a --url b";
            for line in [format!("{flags} {command}"), format!("{command} {flags}")] {
                let cli = parse(&format!("convoke {line}")).unwrap();
                assert_eq!(cli.local.node.as_deref(), Some("a"), "{line}");
                assert_eq!(cli.remote.url.as_deref(), Some("b"), "{line}");
            }
        }
    }

    #[test]
    fn seeds_mean_the_static_strategy_unless_another_is_named() {
        let flags = |line| match parse(line).unwrap().command {
            Command::Start(args) => args.flags(),
            other => panic!("{other:?}"),
        };
        assert_eq!(
            flags("convoke start --seed a@h --seed 10.0.0.1:1"),
            [
                flag("cluster.discovery", "static", "--seed"),
                flag("cluster.static.seeds", "a@h,10.0.0.1:1", "--seed"),
            ]
        );
        let named = flags("convoke start --seed a@h --discovery manual");
        assert_eq!(named[0], flag("cluster.discovery", "manual", "--discovery"));
        assert_eq!(named.len(), 2);
    }

    #[test]
    fn overrides_by_key_are_applied_last() {
        let Command::Start(args) = parse("convoke start --set node.name=b --node-name a")
            .unwrap()
            .command
        else {
            panic!("expected the start command");
        };
        assert_eq!(
            args.flags(),
            [
                flag("node.name", "a", "--node-name"),
                flag("node.name", "b", "--set")
            ]
        );
    }

    #[test]
    fn invalid_arguments_are_usage_errors() {
        for line in [
            "convoke",
            "convoke health --ready --live",
            "convoke cluster",
            "convoke cluster join",
            "convoke cluster status --wait-size many",
            "convoke cluster status --wait-size 0",
            "convoke cluster status --timeout 5s",
            "convoke cluster join a@b@c",
            "convoke cluster join 127.0.0.1:99999",
            "convoke cluster force-leave 10.0.0.1:4370",
            "convoke cluster status --timeout soon",
            "convoke cluster discovery maybe",
            "convoke why",
            "convoke why 10.0.0.1:4370",
            "convoke why a@h b@h",
            "convoke diagnose",
            "convoke diagnose --all 10.0.0.1",
            "convoke members --state dead",
            "convoke members --tag zone",
            "convoke members --forgotten --state failed",
            "convoke members --forgotten --voters",
            "convoke monitor --since yesterday",
            "convoke monitor --since 1h --exec true",
            "convoke demo --nodes 3",
            "convoke demo --nodes 129",
            "convoke start --set node.name",
            "convoke simulate",
            "convoke simulate crash",
            "convoke simulate crash --nodes 1",
            "convoke simulate crash --nodes 8 --seeds 0",
            "convoke simulate crash --nodes 8 --loss 1",
            "convoke simulate crash --nodes 8 --set cpu",
            "convoke simulate fire --nodes 8",
            "convoke simulate crash --nodes 8 --protocol raft",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn waiting_takes_durations_and_seconds() {
        let wait = |line| match parse(line).unwrap().command {
            Command::Cluster(ClusterCommand::Status(args)) => args.timeout,
            other => panic!("{other:?}"),
        };
        assert_eq!(wait("convoke cluster status"), Duration::from_secs(30));
        assert_eq!(
            wait("convoke cluster status --wait-size 2 --timeout 5"),
            Duration::from_secs(5)
        );
        assert_eq!(
            wait("convoke cluster status --wait-converged --timeout 250ms"),
            Duration::from_millis(250)
        );
    }
}
