//! The default locations of data, secrets and sockets on this host.

use std::path::{Path, PathBuf};

use convoke_core::NodeName;

use crate::host::environment::Environment;

/// The run directory of root and of system services.
pub(crate) const SYSTEM_RUN_DIR: &str = "/run/convoke";
/// The state directory of root and of the supplied unit.
const SYSTEM_DATA_ROOT: &str = "/var/lib/convoke";
/// Where the archive, the package and a manual installation put the unit.
const UNIT_FILES: [&str; 4] = [
    "/etc/systemd/system/convoke.service",
    "/usr/local/lib/systemd/system/convoke.service",
    "/usr/lib/systemd/system/convoke.service",
    "/lib/systemd/system/convoke.service",
];
/// The run directory of root in a login session, which sets `XDG_RUNTIME_DIR`.
const LOGIN_RUN_DIR: &str = "/run/user/0/convoke";
/// The longest path of a Unix socket in bytes: the size of `sun_path` minus the terminating zero.
const SOCKET_PATH_BYTES_MAX: usize = if cfg!(target_os = "linux") { 107 } else { 103 };

/// The default paths, which depend on the user and the environment.
#[derive(Clone, Debug)]
pub(crate) struct Places {
    environment: Environment,
    root: bool,
}

impl Places {
    pub(crate) fn of_process() -> Self {
        Self {
            environment: Environment::of_process(),
            root: rustix::process::geteuid().is_root(),
        }
    }

    #[cfg(test)]
    pub(crate) fn of(environment: Environment, root: bool) -> Self {
        Self { environment, root }
    }

    /// The parent of the default data directories. In a container, it is the data volume.
    pub(crate) fn data_root(&self) -> PathBuf {
        match self.environment.path("XDG_STATE_HOME") {
            Some(state) => state.join("convoke"),
            None if self.root => PathBuf::from(SYSTEM_DATA_ROOT),
            None => self.home().join(".local/state/convoke"),
        }
    }

    /// Whether this is root with the system's directories.
    pub(crate) fn is_system(&self) -> bool {
        self.root && self.data_root() == Path::new(SYSTEM_DATA_ROOT)
    }

    /// Whether the service's next start or reload makes it the owner of `path`. Neither follows a link
    /// out of the state directory.
    pub(crate) fn awaits_handover(&self, path: &Path) -> bool {
        let resolved = (path.canonicalize(), self.data_root().canonicalize());
        self.has_service() && matches!(resolved, (Ok(path), Ok(root)) if path.starts_with(&root))
    }

    /// Whether this is root on a host that has the supplied unit.
    pub(crate) fn has_service(&self) -> bool {
        self.is_system()
            && UNIT_FILES.iter().any(|it| Path::new(it).exists())
            && Path::new("/run/systemd/system").exists()
    }

    /// The default data directory of a node.
    pub(crate) fn data_dir(&self, name: &NodeName) -> PathBuf {
        self.data_root().join(name.as_str())
    }

    /// The default file of the cluster secret.
    pub(crate) fn secret_file(&self) -> PathBuf {
        let config = self.environment.path("XDG_CONFIG_HOME");
        config
            .unwrap_or_else(|| self.home().join(".config"))
            .join("convoke/secret")
    }

    /// The directory in which running nodes register.
    pub(crate) fn run_dir(&self) -> PathBuf {
        if let Some(runtime) = self.environment.path("XDG_RUNTIME_DIR") {
            return runtime.join("convoke");
        }
        match self.environment.path("XDG_STATE_HOME") {
            Some(state) => state.join("convoke/run"),
            None if self.root => PathBuf::from(SYSTEM_RUN_DIR),
            None => self.home().join(".local/state/convoke/run"),
        }
    }

    /// The directories to search for running nodes. This is the user's run directory alone, except
    /// for root in a login session, who also searches that of system services.
    pub(crate) fn run_dirs(&self) -> Vec<PathBuf> {
        let own = self.run_dir();
        match self.root && own == Path::new(LOGIN_RUN_DIR) {
            true => vec![own, SYSTEM_RUN_DIR.into()],
            false => vec![own],
        }
    }

    /// The directories that a node tries, in order, if it cannot register in [`Places::run_dir`].
    /// With a read-only root file system, the data volume may be the only writable place.
    pub(crate) fn fallback_run_dirs(&self, data_dir: Option<&Path>) -> Vec<PathBuf> {
        let parents = [self.data_root()]
            .into_iter()
            .chain(data_dir.map(Into::into));
        parents.map(|parent| parent.join("run")).collect()
    }

    fn home(&self) -> PathBuf {
        self.environment
            .path("HOME")
            .unwrap_or_else(|| PathBuf::from("/"))
    }
}

/// The path of a node's control socket. It is in the data directory, unless that path would be too
/// long for a Unix socket. Then it is in the run directory.
pub(crate) fn control_socket(name: &NodeName, data_dir: &Path, run_dir: &Path) -> PathBuf {
    let beside = data_dir.join("control.sock");
    match beside.as_os_str().len() <= SOCKET_PATH_BYTES_MAX {
        true => beside,
        false => runtime_socket(name, run_dir),
    }
}

/// The path of a control socket that cannot be in the data directory.
pub(crate) fn runtime_socket(name: &NodeName, run_dir: &Path) -> PathBuf {
    run_dir.join(format!("{}.sock", name.id()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(variables: &[(&str, &str)], root: bool) -> Places {
        Places::of(Environment::of(variables), root)
    }

    fn name() -> NodeName {
        "convoke1@127.0.0.1".parse().unwrap()
    }

    #[test]
    fn the_data_directory_follows_xdg_then_the_user() {
        let home = ("HOME", "/home/u");
        let cases = [
            (
                places(&[home, ("XDG_STATE_HOME", "/s")], true),
                "/s/convoke/convoke1@127.0.0.1",
            ),
            (places(&[home], true), "/var/lib/convoke/convoke1@127.0.0.1"),
            (
                places(&[home], false),
                "/home/u/.local/state/convoke/convoke1@127.0.0.1",
            ),
            (
                places(&[home, ("XDG_STATE_HOME", "")], false),
                "/home/u/.local/state/convoke/convoke1@127.0.0.1",
            ),
        ];
        for (places, expected) in cases {
            assert_eq!(places.data_dir(&name()), Path::new(expected));
        }
    }

    #[test]
    fn the_run_directory_follows_xdg_then_the_user() {
        let home = ("HOME", "/home/u");
        let state = ("XDG_STATE_HOME", "/s");
        let cases = [
            (
                places(&[home, state, ("XDG_RUNTIME_DIR", "/r")], true),
                "/r/convoke",
            ),
            (places(&[home, state], false), "/s/convoke/run"),
            (places(&[home], true), "/run/convoke"),
            (places(&[home], false), "/home/u/.local/state/convoke/run"),
        ];
        for (places, expected) in cases {
            assert_eq!(places.run_dir(), Path::new(expected));
        }
    }

    #[test]
    fn root_also_finds_system_services() {
        let session = [("XDG_RUNTIME_DIR", "/run/user/0")];
        let found = |variables: &[_], root| places(variables, root).run_dirs();
        let both = ["/run/user/0/convoke", "/run/convoke"].map(PathBuf::from);
        assert_eq!(found(&session, true), both);
        assert_eq!(found(&session, false), both[..1]);
        assert_eq!(found(&[], true), both[1..]);
        let chosen = [("XDG_RUNTIME_DIR", "/r")];
        assert_eq!(found(&chosen, true), [PathBuf::from("/r/convoke")]);
    }

    #[test]
    fn the_secret_is_in_the_users_configuration_directory() {
        let home = ("HOME", "/home/u");
        assert_eq!(
            places(&[home], true).secret_file(),
            Path::new("/home/u/.config/convoke/secret")
        );
        let set = places(&[home, ("XDG_CONFIG_HOME", "/c")], false);
        assert_eq!(set.secret_file(), Path::new("/c/convoke/secret"));
    }

    #[test]
    fn a_socket_path_that_is_too_long_moves_to_the_run_directory() {
        let socket = |data_dir| control_socket(&name(), data_dir, Path::new("/r/convoke"));
        let short = PathBuf::from("/d");
        assert_eq!(socket(&short), Path::new("/d/control.sock"));
        let fits = PathBuf::from(format!("/{}", "d".repeat(SOCKET_PATH_BYTES_MAX - 14)));
        assert_eq!(socket(&fits).as_os_str().len(), SOCKET_PATH_BYTES_MAX);
        let long = PathBuf::from(format!("/{}", "d".repeat(SOCKET_PATH_BYTES_MAX - 13)));
        let moved = socket(&long);
        assert!(moved.starts_with("/r/convoke"), "{}", moved.display());
    }
}
