//! `convoke dashboard`: the link to a node's web page.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Context as _;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{Wanted, print_result};
use crate::client::Channel;
use crate::host::token::Token;
use crate::model::Details;

pub(super) async fn run(json: bool, wanted: &Wanted, out: &mut dyn Write) -> anyhow::Result<()> {
    let node = wanted.channel().await?;
    // With --url, this also proves the token.
    let details: Details = node.get("/v1/node").await?;
    let link = match &node {
        Channel::Local { .. } => {
            let off = || format!("{node} has no HTTP listener: set http.listen, and restart it");
            let mut address = details.http.with_context(off)?;
            // A certificate names the host's own address, and often not loopback.
            if details.https && address.ip().is_unspecified() {
                address.set_ip(details.gossip.ip());
            }
            let unnamed = || format!("{node} does not name its token file");
            let token = Token::read(&details.http_token_file.with_context(unnamed)?)?;
            link(&local_url(address, details.https), Some(token.as_str()))
        }
        Channel::Remote(_) => {
            let token = node
                .authorization()
                .and_then(|it| it.strip_prefix("Bearer "));
            link(&node.to_string(), token)
        }
    };
    print_result(out, json, &serde_json::json!({"url": link}), &link)
}

/// Where a client on this host reaches a listener.
pub(super) fn local_url(mut address: SocketAddr, is_https: bool) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("{}://{address}", if is_https { "https" } else { "http" })
}

/// The token is in the fragment, which browsers do not send.
pub(super) fn link(url: &str, token: Option<&str>) -> String {
    match token {
        Some(token) => format!(
            "{url}/#token={}",
            utf8_percent_encode(token, NON_ALPHANUMERIC)
        ),
        None => format!("{url}/"),
    }
}
