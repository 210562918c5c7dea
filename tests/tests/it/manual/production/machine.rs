//! A host with a root shell, and with its own `/etc`, `/run`, `/usr/local` and `/var/lib`.
//!
//! Root has the umask of a hardened host, 027.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use convoke_tests::{Host, Run, TIMEOUT, require, run_within};

/// Replaces the system's directories by those under `$0`, and runs the script `$1`.
const ENTER: &str = r#"mount --bind /etc/alternatives "$0/etc/alternatives" 2>/dev/null
mount --bind "$MACHINES/shared" "$0/var/lib/shared" || exit
for folder in run usr/local var/lib etc; do mount -n --rbind "$0/$folder" "/$folder" || exit; done
cd "$0/root" && umask 027 && exec bash -e -o pipefail -c "$1""#;

const USERS: &str = "root:x:0:0::/root:/bin/sh
www-data:x:33:33::/:/bin/false
prometheus:x:900:900::/:/bin/false
";

const UNPLUGGED: &str = "table ip unplugged {
    chain input { type filter hook input priority -1; policy drop; }
    chain output { type filter hook output priority -1; policy drop; }
}
";

/// Its services are killed, and its files deleted, on drop.
pub(super) struct Machine {
    host: Host,
    address: String,
    root: PathBuf,
}

impl Machine {
    /// Gives `host` this address, and an empty disk in the folder that all machines share.
    pub(super) fn new(host: &Host, address: String, machines: &Path) -> Self {
        require("root");
        require("python3");
        host.ip(&format!("addr replace {address}/24 dev eth0\n"));
        host.firewall("flush ruleset\n");
        let root = machines.join(&address);
        let machine = Self {
            host: host.clone(),
            address,
            root,
        };
        for folder in [
            "etc/alternatives",
            "root",
            "run",
            "usr/local/bin",
            "var/lib/shared",
        ] {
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

    /// Drops all of its packets, so that the others get no sign of its end.
    pub(super) fn unplug(&self) {
        self.host.firewall(UNPLUGGED);
    }

    /// Boots after `systemctl reboot`, with the firewall rules that the page says to load.
    pub(super) fn boot(&self) {
        self.host.firewall("flush ruleset\n");
        self.expect("nft -f /etc/convoke/firewall.nft && systemctl default");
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
            .env("ADDRESS", &self.address)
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
        self.shell("systemctl poweroff --force --force");
        if std::thread::panicking() {
            let logs = self.shell("tail --verbose --lines 80 /run/*.log").stdout;
            eprintln!("on {}:\n{logs}", self.address);
        }
        let _ = fs::remove_dir_all(&self.root);
    }
}
