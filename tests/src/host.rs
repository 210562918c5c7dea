//! A separate host, implemented as a network namespace with its own loopback addresses.

use std::process::Command;
use std::sync::Arc;

use crate::namespace::Namespace;

/// A host with a loopback interface. It is deleted when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Host {
    namespace: Arc<Namespace>,
}

impl Host {
    /// Creates a host that is not connected to a network.
    ///
    /// # Panics
    /// Without root privileges or `ip` (package iproute2).
    #[expect(
        clippy::new_without_default,
        reason = "creating a host creates a network namespace"
    )]
    pub fn new() -> Self {
        Self {
            namespace: Arc::new(Namespace::new()),
        }
    }

    /// Wraps a command so that it runs on this host.
    pub fn wrap(&self, command: &Command) -> Command {
        self.namespace.wrap(command)
    }

    /// Runs these `nft` commands on the host, and returns their output.
    ///
    /// # Panics
    /// If `nft` rejects them.
    pub fn firewall(&self, lines: &str) -> String {
        self.namespace.nft(lines)
    }

    /// Runs these `ip` commands on the host, one per line.
    pub fn ip(&self, lines: &str) {
        self.namespace.ip(lines);
    }

    /// Turns on an IPv4 setting of the host's kernel, such as `ip_forward`.
    pub fn enable(&self, setting: &str) {
        let mut enable = Command::new("/bin/sh");
        enable
            .args(["-c", &format!("echo 1 > /proc/sys/net/ipv4/{setting}")])
            .env("PATH", std::env::var_os("PATH").unwrap_or_default());
        crate::run(&mut self.wrap(&enable)).expect_code(0);
    }

    /// Connects this host to `other` by a link whose interface is named `interface` on both hosts.
    pub fn connect(&self, other: &Self, interface: &str) {
        let peer = other.namespace.name();
        self.ip(&format!(
            "link add {interface} type veth peer name {interface} netns {peer}\n"
        ));
        for host in [self, other] {
            host.ip(&format!("link set {interface} up\n"));
        }
    }

    pub(crate) fn namespace(&self) -> &Namespace {
        &self.namespace
    }
}
