//! A host with real systemd and a root shell, and with its own `/etc`, `/run`, `/usr/local` and `/var/lib`.
//!
//! Root has the umask of a hardened host, 027.

use std::cell::RefCell;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use convoke_tests::{Host, Run, TIMEOUT, eventually, require, run_within};

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/manual/production");
/// Where a machine sees the disks of all machines.
const MACHINES: &str = "/var/lib/machines";

const GROUPS: &str = "root:x:0:\nwww-data:x:33:\nmessagebus:x:101:\nprometheus:x:900:\n";
const USERS: &str = "root:x:0:0::/root:/bin/sh
www-data:x:33:33::/:/bin/false
messagebus:x:101:101::/:/bin/false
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
    systemd: RefCell<Option<Systemd>>,
}

/// Dropping it cuts the power.
struct Systemd {
    boot: Child,
    /// A process in its namespaces.
    pid: String,
}

impl Machine {
    /// Gives `host` this address, and an empty disk in the folder that all machines share.
    pub(super) fn new(host: &Host, address: String, machines: &Path) -> Self {
        for requirement in ["root", "systemd", "python3"] {
            require(requirement);
        }
        host.ip(&format!("addr replace {address}/24 dev eth0\n"));
        let machine = Self {
            host: host.clone(),
            root: machines.join(&address),
            address,
            systemd: RefCell::default(),
        };
        for folder in ["etc/systemd/system", "root", "usr/local/bin"] {
            fs::create_dir_all(machine.path(folder)).expect("a writable folder");
        }
        machine.write("etc/passwd", USERS);
        machine.write("etc/group", GROUPS);
        // As on most distributions, dynamic users can be looked up, if libnss-systemd is installed.
        machine.write(
            "etc/nsswitch.conf",
            "passwd: files systemd\ngroup: files systemd\n",
        );
        fs::write(
            machine.path("etc/stock_buffers.so"),
            convoke_tests::STOCK_BUFFERS,
        )
        .expect("the folder is writable");
        machine.write("etc/ld.so.preload", "/etc/stock_buffers.so\n");
        machine.write("etc/machine-id", &"1".repeat(32));
        machine.install_program("programs/scp");
        machine.power_on();
        machine
    }

    /// Copies a file of this test's folder to `/usr/local/bin`.
    pub(super) fn install_program(&self, file: &str) {
        let source = Path::new(FILES).join(file);
        let name = source.file_name().expect("a file");
        fs::copy(&source, self.path("usr/local/bin").join(name)).expect(file);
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
        let unit = unit + "[Install]\nWantedBy=multi-user.target\n";
        self.write(&format!("etc/systemd/system/{name}.service"), &unit);
    }

    /// From now on, services log to a journal instead of `/var/lib/NAME.log`.
    pub(super) fn start_journal(&self) {
        let settings = "[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n";
        self.write("etc/systemd/journald.conf", settings);
        self.expect("rm /run/units/service.d/records.conf");
        self.start_system_unit("systemd-journald");
    }

    /// Starts a service of the distribution, with its socket.
    pub(super) fn start_system_unit(&self, name: &str) {
        self.expect(&format!(
            "install -m 644 /lib/systemd/system/{name}.{{service,socket}} /etc/systemd/system/
             systemctl daemon-reload; systemctl start {name}"
        ));
    }

    /// Drops all of its packets, so that the others get no sign of its end.
    pub(super) fn unplug(&self) {
        self.host.firewall(UNPLUGGED);
    }

    /// Boots after `systemctl reboot`, with the firewall rules that the page says to load.
    pub(super) fn boot(&self) {
        eventually("the services have stopped", || {
            let run = self.shell("systemctl is-active reboot.target");
            (run.code == Some(0)).ok_or(run.stdout)
        });
        self.systemd.take();
        self.power_on();
        self.expect("nft -f /etc/convoke/firewall.nft");
    }

    fn power_on(&self) {
        self.host.firewall("flush ruleset\n");
        let mut command = Command::new(Path::new(FILES).join("programs/boot"));
        command.arg(&self.root).env("PATH", path());
        let mut command = self.host.wrap(&command);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut boot = command.spawn().expect("bash starts");
        let mut lines = BufReader::new(boot.stdout.take().expect("a pipe")).lines();
        let pid = lines.next().expect("systemd boots").expect("a number");
        self.systemd.replace(Some(Systemd { boot, pid }));
    }

    /// Runs a script in root's home directory, until its first command fails.
    pub(super) fn shell(&self, script: &str) -> Run {
        let systemd = self.systemd.borrow();
        let pid = &systemd.as_ref().expect("the machine is on").pid;
        let mut command = Command::new("nsenter");
        command
            .args(["--target", pid, "--mount", "--net", "--uts", "--ipc"])
            .arg(format!("--pid=/proc/{pid}/ns/pid_for_children"))
            .args(["bash", "-e", "-o", "pipefail", "-c"])
            .arg(format!("cd; umask 027\n{script}"))
            .env_clear()
            .env("PATH", path())
            .env("HOME", format!("{MACHINES}/{}/root", self.address))
            .env("ADDRESS", &self.address)
            .env("MACHINES", MACHINES);
        run_within(&mut command, TIMEOUT)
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
        if std::thread::panicking() && self.systemd.get_mut().is_some() {
            let logs =
                self.shell("tail --verbose --lines 80 /var/lib/*.log || journalctl --lines 80");
            eprintln!("on {}:\n{}", self.address, logs.stdout);
        }
        self.systemd.take();
        let _ = fs::remove_dir_all(&self.root);
    }
}

impl Drop for Systemd {
    fn drop(&mut self) {
        // This closes the script's input first.
        let _ = self.boot.wait();
    }
}

fn path() -> String {
    let inherited = std::env::var("PATH").expect("PATH is set");
    format!("/usr/local/bin:/usr/bin:{inherited}")
}
