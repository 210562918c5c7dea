//! Arguments of `run`, and the checks that it shares with `lead`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Args, ValueEnum};
use convoke::ports;
use rustix::process::Signal;

use crate::config::check_request::{Header, RequestOptions, server_name};
use crate::config::checks::{self, COUNTS, Check, Probe, Timing};
use crate::config::{Tag, cli_duration};
use crate::exit::{Code, Exit};
use crate::model::holds::{CHECK_NAME_BYTES_MAX, check_name, is_check_name_char};

#[derive(Clone, Debug, Args)]
pub(crate) struct RunArgs {
    /// A tag that the node has while the command runs (repeatable)
    #[arg(long = "tag", value_name = "K=V", required = true)]
    pub(crate) tags: Vec<Tag>,
    /// Time between withdrawing the tags on SIGTERM or SIGQUIT and stopping the command
    #[arg(long, value_name = "T", default_value = "5s", value_parser = cli_duration)]
    pub(crate) stop_delay: Duration,
    /// The node withdraws the tags if this process is frozen or unreachable for this long; from 1s to 1h
    #[arg(long, value_name = "T", default_value = "10s", value_parser = ttl)]
    pub(crate) ttl: Duration,
    /// Start the command even if no agent answers, and hold the tags as soon as one does
    #[arg(long)]
    pub(crate) start_without_agent: bool,
    /// The program and its arguments; no shell is involved
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) stop: StopSignalArgs,
    #[command(flatten)]
    pub(crate) checks: CheckArgs,
}

impl RunArgs {
    /// The default name of the checks. Several services may share one program, such as an interpreter.
    pub(crate) fn subject(&self) -> String {
        let service = (self.tags.iter()).find_map(|tag| ports::declared(&tag.key, &tag.value));
        let program = Path::new(&self.command[0]).file_name().unwrap_or_default();
        service.map_or_else(
            || program.display().to_string(),
            |(name, _)| name.to_owned(),
        )
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct StopSignalArgs {
    /// The signal that the command gets instead of SIGTERM, such as QUIT for nginx
    #[arg(long, value_name = "SIGNAL", default_value = "TERM", value_parser = stop_signal)]
    pub(crate) stop_signal: Signal,
    /// Which processes get the signal that stops the command
    #[arg(long, value_name = "MODE", default_value = "group")]
    kill_mode: KillMode,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum KillMode {
    /// Its whole process group
    Group,
    /// Its own process, and the rest after that has exited
    Mixed,
}

impl StopSignalArgs {
    pub(crate) fn is_mixed(&self) -> bool {
        self.kill_mode == KillMode::Mixed
    }
}

#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("check").multiple(true))]
pub(crate) struct CheckArgs {
    /// Check that a GET of this URL returns a status from 200 to 299
    #[arg(long, value_name = "URL", group = "check", value_parser = Probe::http)]
    check_http: Option<Probe>,
    /// Check that this address accepts a TCP connection
    #[arg(long, value_name = "HOST:PORT", group = "check", value_parser = Probe::tcp)]
    check_tcp: Option<Probe>,
    /// Check that this command exits with 0; no shell is involved
    #[arg(long, value_name = "COMMAND", group = "check", value_parser = Probe::command)]
    check_command: Option<Probe>,
    /// Time between probes [default: 2s]
    #[arg(long, value_name = "T", requires = "check", value_parser = time)]
    check_interval: Option<Duration>,
    /// Time after which a probe has failed [default: 2s]
    #[arg(long, value_name = "T", requires = "check", value_parser = time)]
    check_timeout: Option<Duration>,
    /// Consecutive successes after which a check passes [default: 2]
    #[arg(long, value_name = "N", requires = "check", value_parser = clap::value_parser!(u32).range(COUNTS))]
    check_passes: Option<u32>,
    /// Consecutive failures after which a check fails [default: 3]
    #[arg(long, value_name = "N", requires = "check", value_parser = clap::value_parser!(u32).range(COUNTS))]
    check_failures: Option<u32>,
    /// Name in the status and the metrics; -http, -tcp or -command is appended [default: the first service in --tag, or else the program or election]
    #[arg(long, value_name = "NAME", requires = "check", value_parser = check_name)]
    check_name: Option<String>,
    /// PEM file with the CAs to trust for an https:// URL [default: the system's]
    #[arg(long, value_name = "FILE", requires = "check_http")]
    check_ca_file: Option<PathBuf>,
    /// Name to use in TLS and in Host instead of the URL's host, which is still the one to connect to
    #[arg(long, value_name = "NAME", requires = "check_http", value_parser = server_name)]
    check_server_name: Option<String>,
    /// Request header, such as "Accept: text/plain" (repeatable)
    #[arg(long, value_name = "HEADER", requires = "check_http", value_parser = Header::parse)]
    check_header: Vec<Header>,
}

impl CheckArgs {
    /// Builds the checks. `default_name` need not be a valid check name: invalid characters become `_`,
    /// and a long name is truncated.
    pub(crate) fn checks(&self, default_name: &str) -> Result<Vec<Check>, Exit> {
        if self.check_ca_file.is_some() && !self.check_http.as_ref().is_some_and(Probe::is_https) {
            let message = "--check-ca-file needs an https:// URL in --check-http";
            return Err(Exit::new(Code::Usage, message));
        }
        let default = Timing::default();
        let timing = Timing {
            interval: self.check_interval.unwrap_or(default.interval),
            timeout: self.check_timeout.unwrap_or(default.timeout),
            passes: self.check_passes.unwrap_or(default.passes),
            failures: self.check_failures.unwrap_or(default.failures),
        };
        let name = self.check_name.as_deref().unwrap_or(default_name);
        let name = name.replace(|c| !is_check_name_char(c), "_");
        let check = |probe: &Probe| {
            let room = CHECK_NAME_BYTES_MAX - 1 - probe.kind().len();
            Check {
                name: format!("{name:.room$}-{}", probe.kind()),
                probe: probe.clone(),
                request: RequestOptions {
                    ca_file: self.check_ca_file.clone(),
                    server_name: self.check_server_name.clone(),
                    headers: self.check_header.clone(),
                },
                timing,
                tags: Default::default(),
            }
        };
        let probes = [&self.check_http, &self.check_tcp, &self.check_command];
        Ok(probes.into_iter().flatten().map(check).collect())
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let warning = self.check_command.as_ref()?.shell_warning()?;
        Some(format!("warning: --check-command: {warning}"))
    }
}

/// Takes a name with or without `SIG`, in any case, or a number.
fn stop_signal(text: &str) -> Result<Signal, String> {
    const SIGNALS: [(&str, Signal); 8] = [
        ("TERM", Signal::TERM),
        ("QUIT", Signal::QUIT),
        ("INT", Signal::INT),
        ("HUP", Signal::HUP),
        ("USR1", Signal::USR1),
        ("USR2", Signal::USR2),
        ("WINCH", Signal::WINCH),
        ("KILL", Signal::KILL),
    ];
    let upper = text.to_ascii_uppercase();
    let wanted = upper.trim_prefix("SIG");
    let is_it = |(name, it): &(&str, Signal)| *name == wanted || text.parse() == Ok(it.as_raw());
    let found = SIGNALS.into_iter().find(is_it).map(|(_, signal)| signal);
    found.ok_or_else(|| format!("expected one of {}", SIGNALS.map(|it| it.0).join(", ")))
}

fn time(text: &str) -> Result<Duration, String> {
    checks::time(cli_duration(text)?)
}

fn ttl(text: &str) -> Result<Duration, String> {
    let ttl = Some(cli_duration(text)?).filter(|ttl| (1000..=3_600_000).contains(&ttl.as_millis()));
    ttl.ok_or_else(|| "must be from 1s to 1h".into())
}
