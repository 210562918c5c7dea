//! Network namespaces. Each test deletes its own namespaces. If a test is killed, a later test deletes them.

use std::fs::File;
use std::io::{self, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd;
use std::process::{Command, Output, Stdio};
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// A namespace is named `convoke-<creator's pid>-<number>`.
const PREFIX: &str = "convoke-";

/// A network namespace with its loopback interface up. It is deleted on drop.
#[derive(Debug)]
pub(crate) struct Namespace {
    name: String,
}

impl Namespace {
    /// Creates a namespace. The first call also deletes those that killed tests left behind.
    ///
    /// # Panics
    /// Without root privileges or `ip` (package iproute2).
    pub(crate) fn new() -> Self {
        crate::require("namespaces");
        static SWEPT: Once = Once::new();
        SWEPT.call_once(sweep);
        static MADE: AtomicU32 = AtomicU32::new(0);
        let made = MADE.fetch_add(1, Ordering::Relaxed);
        let name = format!("{PREFIX}{}-{made}", std::process::id());
        expect(&["ip", "netns", "add", &name], "");
        let namespace = Self { name };
        namespace.ip("link set lo up\n");
        namespace
    }

    /// Its name, as `ip netns` lists it.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Runs these `ip` commands in it.
    pub(crate) fn ip(&self, lines: &str) {
        expect(&["ip", "-n", &self.name, "-batch", "-"], lines);
    }

    /// Runs these `tc` commands in it.
    pub(crate) fn tc(&self, lines: &str) {
        expect(&["tc", "-n", &self.name, "-batch", "-"], lines);
    }

    /// Runs these `nft` commands in it atomically, and returns their output.
    pub(crate) fn nft(&self, lines: &str) -> String {
        crate::require("nft");
        expect(
            &["ip", "netns", "exec", &self.name, "nft", "-f", "-"],
            lines,
        )
    }

    /// Binds a UDP socket in it, on any port.
    pub(crate) fn udp_socket(&self) -> io::Result<UdpSocket> {
        let namespace = File::open(format!("/run/netns/{}", self.name))?;
        // Bind in a temporary thread: only that thread enters the namespace, and the socket stays
        // in the namespace after the thread ends.
        let binder = std::thread::spawn(move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))
        });
        binder.join().expect("binding does not panic")
    }

    /// Wraps a command so that it runs in this namespace.
    pub(crate) fn wrap(&self, command: &Command) -> Command {
        let mut wrapped = Command::new("ip");
        wrapped.args(["netns", "exec", &self.name]);
        wrapped.arg(command.get_program()).args(command.get_args());
        let set = |(key, value): (_, Option<_>)| Some((key, value?));
        wrapped.env_clear().envs(command.get_envs().filter_map(set));
        if let Some(folder) = command.get_current_dir() {
            wrapped.current_dir(folder);
        }
        wrapped
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // The processes in it were killed by their own guards.
        delete(&self.name);
    }
}

/// Deletes the namespaces of killed tests, and kills the processes in them.
fn sweep() {
    let listed = expect(&["ip", "netns", "list"], "");
    let names = listed
        .lines()
        .filter_map(|line| line.split_whitespace().next());
    for name in names.filter(|name| is_left_behind(name)) {
        let pids = output(&["ip", "netns", "pids", name], "");
        let pids = String::from_utf8_lossy(&pids.stdout).into_owned();
        for pid in pids.lines().filter_map(parse_pid) {
            // The process may have just exited.
            let _ = kill_process(pid, Signal::KILL);
        }
        delete(name);
    }
}

/// Whether the namespace's creator has exited. A namespace named with this process's id is also
/// left over, because this process has not created any namespace yet.
fn is_left_behind(name: &str) -> bool {
    let maker = name.strip_prefix(PREFIX).and_then(|rest| {
        let (pid, _) = rest.split_once('-')?;
        parse_pid(pid)
    });
    let own = std::process::id().to_string();
    maker.is_some_and(|pid| {
        test_kill_process(pid).is_err() || pid.as_raw_nonzero().to_string() == own
    })
}

fn parse_pid(text: &str) -> Option<Pid> {
    text.parse().ok().and_then(Pid::from_raw)
}

fn delete(name: &str) {
    // Another test may have deleted it already.
    output(&["ip", "netns", "del", name], "");
}

/// Runs a command that must succeed, and returns its stdout.
#[track_caller]
fn expect(command: &[&str], input: &str) -> String {
    let output = output(command, input);
    assert!(
        output.status.success(),
        "{command:?} failed: {}{input}\nThis test needs network namespaces: run it as root or \
         under tests/isolated (in a container: with CAP_SYS_ADMIN and CAP_NET_ADMIN)",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn output(command: &[&str], input: &str) -> Output {
    let missing = |error| -> ! {
        panic!("{command:?} does not run: {error} (packages iproute2 and nftables)")
    };
    let mut child = Command::new(command[0])
        .args(&command[1..])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| missing(error));
    let mut stdin = child.stdin.take().expect("it is piped");
    // A command that exits early reports its own error.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    child
        .wait_with_output()
        .unwrap_or_else(|error| missing(error))
}
