//! Finds the control socket of a node on this host.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;
use convoke_core::NodeName;

use super::Channel;
use crate::config::{self, Settings, Sources};
use crate::exit::{Code, Exit};
use crate::host::environment::Environment;
use crate::host::paths::{Places, SYSTEM_RUN_DIR, control_socket};
use crate::host::registry::{Entry, Liveness, REPAIR_INTERVAL, Registry, liveness};
use crate::text::target::local_name;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Finds the named node, or the only running one. If its socket was deleted, waits for the node to
/// recreate it.
pub(super) async fn find(wanted: Option<&str>, places: &Places) -> anyhow::Result<Channel> {
    let deadline = Instant::now() + 2 * REPAIR_INTERVAL;
    loop {
        match choose(wanted, places).await? {
            Channel::Local { name, socket } if is_missing(&socket) => ensure!(
                Instant::now() < deadline,
                "{name} is running, but its control socket {} was deleted and has not been \
                 recreated: see the node's log, use --url, or restart the node",
                socket.display()
            ),
            channel => return Ok(channel),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_missing(socket: &Path) -> bool {
    matches!(socket.try_exists(), Ok(false))
}

async fn choose(wanted: Option<&str>, places: &Places) -> anyhow::Result<Channel> {
    let mut running = running_in(places.run_dirs()).await;
    if running.is_empty() {
        let data_dir = configured().and_then(|it| it.node.data_dir);
        running = running_in(places.fallback_run_dirs(data_dir.as_deref())).await;
    }
    let chosen = match wanted {
        Some(wanted) => named(wanted, &running, places).await,
        None => only(&running, places),
    };
    let is_absent = |exit: &Exit| exit.code == Code::NoNode && running.is_empty();
    chosen.map_err(|error| match error.downcast_ref().is_some_and(is_absent) {
        true => forbidden(places).unwrap_or(error),
        false => error,
    })
}

/// The error if a node may be registered in a directory that this user cannot read.
fn forbidden(places: &Places) -> Option<anyhow::Error> {
    let is_denied = |dir: &PathBuf| {
        std::fs::read_dir(dir).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    };
    let mut dirs = [SYSTEM_RUN_DIR.into(), places.run_dir()].into_iter();
    let message = format!(
        "permission denied: this user has no node of its own, and may not use the one that \
         registers in {}: run the command as root, or pass --url 127.0.0.1 and --token-file \
         (`run` and `lead` need only the token in http.service_token_file)",
        dirs.find(is_denied)?.display()
    );
    let exit = Exit {
        problem: Some("permission-denied".into()),
        ..Exit::new(Code::NoNode, message)
    };
    Some(exit.into())
}

/// Whether this user can see a running node on this host.
pub(crate) async fn any_runs() -> bool {
    !running_names().await.is_empty()
}

/// The running nodes on this host that this user can see.
pub(crate) async fn running_names() -> Vec<NodeName> {
    let running = running_in(Places::of_process().run_dirs()).await;
    running.into_iter().map(|entry| entry.name).collect()
}

async fn running_in(mut run_dirs: Vec<PathBuf>) -> Vec<Entry> {
    run_dirs.dedup();
    let mut running = Vec::new();
    for run_dir in run_dirs {
        running.extend(Registry::new(run_dir).running().await);
    }
    running
}

/// The settings from the environment or the default file. `None` if the configuration is invalid.
fn configured() -> Option<Settings> {
    let sources = Sources {
        environment: Environment::of_process(),
        ..Sources::default()
    };
    Some(config::load(&sources).ok()?.settings)
}

/// The command that starts this node, or else the configured one. A name may have been given without
/// its host.
fn start_command(name: Option<&NodeName>, places: &Places) -> String {
    let is_other = |name: &&NodeName| {
        configured().is_some_and(|it| it.node.name.local_part() != name.local_part())
    };
    match name.filter(is_other) {
        Some(name) => format!("convoke start --node-name {name}"),
        None if places.has_service() => "systemctl start convoke".into(),
        None => "convoke start".into(),
    }
}

fn only(running: &[Entry], places: &Places) -> anyhow::Result<Channel> {
    match running {
        [] => Err(Exit::error(
            Code::NoNode,
            format!(
                "no node is running on this host: start one with `{}`",
                start_command(None, places)
            ),
        )),
        [one] => Ok(channel(one)),
        several => {
            let message = format!(
                "several nodes are running on this host: choose one with --node: {}",
                names(several)
            );
            Err(Exit::error(Code::Usage, message))
        }
    }
}

async fn named(wanted: &str, running: &[Entry], places: &Places) -> anyhow::Result<Channel> {
    let name = local_name(wanted).map_err(|error| Exit::new(Code::Usage, error.to_string()))?;
    if let Some(entry) = running.iter().find(|entry| entry.name == name) {
        return Ok(channel(entry));
    }
    let alike: Vec<Entry> = match wanted.contains('@') {
        true => Vec::new(),
        false => running
            .iter()
            .filter(|entry| entry.name.local_part() == wanted)
            .cloned()
            .collect(),
    };
    match alike.as_slice() {
        [one] => return Ok(channel(one)),
        [] => {}
        several => {
            let message = format!(
                "several nodes are named {wanted}: pass the full name to --node: {}",
                names(several)
            );
            return Err(Exit::error(Code::Usage, message));
        }
    }
    // A node that uses another run directory can still be found by its default data directory.
    let socket = control_socket(&name, &places.data_dir(&name), &places.run_dir());
    match liveness(&socket).await {
        Liveness::Answers => Ok(Channel::Local { name, socket }),
        _ => Err(not_running(&name, running, places)),
    }
}

fn channel(entry: &Entry) -> Channel {
    Channel::Local {
        name: entry.name.clone(),
        socket: entry.socket.clone(),
    }
}

fn not_running(name: &NodeName, running: &[Entry], places: &Places) -> anyhow::Error {
    let hint = match running {
        [] => format!("start it with `{}`", start_command(Some(name), places)),
        others => format!("running nodes: {}", names(others)),
    };
    Exit::error(
        Code::NoNode,
        format!("{name} is not running on this host ({hint})"),
    )
}

fn names(entries: &[Entry]) -> String {
    let names: Vec<&str> = entries.iter().map(|entry| entry.name.as_str()).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

    fn code(result: anyhow::Result<Channel>) -> Code {
        result
            .expect_err("no node should be found")
            .downcast_ref::<Exit>()
            .expect("an exit")
            .code
    }

    /// A run directory with a listening node for each name.
    struct Fleet {
        folder: tempfile::TempDir,
        _nodes: Vec<(UnixListener, crate::host::registry::Registration)>,
    }

    impl Fleet {
        fn of(names: &[&str]) -> Self {
            let folder = tempfile::tempdir().unwrap();
            let registry = Registry::new(folder.path().join("convoke"));
            let node = |name: &&str| Self::node(folder.path(), &registry, name);
            let nodes = names.iter().map(node).collect();
            Self {
                folder,
                _nodes: nodes,
            }
        }

        fn node(
            folder: &Path,
            registry: &Registry,
            name: &str,
        ) -> (UnixListener, crate::host::registry::Registration) {
            let entry = Entry {
                name: name.parse().unwrap(),
                pid: 1,
                socket: folder.join(format!("{name}.sock")),
                data_dir: folder.to_path_buf(),
                gossip: "127.0.0.1:4370".parse().unwrap(),
            };
            (
                UnixListener::bind(&entry.socket).unwrap(),
                registry.register(entry).unwrap(),
            )
        }

        async fn find(&self, wanted: Option<&str>) -> anyhow::Result<Channel> {
            let folder = self.folder.path().to_str().unwrap();
            let variables = [("XDG_RUNTIME_DIR", folder), ("XDG_STATE_HOME", folder)];
            find(wanted, &Places::of(Environment::of(&variables), false)).await
        }
    }

    #[tokio::test]
    async fn the_only_node_needs_no_name() {
        let fleet = Fleet::of(&["a@127.0.0.1"]);
        assert_eq!(fleet.find(None).await.unwrap().to_string(), "a@127.0.0.1");
    }

    #[tokio::test]
    async fn several_nodes_require_a_name_and_the_error_lists_them() {
        let fleet = Fleet::of(&["b@127.0.0.1", "a@127.0.0.1"]);
        let error = fleet.find(None).await.unwrap_err();
        assert!(
            error.to_string().ends_with("a@127.0.0.1, b@127.0.0.1"),
            "{error}"
        );
        assert_eq!(code(Err(error)), Code::Usage);
        assert_eq!(
            fleet.find(Some("b@127.0.0.1")).await.unwrap().to_string(),
            "b@127.0.0.1"
        );
    }

    #[tokio::test]
    async fn a_bare_name_is_the_local_node_or_the_only_one_of_that_name() {
        let fleet = Fleet::of(&[
            "a@127.0.0.1",
            "a@10.0.0.1",
            "c@10.0.0.1",
            "d@10.0.0.1",
            "d@10.0.0.2",
        ]);
        assert_eq!(
            fleet.find(Some("a")).await.unwrap().to_string(),
            "a@127.0.0.1"
        );
        assert_eq!(
            fleet.find(Some("c")).await.unwrap().to_string(),
            "c@10.0.0.1"
        );
        assert_eq!(code(fleet.find(Some("d")).await), Code::Usage);
    }

    #[tokio::test]
    async fn a_missing_node_has_its_own_exit_code() {
        assert_eq!(code(Fleet::of(&[]).find(None).await), Code::NoNode);
        let fleet = Fleet::of(&["a@127.0.0.1"]);
        assert_eq!(code(fleet.find(Some("b")).await), Code::NoNode);
        assert_eq!(code(fleet.find(Some("a@10.0.0.1")).await), Code::NoNode);
        assert_eq!(code(fleet.find(Some("a b")).await), Code::Usage);
    }
}
