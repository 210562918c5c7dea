//! Runs the release's image as a container runtime does, with a read-only root. Needs root.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use convoke_tests::{Host, Run, TIMEOUT, artifact, run, run_within};
use serde_json::Value;
use tempfile::TempDir;

const MOUNT_ROOT: &str = r#"mount --bind -o ro . . && cd "$PWD" && mount --rbind /proc proc
    mount -t tmpfs tmpfs dev && touch dev/null && mount --bind /dev/null dev/null"#;

/// The image of the program under test, unpacked by umoci.
pub(super) struct Image {
    folder: TempDir,
    /// The runtime configuration that umoci derives.
    pub(super) config: Value,
}

impl Image {
    pub(super) fn build() -> Self {
        let folder = tempfile::tempdir().expect("the temporary folder is writable");
        let script = r#""$0" "$1" image.tar; mkdir layout; tar -xf image.tar -C layout
            umoci unpack --image "layout:$2" bundle"#;
        convoke_tests::require("umoci");
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .arg(super::file("build-image"));
        command
            .arg(artifact("convoke"))
            .arg(env!("CARGO_PKG_VERSION"));
        run_within(command.current_dir(&folder), TIMEOUT).expect_code(0);
        let config = fs::read(folder.path().join("bundle/config.json")).expect("umoci writes it");
        let config = serde_json::from_slice(&config).expect("it is JSON");
        Self { folder, config }
    }

    pub(super) fn root(&self) -> PathBuf {
        self.folder.path().join("bundle/rootfs")
    }

    /// A container with the image's own user, environment and command, and no volume.
    pub(super) fn container(&self, host: &Host) -> Container {
        let process = &self.config["process"];
        let strings = |key| serde_json::from_value::<Vec<String>>(process[key].clone()).expect(key);
        let variable = |text: String| {
            let (name, value) = text.split_once('=').expect("NAME=VALUE");
            (name.to_owned(), value.to_owned())
        };
        let mut args = strings("args");
        Container {
            root: self.root(),
            host: host.clone(),
            entry_point: args.remove(0),
            args,
            user: format!("{}:{}", process["user"]["uid"], process["user"]["gid"]),
            env: strings("env").into_iter().map(variable).collect(),
            mounts: Vec::new(),
        }
    }
}

#[derive(Clone)]
pub(super) struct Container {
    root: PathBuf,
    pub(super) host: Host,
    entry_point: String,
    pub(super) args: Vec<String>,
    /// `UID:GID`.
    pub(super) user: String,
    pub(super) env: BTreeMap<String, String>,
    /// The shell commands that mount the volumes.
    mounts: Vec<String>,
}

impl Container {
    pub(super) fn mount(&mut self, volume: &Path, at: &str, is_read_only: bool) {
        let (volume, mode) = (volume.display(), if is_read_only { "ro" } else { "rw" });
        fs::create_dir_all(self.root.join(&at[1..])).expect("the folder is writable");
        self.mounts
            .push(format!("mount --bind -o {mode} '{volume}' '.{at}'"));
    }

    /// The entry point with the container's arguments.
    pub(super) fn main(&self) -> Command {
        self.command(&self.args)
    }

    /// Runs the entry point with other arguments, as `docker exec` would. `args` is split at spaces.
    pub(super) fn exec(&self, args: &str) -> Run {
        run_within(
            &mut self.command(&Vec::from_iter(args.split(' ').map(Into::into))),
            TIMEOUT,
        )
    }

    fn command(&self, args: &[String]) -> Command {
        let script = format!(
            "{MOUNT_ROOT}\n{}\nexec env -i \"$@\"",
            self.mounts.join("\n")
        );
        convoke_tests::require("root");
        convoke_tests::require("namespaces");
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-ec", &script, "sh"])
            .args(
                self.env
                    .iter()
                    .map(|(name, value)| format!("{name}={value}")),
            )
            .args([
                "/usr/sbin/chroot",
                "--groups=",
                "--userspec",
                &self.user,
                ".",
            ])
            .arg(&self.entry_point)
            .args(args)
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .current_dir(&self.root);
        self.host.wrap(&command)
    }
}

/// Gives a volume to a group, as the kubelet does for `fsGroup` at every mount.
pub(super) fn apply_fs_group(volume: &Path, group: u64, is_read_only: bool) {
    let access = if is_read_only { "rX" } else { "rwX" };
    let script = format!(
        "chgrp -R {group} .; chmod -R ug+{access} .; find . -type d -exec chmod g+s {{}} +"
    );
    run(Command::new("sh")
        .args(["-ec", &script])
        .current_dir(volume))
    .expect_code(0);
}
