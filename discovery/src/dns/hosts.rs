//! The hosts file, as the C library uses it: exact names only, in the order of `nsswitch.conf`.

use std::net::IpAddr;

use hickory_resolver::proto::rr::Name;

/// The contents of the hosts file. The default is empty.
#[derive(Default)]
pub(super) struct Hosts {
    text: String,
    after_dns: bool,
}

impl Hosts {
    /// An unreadable file counts as empty, and the first such failure is logged.
    pub(super) fn of_system() -> Self {
        static LOGGED: std::sync::Once = std::sync::Once::new();
        let read = |path| match std::fs::read(path) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
            Err(error) => {
                LOGGED.call_once(|| tracing::warn!("DNS discovery ignores {path}: {error}"));
                String::new()
            }
        };
        Self::new(read("/etc/hosts"), &read("/etc/nsswitch.conf"))
    }

    fn new(text: String, nsswitch: &str) -> Self {
        let sources = lines(nsswitch).find_map(|line| line.strip_prefix("hosts:"));
        let mut sources = sources.unwrap_or_default().split_whitespace();
        // systemd-resolved reads the hosts file first.
        let first = sources.find(|source| ["files", "resolve", "dns"].contains(source));
        let after_dns = first == Some("dns");
        if after_dns && !sources.any(|source| source == "files") {
            return Self::default();
        }
        Self { text, after_dns }
    }

    /// Whether an entry applies only if DNS has no answer.
    pub(super) fn is_fallback(&self) -> bool {
        self.after_dns
    }

    pub(super) fn addresses(&self, name: &Name) -> Vec<IpAddr> {
        let name = name.to_ascii();
        let name = name.trim_end_matches('.');
        let address = |line: &str| {
            let mut fields = line.split_whitespace();
            let ip = fields.next()?.parse().ok()?;
            fields
                .any(|alias| alias.trim_end_matches('.').eq_ignore_ascii_case(name))
                .then_some(ip)
        };
        lines(&self.text).filter_map(address).collect()
    }
}

/// Lines without their comments.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter_map(|line| line.trim_start().split('#').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_valid_line_counts_in_the_order_of_nsswitch() {
        let text = "bad nodes\n10.0.0.1 a NODES\n10.0.0.2 b # nodes\n::2\tnodes\n::3 nodes.test";
        let listed: [IpAddr; 2] = ["10.0.0.1", "::2"].map(|ip| ip.parse().unwrap());
        for (nsswitch, expected, fallback) in [
            ("", &listed[..], false),
            ("#hosts: dns\nhosts: files dns", &listed, false),
            ("hosts: dns files", &listed, true),
            ("hosts: dns", &[], false),
        ] {
            let hosts = Hosts::new(text.into(), nsswitch);
            assert_eq!(hosts.addresses(&"nodes".parse().unwrap()), expected);
            assert_eq!(hosts.is_fallback(), fallback, "{nsswitch}");
        }
    }
}
