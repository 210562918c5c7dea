//! The subcommands. Each reads its arguments, calls a node if it needs one, and prints the result.

mod ca;
mod cluster;
mod config;
mod credentials;
mod dashboard;
mod demo;
mod diagnose;
mod documents;
#[cfg(test)]
mod every_condition;
mod exec;
mod footer;
mod force_leave;
mod health;
mod hold;
mod interruption;
pub(crate) mod job;
mod join;
pub(crate) mod key_backup;
mod kv;
mod lead;
mod leader;
mod listing;
mod maintenance;
mod measure;
mod members;
mod messaging;
mod monitor;
mod payload;
mod rotate;
mod run;
mod runtimes;
mod secret;
mod services;
mod short_names;
mod simulate;
mod stale_token;
mod start;
mod status;
mod stop;
mod table;
mod tags;
mod top;
pub(crate) mod watch;
mod why;
mod write;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, Write};

use anyhow::Context as _;

use self::runtimes::{many_threads, one_thread};
use crate::args::{Cli, Command, KvCommand, RemoteArgs};
use crate::client::{self, Channel, Client};
use crate::exit::{self, Code, Exit, problem};
use crate::text::escape;

/// Runs a parsed command line.
///
/// # Errors
/// If the command fails. The error determines the exit code.
pub(crate) fn run(cli: &Cli) -> anyhow::Result<()> {
    cli.remote.check(&cli.command)?;
    let wanted = Wanted {
        node: cli.local.node.clone(),
        remote: cli.remote.clone(),
    };
    let mut result = dispatch(cli.command.clone(), &wanted);
    if let Some(absence) = absence(&cli.command) {
        result = result.map_err(|error| exit::reserve_refusal(absence, error));
    }
    result.map_err(|error| footer::append(short_names::explain(error, cli, &wanted), cli))
}

/// The problem type that exit code 1 stands for, if the command tests whether something exists.
fn absence(command: &Command) -> Option<&'static str> {
    match command {
        Command::Kv(KvCommand::Get { .. }) => Some("no-such-key"),
        Command::Leader(args) if args.raise_floor.is_none() => Some("no-leader"),
        _ => None,
    }
}

fn dispatch(command: Command, wanted: &Wanted) -> anyhow::Result<()> {
    let out = &mut io::stdout().lock();
    match command {
        Command::Start(args) => {
            wanted.refuse("start", "use --node-name to name the new node")?;
            start::run(&args)
        }
        Command::Demo(args) => {
            wanted.refuse("demo", "it starts its own nodes")?;
            many_threads()?.block_on(demo::run(&args, out))
        }
        Command::Simulate(args) => {
            wanted.refuse("simulate", "use --nodes to set the cluster size")?;
            let stop =
                simulate::Stop::on_interrupt().context("cannot install the Ctrl-C handler")?;
            simulate::run(&args, &simulate::Plan::simulate, &stop, out)
        }
        Command::Stop { args, json } => block_on(stop::run(&args, json, wanted, out)),
        Command::Health(args) => block_on(health::run(&args, wanted, out)),
        Command::Top => block_on(top::run(wanted)),
        Command::Dashboard { json } => block_on(dashboard::run(json, wanted, out)),
        Command::Cluster(command) => block_on(cluster::run(&command, wanted, out)),
        Command::Members(args) => block_on(members::run(&args, wanted, out)),
        Command::Monitor(args) => block_on(monitor::run(&args, wanted, out)),
        Command::Services(args) => block_on(services::run(&args, wanted, out)),
        Command::Watch(command) => block_on(watch::run(&command, wanted)),
        Command::Tags(command) => block_on(tags::run(command, wanted, out)),
        Command::Kv(command) => block_on(kv::run(command, wanted, out)),
        Command::Event(args) => block_on(messaging::event(&args, wanted, out)),
        Command::Query(args) => block_on(messaging::query(&args, wanted, out)),
        Command::Call(args) => block_on(messaging::call(&args, wanted, out)),
        Command::Owner(args) => block_on(tags::owner(&args, wanted, out)),
        Command::Run(args) => block_on(run::run(&args, wanted)),
        Command::Maintenance(command) => block_on(maintenance::run(command, wanted, out)),
        Command::Lead(args) => block_on(lead::run(&args, wanted)),
        Command::Leader(args) => block_on(leader::run(&args, wanted, out)),
        Command::Diagnose(args) => block_on(diagnose::run(&args, wanted, out)),
        Command::Why(args) => block_on(why::run(&args, wanted, out)),
        Command::Measure(args) => block_on(measure::run(&args, wanted, out)),
        Command::Secret(command) => secret::run(&command, wanted, out),
        Command::Ca(args) => ca::run(&args, out),
        Command::Credentials { json } => block_on(credentials::run(json, wanted, out)),
        Command::Config(command) => config::run(&command, out),
        Command::Completions { shell } => documents::completions(shell, out),
        Command::Man { command, out_dir } => documents::man(&command, out_dir.as_deref(), out),
    }
}

/// The node that the global flags select.
#[derive(Clone, Debug)]
struct Wanted {
    node: Option<String>,
    remote: RemoteArgs,
}

impl Wanted {
    async fn channel(&self) -> anyhow::Result<Channel> {
        client::select(self.node.as_deref(), &self.remote).await
    }

    async fn client(&self) -> anyhow::Result<Client> {
        Client::new(self.channel().await?).await
    }

    /// Selects the client's node by name if it is local. Otherwise, while that node restarts,
    /// another node could be selected as the only one running on the host.
    fn pinned_to(&self, client: &Client) -> Self {
        let is_local = matches!(client.channel(), Channel::Local { .. });
        Self {
            node: is_local.then(|| client.name().to_string()),
            ..self.clone()
        }
    }

    fn refuse(&self, command: &str, reason: &str) -> anyhow::Result<()> {
        match self.node {
            Some(_) => Err(Exit::error(
                Code::Usage,
                format!("{command} does not take --node: {reason}"),
            )),
            None => Ok(()),
        }
    }
}

/// Prints a line on standard error.
fn report(message: &str) {
    crate::host::logging::print_error(&format!("convoke: {}\n", escape::line(message)));
}

/// Like [`report`], with the priority of a warning in the journal.
fn report_problem(message: &str) {
    crate::host::logging::print_warning(&format!("convoke: {}\n", escape::line(message)));
}

fn warn_of_mistaken_ports(tags: &BTreeMap<String, String>) {
    for warning in tags
        .iter()
        .filter_map(|it| convoke::ports::warning(it.0, it.1))
    {
        report_problem(&format!("warning: {warning}"));
    }
}

/// Whether the node has answered with an error that waiting does not cure.
fn is_refusal(error: &anyhow::Error) -> bool {
    problem(error).is_some_and(|it| !["draining", "leaving", "stopped", "not-leader"].contains(&it))
}

/// Runs a command on this thread. Its end does not wait for a name lookup, which cannot be cancelled.
fn block_on(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let runtime = one_thread()?;
    let result = runtime.block_on(command);
    runtime.shutdown_background();
    result
}

/// Prints a value as indented JSON, with a final line feed.
fn print_json<T: serde::Serialize>(out: &mut dyn Write, value: &T) -> anyhow::Result<()> {
    let text = serde_json::to_string_pretty(value).context("cannot write JSON")?;
    Ok(writeln!(out, "{}", escape::json(&text))?)
}

/// Prints a result as `value` with `--json`, and otherwise as `text` and a line feed.
fn print_result(
    out: &mut dyn Write,
    json: bool,
    value: &impl serde::Serialize,
    text: impl Display,
) -> anyhow::Result<()> {
    if json {
        return print_json(out, value);
    }
    Ok(writeln!(out, "{text}")?)
}
