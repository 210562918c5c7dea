//! A node that is reached over TCP, as selected by `--url`.

use std::net::Ipv6Addr;
use std::time::Duration;
use std::{fmt, io};

use anyhow::{Context as _, bail, ensure};
use convoke_core::name::HTTP_PORT_BASE;
use futures_util::future::select_ok;
use hyper::Uri;
use hyper::header::HeaderValue;
use tokio::net::{TcpStream, lookup_host};

use crate::args::RemoteArgs;
use crate::host::environment::Environment;
use crate::host::tls::Connector;
use crate::host::token::Token;

/// Delay before the next address of a host is tried in parallel (RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

#[derive(Clone, Debug)]
pub(crate) struct Remote {
    pub(super) base: Base,
    /// Present for an `https://` URL.
    pub(super) tls: Option<Connector>,
    pub(super) authorization: Option<HeaderValue>,
}

impl Remote {
    /// Returns `None` if the command is for a local node. `--node` overrides `CONVOKE_URL`.
    pub(super) fn select(
        node: Option<&str>,
        args: &RemoteArgs,
        environment: &Environment,
    ) -> anyhow::Result<Option<Self>> {
        let (source, url) = match (node, args.url.as_deref(), environment.text("CONVOKE_URL")) {
            (Some(_), Some(_), _) => bail!("--node and --url both select a node: use only one"),
            (None, Some(url), _) => ("--url", url),
            (None, None, Some(url)) => ("CONVOKE_URL", url),
            _ if args.token_file.is_some() => {
                bail!("--token-file needs --url: the control socket takes no token")
            }
            _ if args.ca_file.is_some() => bail!("--ca-file needs --url with https://"),
            _ => return Ok(None),
        };
        let token = match (&args.token_file, environment.text("CONVOKE_TOKEN")) {
            (Some(path), _) => Some(Token::read(path).context("--token-file")?),
            (None, text) => text
                .map(Token::parse)
                .transpose()
                .context("CONVOKE_TOKEN")?,
        };
        let base = Base::parse(url.trim()).context(source)?;
        ensure!(
            base.is_https || args.ca_file.is_none(),
            "--ca-file needs a URL with https://: this one would send the token in clear text"
        );
        let ca_file = args.ca_file.clone().or(environment.path("CONVOKE_CA_FILE"));
        let connector = || Connector::new(&base.host, ca_file.as_deref());
        let tls = base.is_https.then(connector).transpose();
        Ok(Some(Self {
            tls: tls.context("cannot set up HTTPS")?,
            base,
            authorization: token.as_ref().map(Token::header),
        }))
    }

    /// Connects to the first address of the host that accepts.
    pub(super) async fn connect(&self) -> io::Result<TcpStream> {
        let mut attempts = Vec::new();
        for (address, position) in lookup_host(self.base.authority()).await?.zip(0..) {
            attempts.push(Box::pin(async move {
                tokio::time::sleep(ATTEMPT_DELAY * position).await;
                TcpStream::connect(address).await
            }));
        }
        if attempts.is_empty() {
            return Err(io::Error::other("the host has no address"));
        }
        Ok(select_ok(attempts).await?.0)
    }
}

/// Where a node's API is.
#[derive(Clone, Debug)]
pub(super) struct Base {
    is_https: bool,
    host: String,
    port: u16,
    /// The sub-path of a reverse proxy, without a final slash.
    pub(super) path: String,
}

impl Base {
    /// Errors do not quote the URL, which may contain a password.
    fn parse(url: &str) -> anyhow::Result<Self> {
        const EXPECTED: &str =
            "expected HOST, HOST:PORT or http[s]://HOST[:PORT][/PATH], without user or query";
        if let Ok(ip) = url.parse::<Ipv6Addr>() {
            return Self::parse(&format!("[{ip}]"));
        }
        let uri: Uri = url.trim_end_matches('/').parse().ok().context(EXPECTED)?;
        let (is_https, default_port) = match uri.scheme_str() {
            None => (false, HTTP_PORT_BASE),
            Some("http") => (false, 80),
            Some("https") => (true, 443),
            Some(_) => bail!("only http:// and https:// are supported"),
        };
        let authority = uri.authority().context(EXPECTED)?;
        let (host, path) = (authority.host(), uri.path().trim_end_matches('/'));
        ensure!(
            !host.is_empty() && !authority.as_str().contains('@') && !url.contains(['?', '#']),
            EXPECTED
        );
        ensure!(
            !path.ends_with("/v1"),
            "the URL must end before /v1, which every command adds"
        );
        let port = match authority.port_u16() {
            None if authority == host => default_port,
            Some(port @ 1..) => port,
            _ => bail!(EXPECTED),
        };
        Ok(Self {
            is_https,
            host: host.into(),
            port,
            path: path.into(),
        })
    }

    pub(super) fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

impl fmt::Display for Base {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority(), self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_port_and_path_are_optional() {
        for (url, expected) in [
            ("node1", "http://node1:18083"),
            ("10.0.0.7:9", "http://10.0.0.7:9"),
            ("::1", "http://[::1]:18083"),
            ("http://[::1]:9/", "http://[::1]:9"),
            ("http://proxy", "http://proxy:80"),
            ("https://proxy/a/b/", "https://proxy:443/a/b"),
        ] {
            assert_eq!(Base::parse(url).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn no_part_of_a_url_is_ignored() {
        for url in [
            "",
            ":9",
            "h:0",
            "h:99999",
            "ftp://h",
            "http://h/v1",
            "http://h/?a",
            "http://h/#a",
            "a@h",
            "u:p@h:9",
        ] {
            assert!(Base::parse(url).is_err(), "{url}");
        }
    }
}
