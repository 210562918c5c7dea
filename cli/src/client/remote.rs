//! A node that is reached over TCP, as selected by `--url`.

use std::io;
use std::net::Ipv6Addr;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use convoke_core::name::HTTP_PORT_BASE;
use futures_util::future::select_ok;
use hyper::Uri;
use hyper::header::HeaderValue;
use tokio::net::{TcpStream, lookup_host};

use crate::api::token::Token;
use crate::args::RemoteArgs;
use crate::config::Environment;

/// Delay before the next address of a host is tried in parallel (RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

#[derive(Clone, Debug)]
pub(crate) struct Remote {
    /// `host:port`.
    pub(super) authority: String,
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
            _ => return Ok(None),
        };
        let token = match (&args.token_file, environment.text("CONVOKE_TOKEN")) {
            (Some(path), _) => Some(Token::read(path).context("--token-file")?),
            (None, text) => text
                .map(Token::parse)
                .transpose()
                .context("CONVOKE_TOKEN")?,
        };
        Ok(Some(Self {
            authority: authority(url.trim()).context(source)?,
            authorization: token.as_ref().map(Token::header),
        }))
    }

    /// Connects to the first address of the host that accepts.
    pub(super) async fn connect(&self) -> io::Result<TcpStream> {
        let mut attempts = Vec::new();
        for (address, position) in lookup_host(&self.authority).await?.zip(0..) {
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

/// Errors do not quote the URL, which may contain a password.
fn authority(url: &str) -> anyhow::Result<String> {
    const EXPECTED: &str = "expected HOST, HOST:PORT or http://HOST:PORT, without user or path";
    if let Ok(ip) = url.parse::<Ipv6Addr>() {
        return Ok(format!("[{ip}]:{HTTP_PORT_BASE}"));
    }
    let uri: Uri = url.trim_end_matches('/').parse().ok().context(EXPECTED)?;
    let default_port = match uri.scheme_str() {
        None => HTTP_PORT_BASE,
        Some("http") => 80,
        Some(_) => bail!("only http:// is supported: use an SSH tunnel to encrypt the connection"),
    };
    let authority = uri.authority().context(EXPECTED)?;
    let host = authority.host();
    ensure!(
        !host.is_empty() && uri.path_and_query().is_none_or(|path| path == "/"),
        EXPECTED
    );
    let port = match authority.port_u16() {
        None if authority == host => default_port,
        Some(port @ 1..) if !url.contains('@') => port,
        _ => bail!(EXPECTED),
    };
    Ok(format!("{host}:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_and_port_are_optional() {
        for (url, expected) in [
            ("node1", "node1:18083"),
            ("10.0.0.7:9", "10.0.0.7:9"),
            ("::1", "[::1]:18083"),
            ("http://[::1]:9/", "[::1]:9"),
            ("http://proxy", "proxy:80"),
        ] {
            assert_eq!(authority(url).unwrap(), expected);
        }
    }

    #[test]
    fn no_part_of_a_url_is_ignored() {
        for url in [
            "",
            ":9",
            "h:0",
            "h:99999",
            "https://h",
            "http://h/v1",
            "a@h",
            "u:p@h:9",
        ] {
            assert!(authority(url).is_err(), "{url}");
        }
    }
}
