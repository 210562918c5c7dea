//! The settings of an HTTP check besides its URL.

use std::path::PathBuf;

use hyper::header::{HeaderName, HeaderValue};
use rustls::pki_types::ServerName;

use super::checks::Probe;

/// Maximum number of headers of one check.
const HEADERS_MAX: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestOptions {
    /// The CAs to trust for HTTPS, instead of the system's.
    pub(crate) ca_file: Option<PathBuf>,
    /// Replaces the URL's host in TLS and in `Host`. The connection still goes to the URL's host.
    pub(crate) server_name: Option<String>,
    pub(crate) headers: Vec<Header>,
}

/// A request header. Its value may be a credential, so neither errors nor `Debug` show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) name: HeaderName,
    pub(crate) value: HeaderValue,
}

impl RequestOptions {
    /// Fails if a setting does not apply to this probe. The error follows the name of the check.
    pub(crate) fn validate(&self, probe: &Probe) -> Result<(), String> {
        let is_http = matches!(probe, Probe::Http(_));
        if self.ca_file.is_some() && !probe.is_https() {
            Err("has ca_file, but no https:// URL".into())
        } else if *self != Self::default() && !is_http {
            Err("has server_name or headers, but no URL".into())
        } else if self.headers.len() > HEADERS_MAX {
            Err(format!("has more than {HEADERS_MAX} headers"))
        } else {
            Ok(())
        }
    }
}

impl Header {
    /// Parses `Name: value`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let expected = "expected a header such as \"Accept: text/plain\"";
        let (name, value) = text.split_once(':').ok_or(expected)?;
        let name: HeaderName = name.parse().or(Err(expected))?;
        let mut value = HeaderValue::from_bytes(value.trim().as_bytes())
            .map_err(|_| format!("the header {name} has a line break or a control character"))?;
        value.set_sensitive(true);
        Ok(Self { name, value })
    }
}

pub(crate) fn server_name(text: &str) -> Result<String, String> {
    let expected = "expected a host name without a port, such as shop.example.org";
    let name = ServerName::try_from(text).ok().map(|_| text.to_owned());
    name.ok_or_else(|| expected.into())
}
