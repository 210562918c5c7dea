//! The `[http]` table.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use super::key::{Key, key};
use super::value::{Parse, Raw};

/// Settings of the TCP listener. They hold only the paths of token files, never a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Http {
    pub(crate) listen: Option<Listen>,
    pub(crate) advertise: Option<Advertise>,
    pub(crate) cert: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) read_token_file: Option<PathBuf>,
    pub(crate) service_token_file: Option<PathBuf>,
    pub(crate) trust_loopback: bool,
    pub(crate) allowed_hosts: Vec<HostName>,
}

pub(super) fn keys() -> Vec<Key> {
    vec![
        key("http.listen", |s| &mut s.http.listen, "TCP bind address for the HTTP API, metrics and dashboard. \"::\" serves IPv4 and IPv6. Without a port, 18083 + offset is used. Default: 127.0.0.1 with that port, or any free port if it is in use.")
            .example("\"127.0.0.1:18083\""),
        key("http.advertise", |s| &mut s.http.advertise, "Address listed for this node in /v1/targets. Set it when scrapers cannot reach the bind address (containers, NAT).")
            .example("\"203.0.113.7:18083\""),
        key("http.cert", |s| &mut s.http.cert, "PEM file with the server certificate, followed by any intermediates. With http.key, the TCP listener serves only HTTPS. Both files are reloaded when they change.")
            .example("\"/etc/convoke/http.pem\""),
        key("http.key", |s| &mut s.http.key, "PEM file with the unencrypted private key of http.cert.")
            .example("\"/etc/convoke/http.key\""),
        key("http.token_file", |s| &mut s.http.token_file, "Existing file with the bearer token that allows every request. Default: http.token in the data directory, generated on the first start.")
            .example("\"/etc/convoke/http.token\""),
        key("http.read_token_file", |s| &mut s.http.read_token_file, "Existing file with the read-only bearer token. Use the same token on all nodes to scrape them with one job. Default: http.read-token in the data directory, generated on the first start.")
            .example("\"/etc/convoke/http.read-token\""),
        key("http.service_token_file", |s| &mut s.http.service_token_file, "Existing file with the bearer token for services. It allows reading, and what `convoke run` and `convoke lead` need: holding tags and campaigning. Default: http.service-token in the data directory, generated on the first start.")
            .example("\"/etc/convoke/http.service-token\""),
        key("http.trust_loopback", |s| &mut s.http.trust_loopback, "Let clients that connect over loopback read without a token. Every local user can then read all keys and events, and so can the clients of a proxy or sidecar on this host."),
        key("http.allowed_hosts", |s| &mut s.http.allowed_hosts, "Additional names to trust in the Host and Origin headers, such as that of a reverse proxy.")
            .example("[\"convoke.example.org\"]"),
    ]
}

impl Http {
    /// If only one of `http.cert` and `http.key` is set, returns that key and an error message.
    pub(super) fn missing_file(&self) -> Option<(&'static str, String)> {
        let (set, unset) = match (&self.cert, &self.key) {
            (Some(_), None) => ("http.cert", "http.key"),
            (None, Some(_)) => ("http.key", "http.cert"),
            _ => return None,
        };
        Some((set, format!("HTTPS needs both files: set {unset} too")))
    }
}

/// The value of `http.listen` or `dns.listen`. `EXAMPLE_PORT` is used only in error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listen<const EXAMPLE_PORT: u16 = 18083> {
    Off,
    /// An IP address without a port. The node's conventional port is used.
    Ip(IpAddr),
    Address(SocketAddr),
}

impl<const EXAMPLE_PORT: u16> Parse for Listen<EXAMPLE_PORT> {
    fn expects() -> String {
        format!(
            "an IP address with an optional port, such as \"0.0.0.0\" or \"[::1]:{EXAMPLE_PORT}\", or \"off\""
        )
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.keyword().ok_or_else(String::new)?;
        if text == "off" {
            return Ok(Self::Off);
        }
        let text = match text.split(':').next() {
            Some(host @ "localhost") => text.replacen(host, &Ipv4Addr::LOCALHOST.to_string(), 1),
            _ => text,
        };
        text.parse()
            .map(Self::Address)
            .or_else(|_| text.trim_matches(['[', ']']).parse().map(Self::Ip))
            .map_err(|_| String::new())
    }

    fn print(&self) -> String {
        match self {
            Self::Off => "\"off\"".into(),
            Self::Ip(ip) => ip.print(),
            Self::Address(address) => address.print(),
        }
    }
}

/// An address that clients can connect to: neither a wildcard nor port 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Advertise(pub(crate) SocketAddr);

impl Parse for Advertise {
    fn expects() -> String {
        "an address that clients can connect to, such as \"203.0.113.7:18083\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let address = SocketAddr::parse(raw)?;
        let usable = address.port() != 0 && !address.ip().is_unspecified();
        usable.then_some(Self(address)).ok_or_else(String::new)
    }

    fn print(&self) -> String {
        self.0.print()
    }
}

/// A DNS name in lower case, without a trailing dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostName(pub(crate) String);

impl Parse for HostName {
    fn expects() -> String {
        "a host name without scheme, port or wildcard, such as \"convoke.example.org\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let name = raw.text().ok_or_else(String::new)?.trim_end_matches('.');
        let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        (!name.is_empty() && name.chars().all(allowed))
            .then(|| Self(name.to_ascii_lowercase()))
            .ok_or_else(String::new)
    }

    fn print(&self) -> String {
        self.0.print()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<T: Parse>(text: &str) -> Option<String> {
        let value = T::parse(&Raw::Word(text.into())).ok()?;
        Some(value.print().trim_matches('"').to_owned())
    }

    #[test]
    fn values_are_normalised() {
        for (text, expected) in [
            ("OFF", "off"),
            ("[::]", "::"),
            ("fd00::7", "fd00::7"),
            ("localhost:80", "127.0.0.1:80"),
        ] {
            assert_eq!(read::<Listen>(text).as_deref(), Some(expected));
        }
        assert_eq!(read::<HostName>("A.Example.").as_deref(), Some("a.example"));
    }

    #[test]
    fn unusable_values_are_rejected() {
        for text in ["18083", "localhost1", "0.0.0.0:65536", "http://10.0.0.1"] {
            assert_eq!(read::<Listen>(text), None, "{text}");
        }
        for text in ["0.0.0.0:80", "10.0.0.1:0"] {
            assert_eq!(read::<Advertise>(text), None, "{text}");
        }
        for text in ["*", "a.example:80", "https://a.example", "."] {
            assert_eq!(read::<HostName>(text), None, "{text}");
        }
    }
}
