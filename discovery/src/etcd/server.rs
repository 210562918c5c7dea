//! The URL of an etcd server.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

/// etcd's default client port.
const PORT: u16 = 2379;

/// An etcd endpoint, parsed from `http://host:port` or `https://host:port`. The port defaults to
/// 2379.
#[doc(alias = "endpoint")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    tls: bool,
    /// Without brackets.
    host: String,
    port: u16,
}

/// The string is not a valid etcd [`Server`] URL. The error does not quote it, because it may have a
/// password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not a valid etcd URL: expected http://host:port or https://host:port, without a user name or a path"
)]
pub struct ServerError(());

impl Server {
    /// Whether the URL has the scheme `https`.
    pub fn is_tls(&self) -> bool {
        self.tls
    }

    /// The host name or IP address. An IPv6 address has no brackets.
    #[doc(hidden)]
    pub fn host(&self) -> &str {
        &self.host
    }

    pub(super) fn port(&self) -> u16 {
        self.port
    }
}

impl FromStr for Server {
    type Err = ServerError;

    fn from_str(text: &str) -> Result<Self, ServerError> {
        parse(text).ok_or(ServerError(()))
    }
}

fn parse(text: &str) -> Option<Server> {
    let (tls, rest) = match text.strip_prefix("https://") {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix("http://")?),
    };
    let rest = rest.trim_suffix('/');
    let (host, port) = match rest.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => rest.split_at(rest.find(':').unwrap_or(rest.len())),
    };
    let is_name = |host: &str| {
        !host.is_empty()
            && host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
    };
    let valid = if rest.starts_with('[') {
        host.parse::<Ipv6Addr>().is_ok()
    } else {
        is_name(host)
    };
    let port = match port.strip_prefix(':') {
        Some(port) => port.parse().ok().filter(|port| *port != 0)?,
        None => port.is_empty().then_some(PORT)?,
    };
    valid.then(|| Server {
        tls,
        host: host.to_owned(),
        port,
    })
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "https" } else { "http" };
        match self.host.contains(':') {
            true => write!(f, "{scheme}://[{}]:{}", self.host, self.port),
            false => write!(f, "{scheme}://{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_scheme_a_host_and_perhaps_a_port() {
        for (text, shown) in [
            ("http://10.0.0.1:2379", "http://10.0.0.1:2379"),
            ("https://etcd.example", "https://etcd.example:2379"),
            ("https://etcd.example/", "https://etcd.example:2379"),
            ("http://[::1]:2380", "http://[::1]:2380"),
            ("https://[fd00::1]", "https://[fd00::1]:2379"),
        ] {
            let server: Server = text.parse().expect(text);
            assert_eq!(server.to_string(), shown);
            assert_eq!(shown.parse::<Server>().as_ref(), Ok(&server));
            assert_eq!(server.is_tls(), text.starts_with("https"));
        }
    }

    #[test]
    fn an_invalid_url_is_refused_with_the_expected_form() {
        for text in [
            "",
            "10.0.0.1:2379",
            "http://h:x",
            "http://[::1",
            "http://[::1]x",
            "http://[h]:1",
            "http://::1",
            "etcd.example",
            "ftp://etcd.example",
            "http://",
            "http://:2379",
            "http://h:0",
            "http://h:99999",
            "http://h:",
            "http://user:hunter2@h:2379",
            "http://h/v3",
            "http://h?x",
            "unix:///x",
        ] {
            let error = text.parse::<Server>().expect_err(text).to_string();
            assert!(error.contains("https://host:port"), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
