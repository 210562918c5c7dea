//! How each kind of agent is started and stopped, and how its log reads.

use std::fmt;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use clap::ValueEnum;

use super::views::Change;

/// Serf encrypts too, as Convoke always does. The fleet never leaves its network namespace.
const SERF_KEY: &str = "Y29udm9rZS1mbGVldC1iZW5jaG1hcmstb25seS1rZXk=";

/// Joins the seed, after which `global` completes the mesh, and logs each change.
const ERLANG_AGENT: &str = r#"
    ok = net_kernel:monitor_nodes(true),
    io:format("Erlang node running~n"),
    {ok, [[Seed]]} = init:get_argument(seed),
    Join = fun Join() -> net_kernel:connect_node(list_to_atom(Seed)) orelse (timer:sleep(1000) =:= ok andalso Join()) end,
    spawn(Join),
    Log = fun Log() -> receive {Change, Node} -> io:format("~s ~s~n", [Change, Node]) end, Log() end,
    Log()."#;

/// A file of defaults beside the data directories. It keeps the host's own configuration out.
pub(crate) const CONFIG: &str = "convoke.toml";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Subject {
    Convoke,
    Serf,
    /// A full mesh of Erlang nodes, without encryption
    Erlang,
}

impl Subject {
    pub(crate) fn check(self, convoke: &Path) -> anyhow::Result<()> {
        let (program, flag) = match self {
            Self::Convoke => (convoke, "--version"),
            Self::Serf => (Path::new("serf"), "version"),
            Self::Erlang => (Path::new("erl"), "+V"),
        };
        let output = Command::new(program).arg(flag).output();
        output.with_context(|| format!("cannot run {}", program.display()))?;
        Ok(())
    }

    /// An agent at the lowest priority, which keeps its state under `home` and joins through `seed`.
    pub(crate) fn command(self, convoke: &Path, home: &Path, ip: Ipv4Addr, seed: &str) -> Command {
        let mut command = Command::new("nice");
        command.args(["-n", "19"]).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        match self {
            Self::Convoke => command
                .arg(convoke)
                .args(["start", "--config"])
                .arg(home.with_file_name(CONFIG))
                .arg(format!("--node-name=node@{ip}"))
                .arg(format!("--seed={seed}"))
                .arg(format!("--http-listen={ip}"))
                .arg("--secret-file")
                .arg(home.with_file_name("secret"))
                // As on separate hosts, agents do not share a runtime directory.
                .envs([("HOME", home), ("XDG_RUNTIME_DIR", home)])
                .arg("--data-dir")
                .arg(home),
            Self::Serf => command
                .args(["serf", "agent", "-encrypt", SERF_KEY])
                .arg(format!("-node=node@{ip}"))
                .arg(format!("-bind={ip}"))
                .arg(format!("-rpc-addr={ip}:7373"))
                .args((ip.to_string() != seed).then(|| format!("-retry-join={seed}")))
                .arg("-retry-interval=1s")
                .arg("-snapshot")
                .arg(home.join("snapshot")),
            Self::Erlang => command
                // SIGINT ends the node. All nodes have the same port, so no epmd is needed.
                .args(["erl", "+Bd", "-noinput", "-setcookie", "fleet"])
                .args(["-start_epmd", "false", "-erl_epmd_port", "4370"])
                .args(["-name", &format!("node@{ip}"), "-seed", seed])
                .args(["-kernel", "inet_dist_use_interface"])
                .arg(format!("{{{}}}", ip.to_string().replace('.', ",")))
                // Otherwise a node that lags in a boot is disconnected, and never dials again.
                .args(["-kernel", "prevent_overlapping_partitions", "false"])
                .args(["-eval", ERLANG_AGENT])
                .env("HOME", home),
        };
        command
    }

    /// How the agent at this address is named as a seed.
    pub(super) fn seed(self, ip: Ipv4Addr) -> String {
        match self {
            Self::Convoke | Self::Erlang => format!("node@{ip}"),
            Self::Serf => ip.to_string(),
        }
    }

    /// Whether the line says that the agent has started.
    pub(crate) fn is_started(self, line: &str) -> bool {
        match self {
            Self::Convoke => line.ends_with(" is started."),
            Self::Serf => line.contains("Serf agent running"),
            Self::Erlang => line == "Erlang node running",
        }
    }

    /// The membership change that a log line reports.
    pub(super) fn change(self, line: &str) -> Option<(Ipv4Addr, Change)> {
        let (kind, member) = match self {
            Self::Convoke => {
                let (_, event) = line.split_once(": member ")?;
                (
                    event.split(' ').next()?,
                    event.split_once("member=node@")?.1,
                )
            }
            Self::Serf => line
                .split_once("serf: EventMember")?
                .1
                .split_once(": node@")?,
            Self::Erlang => line.split_once(" node@")?,
        };
        let change = match kind {
            "joined" | "Join" | "nodeup" => Change::Joined,
            "failed" | "Failed" | "nodedown" => Change::Failed,
            "left" | "Leave" => Change::Left,
            _ => return None,
        };
        Some((member.split(' ').next()?.parse().ok()?, change))
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Convoke => "convoke",
            Self::Serf => "serf",
            Self::Erlang => "erlang",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_log_format_is_read() {
        let failed = Some((Ipv4Addr::new(127, 77, 0, 4), Change::Failed));
        let convoke = |event| {
            let fields = "node=node@127.77.0.1 member=node@127.77.0.4 incarnation=1";
            Subject::Convoke.change(&format!("WARN convoke::view: member {event} {fields}"))
        };
        assert_eq!((convoke("failed"), convoke("suspected")), (failed, None));
        let serf = "[INFO] serf: EventMemberFailed: node@127.77.0.4 127.77.0.4";
        assert_eq!(Subject::Serf.change(serf), failed);
        assert_eq!(Subject::Erlang.change("nodedown node@127.77.0.4"), failed);
    }
}
