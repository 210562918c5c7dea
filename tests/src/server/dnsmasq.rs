//! A DNS server (Debian's package dnsmasq-base).

use std::fs::File;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::host::Host;
use crate::wait::eventually;

/// A query for the A record of `up.`. Any response shows that the server is running.
const QUERY: [u8; 20] =
    *b"\x42\x17\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x02up\x00\x00\x01\x00\x01";

/// A real dnsmasq that answers only from its configuration, without upstream servers. It is killed on drop.
#[derive(Debug)]
pub struct Dnsmasq {
    address: SocketAddr,
    /// The host that it runs on, if that is not the test's own.
    host: Option<Host>,
    folder: TempDir,
    child: Option<Child>,
}

impl Dnsmasq {
    /// Starts a server at this address, and waits until it serves. `lines` are added to its
    /// configuration, for example `host-record=nodes.fleet.test,10.0.0.7`.
    ///
    /// # Panics
    /// If `dnsmasq` is not installed (package dnsmasq-base), or the address is in use.
    pub fn start(ip: Ipv4Addr, port: u16, lines: &[String]) -> Self {
        Self::start_at((ip, port).into(), None, lines)
    }

    /// Starts a server at an address of `host`.
    ///
    /// # Panics
    /// In the same cases as [`start`](Self::start).
    pub fn start_on(host: &Host, ip: IpAddr, port: u16, lines: &[String]) -> Self {
        Self::start_at((ip, port).into(), Some(host.clone()), lines)
    }

    fn start_at(address: SocketAddr, host: Option<Host>, lines: &[String]) -> Self {
        let folder = tempfile::Builder::new().prefix("convoke-dns-").tempdir();
        let mut server = Self {
            address,
            host,
            folder: folder.expect("the temporary folder is writable"),
            child: None,
        };
        server.restart(lines);
        server
    }

    /// The address that it listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// What it has logged since it last started.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).expect("the folder is readable")
    }

    /// Kills the server.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("the child is ours");
            child.wait().expect("the child is ours");
        }
    }

    /// Restarts the server at the same address with these `lines`, killing it first if it is
    /// running.
    pub fn restart(&mut self, lines: &[String]) {
        self.kill();
        let (ip, port) = (self.address.ip(), self.address.port());
        let user = match rustix::process::geteuid().is_root() {
            // Keep the current group, because a user namespace forbids changing it.
            true => "user=root\ngroup=\n",
            false => "",
        };
        let own = format!(
            "port={port}\nlisten-address={ip}\nbind-interfaces\nno-resolv\nno-hosts\nkeep-in-foreground\nlog-facility=-\npid-file\n{user}"
        );
        let file = self.folder.path().join("dnsmasq.conf");
        std::fs::write(&file, own + &lines.join("\n") + "\n").expect("the folder is writable");
        let log = File::create(self.folder.path().join("log")).expect("the folder is writable");
        crate::require("dnsmasq");
        let mut command = Command::new("dnsmasq");
        command.arg(format!("--conf-file={}", file.display()));
        if let Some(host) = &self.host {
            command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
            command = host.wrap(&command);
        }
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let child = command.stderr(log).spawn();
        let missing = |error| panic!("dnsmasq does not run: {error} (package dnsmasq-base)");
        self.child = Some(child.unwrap_or_else(missing));
        self.wait_until_serving();
    }

    fn wait_until_serving(&mut self) {
        match self.host {
            Some(_) => self.wait_until_started(),
            None => self.wait_until_answering(),
        }
    }

    /// Waits for its startup log line, because the test cannot query a server on another host.
    fn wait_until_started(&mut self) {
        eventually("dnsmasq starts", || {
            let log = self.log();
            log.contains("started, version").ok_or(log)
        });
    }

    fn wait_until_answering(&mut self) {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let pause = Duration::from_millis(100);
        let timed = socket.set_read_timeout(Some(pause));
        timed.expect("a timeout that is not zero");
        let address = self.address;
        eventually("dnsmasq serves", || {
            let child = self.child.as_mut().expect("it was started");
            if let Some(status) = child.try_wait().expect("the child is ours") {
                let log = std::fs::read_to_string(self.folder.path().join("log"));
                panic!("dnsmasq at {address} ended ({status}): {log:?}");
            }
            let asked = socket.send_to(&QUERY, address);
            let answered = asked.and_then(|_| socket.recv(&mut [0; 512]));
            answered.map(drop).map_err(|error| match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => "no answer yet".to_owned(),
                _ => error.to_string(),
            })
        });
    }
}

impl Drop for Dnsmasq {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            // It may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
