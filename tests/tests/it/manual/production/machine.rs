//! A host with a root shell, and with its own `/etc`, `/run`, `/usr/local` and `/var/lib`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use convoke_tests::{Host, Run, TIMEOUT, require, run_within};
use rustix::process::{Pid, Signal, kill_process};

/// Replaces the system's directories by those under `$0`, and runs the script `$1`.
const ENTER: &str = r#"mount --bind /etc/alternatives "$0/etc/alternatives" 2>/dev/null
for folder in run usr/local var/lib etc; do mount -n --rbind "$0/$folder" "/$folder" || exit; done
cd "$0/root" && umask 022 && exec bash -e -o pipefail -c "$1""#;

const USERS: &str = "root:x:0:0::/root:/bin/sh\nprometheus:x:900:900::/:/bin/false\n";

/// Its services are killed, and its files deleted, on drop.
pub(super) struct Machine {
    host: Host,
    address: &'static str,
    root: PathBuf,
}

impl Machine {
    /// Gives `host` this address, and an empty disk in the folder that all machines share.
    pub(super) fn new(host: &Host, address: &'static str, machines: &Path) -> Self {
        require("root");
        require("python3");
        host.ip(&format!("addr replace {address}/24 dev eth0\n"));
        host.firewall("flush ruleset\n");
        let root = machines.join(address);
        let machine = Self {
            host: host.clone(),
            address,
            root,
        };
        for folder in ["etc/alternatives", "root", "run", "usr/local", "var/lib"] {
            fs::create_dir_all(machine.path(folder)).expect("a writable folder");
        }
        machine.write("etc/passwd", USERS);
        machine
    }

    /// Where the test finds a file of this machine.
    pub(super) fn path(&self, path: &str) -> PathBuf {
        self.root.join(path)
    }

    pub(super) fn write(&self, path: &str, text: &str) {
        let path = self.path(path);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a writable folder");
        fs::write(path, text).expect("a writable folder");
    }

    pub(super) fn install_unit(&self, name: &str, user: &str, command: &str) {
        let unit = format!("[Service]\nUser={user}\nExecStart={command}\n");
        self.write(&format!("etc/systemd/system/{name}.service"), &unit);
    }

    /// Runs a script in root's home directory, until its first command fails.
    pub(super) fn shell(&self, script: &str) -> Run {
        let programs = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/it/manual/production/programs"
        );
        let path = std::env::var("PATH").expect("PATH is set");
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", ENTER])
            .arg(&self.root)
            .arg(script)
            .env("PATH", format!("{programs}:/usr/local/bin:/usr/bin:{path}"))
            .env("HOME", self.path("root"))
            .env("ADDRESS", self.address)
            .env("MACHINES", self.root.parent().expect("the shared folder"));
        run_within(&mut self.host.wrap(&command), TIMEOUT)
    }

    /// Runs a script that must succeed, and returns its output.
    #[track_caller]
    pub(super) fn expect(&self, script: &str) -> String {
        let run = self.shell(script);
        assert_eq!(
            run.code,
            Some(0),
            "on {}:\n{script}\n{run:#?}",
            self.address
        );
        run.stdout
    }
}

impl Drop for Machine {
    #[expect(clippy::print_stderr, reason = "explains a failed test")]
    fn drop(&mut self) {
        for file in fs::read_dir(self.path("run"))
            .into_iter()
            .flatten()
            .flatten()
        {
            let path = file.path();
            let text = || fs::read_to_string(&path).unwrap_or_default();
            match path.extension().and_then(|it| it.to_str()) {
                Some("pid") => {
                    let pid = text().parse().ok().and_then(Pid::from_raw);
                    // The service may have failed.
                    let _ = pid.map(|pid| kill_process(pid, Signal::KILL));
                }
                Some("log") if std::thread::panicking() => {
                    eprintln!("{}:\n{}", path.display(), text());
                }
                _ => {}
            }
        }
        let _ = fs::remove_dir_all(&self.root);
    }
}
