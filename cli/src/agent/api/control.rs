//! The control socket, and the registry entry through which commands find it.
//!
//! Cleanup jobs and the end of a login session can delete either file, so both are recreated.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf, absolute};
use std::pin::pin;
use std::time::Duration;
use std::{fs, io};

use anyhow::Context as _;
use convoke::file_watch::FileWatch;
use convoke::shortage::Shortage;
use tokio::net::UnixListener;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::access::Caller;
use super::connections::{Connections, Server};
use super::routes;
use super::service::Service;
use crate::exit::{Code, Exit};
use crate::host::paths::{Places, control_socket, runtime_socket};
use crate::host::registry::{Entry, REPAIR_INTERVAL, Registration, Registry};
use crate::model::Details;

/// Lets a cleanup job finish with a directory before files reappear in it.
const REPAIR_DELAY: Duration = Duration::from_secs(2);

/// A bound and registered control socket. Dropping it removes both files.
pub(super) struct ControlSocket {
    listener: UnixListener,
    registration: Registration,
    /// Where the socket belongs.
    home: PathBuf,
    /// Where it is while its directory is gone, so that commands can still save the node's keys.
    refuge: PathBuf,
}

impl ControlSocket {
    pub(super) fn open(places: &Places, node: &Details) -> anyhow::Result<Self> {
        let failed = |what: &str, path: &Path, error: io::Error| {
            let failure = format!("cannot {what} {}: {error}", path.display());
            if let Some(shortage) = Shortage::of_file(&error) {
                return Exit::of_shortage(shortage, failure).into();
            }
            let message = format!(
                "{failure}: set node.data_dir or XDG_RUNTIME_DIR to a directory writable by this user"
            );
            Exit::error(Code::Configuration, message)
        };
        let mut run_dir = places.run_dir();
        if let Err(error) = Registry::new(run_dir.clone()).prepare() {
            let mut fallbacks = places.fallback_run_dirs(Some(&node.data_dir)).into_iter();
            let usable = fallbacks.find(|it| Registry::new(it.clone()).prepare().is_ok());
            run_dir = usable.ok_or_else(|| failed("use the directory", &run_dir, error))?;
        }
        let mut socket = absolute(control_socket(&node.name, &node.data_dir, &run_dir))?;
        let mut bound = bind(&socket);
        if bound.is_err() {
            // Some shares cannot hold a socket.
            socket = absolute(runtime_socket(&node.name, &run_dir))?;
            bound = bind(&socket);
        }
        let listener = bound.map_err(|error| failed("open the control socket", &socket, error))?;
        let entry = Entry {
            name: node.name.clone(),
            pid: node.pid,
            socket: socket.clone(),
            data_dir: absolute(&node.data_dir)?,
            gossip: node.gossip,
        };
        let registry = Registry::new(run_dir.clone());
        Ok(Self {
            listener,
            home: socket,
            refuge: absolute(runtime_socket(&node.name, &run_dir))?,
            registration: registry
                .register(entry)
                .map_err(|error| failed("register this node in", &run_dir, error))?,
        })
    }

    pub(super) fn path(&self) -> &Path {
        self.registration.socket()
    }

    pub(super) fn serve(self, service: Service) -> Server {
        Server::new(tokio::spawn(
            self.run(Connections::new(|| routes::control(service))),
        ))
    }

    /// The files are inspected on another thread, because their volume may hang.
    async fn run(mut self, mut connections: Connections) {
        let mut reported = false;
        loop {
            let paths = [&*self.home, self.path(), self.registration.path()].map(Path::to_owned);
            let look = spawn_blocking(move || {
                let [home, socket, entry] = &paths;
                let watch = FileWatch::arm([&**home, entry]);
                let is_in_place = entry.exists() && (socket == home) == has_directory(home);
                (watch, is_in_place, is_listening(socket))
            });
            // The look fails only if the runtime is shutting down.
            let look = self.accept_until(&mut connections, look).await;
            let Ok((mut watch, is_in_place, is_listening)) = look else {
                return;
            };
            let failure = (!is_in_place || !is_listening).then(|| self.repair(is_listening));
            let failure = failure.and_then(Result::err);
            if let (Some(error), false) = (&failure, reported) {
                warn!("{error:#}; commands may not find this node");
            }
            reported = failure.is_some();
            let changed = async {
                watch.changed(REPAIR_INTERVAL - REPAIR_DELAY).await;
                tokio::time::sleep(REPAIR_DELAY).await;
            };
            self.accept_until(&mut connections, changed).await;
        }
    }

    async fn accept_until<T>(
        &self,
        connections: &mut Connections,
        end: impl Future<Output = T>,
    ) -> T {
        let mut end = pin!(end);
        loop {
            tokio::select! {
                (stream, _) = connections.accept(&self.listener, || self.listener.accept()) => {
                    let uid = stream.peer_cred().ok().map(|peer| peer.uid());
                    connections.admit(stream, None, Caller::over_control_socket(uid)).await;
                }
                result = &mut end => return result,
            }
        }
    }

    fn repair(&mut self, is_listening: bool) -> anyhow::Result<()> {
        // Restore the registry entry first, because the socket may be in the registry's directory.
        let registered = self.registration.restore();
        let has_home = has_directory(&self.home);
        let path = if has_home { &self.home } else { &self.refuge }.clone();
        if path != self.path() || !is_listening {
            self.listen_at(&path).with_context(|| {
                format!("cannot recreate the control socket {}", path.display())
            })?;
            warn!(path = %path.display(), "recreated the deleted control socket");
        }
        registered.context("cannot recreate this node's entry in the runtime directory")
    }

    fn listen_at(&mut self, path: &Path) -> io::Result<()> {
        let listener = bind(path)?;
        let former = self.path().to_owned();
        if former != path {
            self.registration.move_socket(path.to_owned())?;
            let _ = fs::remove_file(former);
        }
        self.listener = listener;
        Ok(())
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        // A leftover file is replaced at the next start.
        let _ = fs::remove_file(self.path());
    }
}

fn has_directory(file: &Path) -> bool {
    file.parent().is_some_and(Path::exists)
}

/// A volume that is mounted again, or a copy of the directory, has the file but not its listener.
fn is_listening(socket: &Path) -> bool {
    let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    socket.exists() && !UnixStream::connect(socket).is_err_and(is_refused)
}

/// Replaces any existing socket file. It is stale, because this process has locked the data directory.
fn bind(path: &Path) -> io::Result<UnixListener> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}
