//! Value types that only one or a few keys use.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use convoke_core::NodeName;
use convoke_core::config::QuorumRule;
use convoke_discovery::etcd::Server;

use super::screen::{Content, LINE_ENDS};
use super::value::{Parse, Raw};
use crate::text::target::{Target, local_name};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterName(pub(crate) String);

impl Parse for ClusterName {
    fn expects() -> String {
        "a string without control characters or surrounding whitespace".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let name = String::parse(raw)?;
        match name.chars().any(char::is_control) || name.trim() != name {
            true => Err(String::new()),
            false => Ok(Self(name)),
        }
    }

    fn print(&self) -> String {
        self.0.print()
    }
}

/// How long a failed or left member is kept before it is reaped. `None` keeps it forever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Autoclean(pub(crate) Option<Duration>);

impl Parse for Autoclean {
    fn expects() -> String {
        format!("{}, or \"never\"", Duration::expects())
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        match raw.keyword().as_deref() {
            Some("never") => Ok(Self(None)),
            _ => Duration::parse(raw).map(|duration| Self(Some(duration))),
        }
    }

    fn print(&self) -> String {
        self.0
            .map_or_else(|| "\"never\"".into(), |duration| duration.print())
    }

    fn measure(&self) -> Option<u64> {
        self.0.as_ref().and_then(Parse::measure)
    }
}

impl Parse for QuorumRule {
    fn expects() -> String {
        "\"majority\", \"static:<n>\" (such as \"static:3\") or \"none\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.keyword().ok_or_else(String::new)?;
        match (text.as_str(), text.strip_prefix("static:").map(str::parse)) {
            ("majority", _) => Ok(Self::Majority),
            ("none", _) => Ok(Self::None),
            (_, Some(Ok(0))) => Err("a static quorum must be at least 1".into()),
            (_, Some(Ok(members))) => Ok(Self::Static(members)),
            _ => Err(String::new()),
        }
    }

    fn print(&self) -> String {
        match self {
            Self::Majority => "\"majority\"".into(),
            Self::Static(members) => format!("\"static:{members}\""),
            Self::None => "\"none\"".into(),
        }
    }
}

/// Parses a node name on the command line.
///
/// # Errors
/// A message with the expected form, if the text is not a node name.
pub(crate) fn cli_name(text: &str) -> Result<NodeName, String> {
    local_name(text).map_err(|error| match text.contains('@') {
        true => error.to_string(),
        false => "expected a node name such as convoke1@10.0.0.1".into(),
    })
}

/// A tag of this node, written as `key=value`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tag {
    pub(crate) key: String,
    pub(crate) value: String,
}

impl FromStr for Tag {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=').filter(|(key, _)| !key.is_empty()) {
            Some((key, value)) => Ok(Self {
                key: key.trim().into(),
                value: value.trim().into(),
            }),
            None => Err(format!("{text:?} is not of the form key=value")),
        }
    }
}

impl Parse for Tag {
    fn expects() -> String {
        "a tag such as \"zone=eu-1\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        match raw {
            Raw::Word(text) if text.contains(LINE_ENDS) => {
                Err("a tag has a line end: separate tags with commas".into())
            }
            _ => raw.text().ok_or_else(String::new)?.parse(),
        }
    }

    fn print(&self) -> String {
        format!("{}={}", self.key, self.value).print()
    }
}

/// A string, such as a password, that is never printed.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Hidden(pub(crate) String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hidden(..)")
    }
}

impl Parse for Hidden {
    const CONTENT: Content = Content::Credential;

    fn expects() -> String {
        String::expects()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        match raw {
            Raw::Text(_) | Raw::Word(_) => String::parse(raw).map(Self),
            _ => Err("put the value in quotes".into()),
        }
    }

    fn print(&self) -> String {
        "\"(hidden)\"".into()
    }
}

impl Parse for Target {
    fn expects() -> String {
        Self::EXPECTED.into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let target = raw.text().ok_or_else(String::new)?.parse();
        target.map_err(|_| format!("{} is not a valid node name or address", raw.describe()))
    }

    fn print(&self) -> String {
        self.to_string().print()
    }
}

impl Parse for Server {
    const CONTENT: Content = Content::Credential;

    fn expects() -> String {
        "a URL such as \"http://127.0.0.1:2379\" or \"https://etcd.example:2379\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.text().unwrap_or_default();
        let reason = if text.contains('@') {
            "a URL has a user name: move it to cluster.etcd.username and password"
        } else {
            "an entry is not of the form http://host:port or https://host:port"
        };
        text.parse().or(Err(reason.into()))
    }

    fn print(&self) -> String {
        self.to_string().print()
    }
}

/// The URL of a Kubernetes API server, with a scheme and a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiServer(pub(crate) String);

impl Parse for ApiServer {
    const CONTENT: Content = Content::Credential;

    fn expects() -> String {
        "a URL such as \"https://kubernetes.default.svc:443\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = String::parse(raw)?;
        // The client would not log in with them, but would log them.
        if text.contains(['@', '?']) {
            let fix = "remove the user name or the query: the credentials come from the service account or the kubeconfig";
            return Err(fix.into());
        }
        let url: hyper::Uri = text.parse().map_err(|_| String::new())?;
        let is_web = matches!(url.scheme_str(), Some("https" | "http"));
        match is_web && url.host().is_some_and(|host| !host.is_empty()) {
            true => Ok(Self(text)),
            false => Err(String::new()),
        }
    }

    fn print(&self) -> String {
        self.0.print()
    }
}

/// A string that may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Suffix(pub(crate) String);

impl Parse for Suffix {
    fn expects() -> String {
        "a string".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let (Raw::Text(text) | Raw::Word(text)) = raw else {
            return Err(String::new());
        };
        Ok(Self(text.clone()))
    }

    fn print(&self) -> String {
        self.0.print()
    }
}

/// A log filter: one level, or levels per module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogLevel(pub(crate) String);

impl Parse for LogLevel {
    fn expects() -> String {
        "\"off\", \"error\", \"warn\", \"info\", \"debug\", \"trace\", or per-module levels such as \"info,quinn=debug\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let (Raw::Text(text) | Raw::Word(text)) = raw else {
            return Err(String::new());
        };
        let directives: Vec<_> = text.split(',').map(log_directive).collect();
        let text = directives.join(",");
        crate::host::logging::filter(&text)
            .map(|_| Self(text.clone()))
            .map_err(|_| String::new())
    }

    fn print(&self) -> String {
        self.0.print()
    }
}

/// Rewrites `level` or `module=level` with the standard name of the level.
fn log_directive(text: &str) -> String {
    let (module, level) = text.split_at(text.rfind('=').map_or(0, |at| at + 1));
    let level = level.trim().to_ascii_lowercase();
    let level = match level.as_str() {
        "notice" => "info",
        "warning" => "warn",
        "critical" => "error",
        level => level,
    };
    format!("{}{level}", module.replace(' ', ""))
}

/// Parses a duration on the command line. A bare number is in seconds.
///
/// # Errors
/// If the text is neither a duration nor a number, or is ambiguous.
pub(crate) fn cli_duration(text: &str) -> Result<Duration, String> {
    match text.parse::<u32>() {
        Ok(seconds) => Ok(Duration::from_secs(seconds.into())),
        Err(_) => Duration::parse(&Raw::Word(text.into())).map_err(|reason| match &*reason {
            "" => format!("expected {}", Duration::expects()),
            _ => reason,
        }),
    }
}

/// Parses the lease duration of an election, from a flag or a request parameter, and checks its range.
pub(crate) fn cli_lease(text: &str) -> Result<Duration, String> {
    use convoke::elections::{ElectionError, LEASE_MAX, LEASE_MIN};
    match cli_duration(text)? {
        lease if (LEASE_MIN..=LEASE_MAX).contains(&lease) => Ok(lease),
        lease => Err(ElectionError::Lease(lease).to_string()),
    }
}
