//! Decides which TCP requests are allowed.
//!
//! Cluster data needs a token, because every user of the host can connect over loopback, and so can a
//! proxy. Only `http.trust_loopback` lets local clients read without one.
//!
//! Any web page open in a local browser is a local client. The `Origin` check stops cross-site
//! requests, and the `Host` check stops DNS rebinding. A rebinding page has no token, so a request
//! with a token may use any `Host`, as scrapers do.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{anyhow, ensure};
use axum::Extension;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use convoke::Warning;
use convoke::shortage::Shortage;
use futures_util::TryStreamExt as _;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::config::http::{HostName, Http};
use crate::host::token::{Token, TokenFile};
use crate::model::problem::Problem;

/// Headers that show that a loopback connection carries a proxied request.
pub(super) const PROXY_HEADERS: [&str; 6] = [
    "forwarded",
    "via",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
];
/// Sent by the dashboard. A browser lets a page add a header to a request for another origin only
/// after a CORS preflight, which always fails here. So this header proves a same-origin request,
/// even behind a proxy that replaces `Host`.
const SAME_ORIGIN_HEADER: &str = "x-convoke-dashboard";
/// Tells the dashboard that its commands need another token. No other client gets it.
const NOT_OPERATOR_HEADER: &str = "x-convoke-not-operator";
const TOKEN_KEYS: [&str; 3] = [
    "http.token_file",
    "http.read_token_file",
    "http.service_token_file",
];

/// Who sent a request. Every request carries one as an extension.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller {
    pub(super) role: Role,
    /// Whether the client is on this host.
    pub(super) is_local: bool,
    pub(super) source: Source,
}

impl Caller {
    /// A client of the control socket, whose file mode has authenticated it.
    pub(super) fn over_control_socket(uid: Option<u32>) -> Self {
        Self {
            role: Role::Owner,
            is_local: true,
            source: Source::User(uid),
        }
    }

    /// A TCP client before its first request. It counts as local only if both ends of the
    /// connection are on loopback. The source alone proves nothing: a sidecar forwards remote
    /// requests from 127.0.0.6 to the pod's address.
    pub(super) fn over_tcp(source: SocketAddr, destination: Option<SocketAddr>) -> Self {
        let is_loopback = |end: SocketAddr| end.ip().to_canonical().is_loopback();
        Self {
            role: Role::Anonymous,
            is_local: is_loopback(source) && destination.is_some_and(is_loopback),
            source: Source::Address((source.ip().to_canonical(), source.port()).into()),
        }
    }
}

/// The other end of a connection, according to the system. Behind a proxy, that is the proxy.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Source {
    User(Option<u32>),
    Address(SocketAddr),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(Some(uid)) => write!(f, "uid:{uid}"),
            Self::User(None) => f.write_str("uid:unknown"),
            Self::Address(address) => write!(f, "{address}"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub(super) enum Role {
    Anonymous,
    /// Presented the read-only token.
    Reader,
    /// Presented the service token.
    Service,
    /// Presented the operator token.
    Operator,
    /// Connected to the control socket.
    Owner,
}

impl Role {
    /// Whether it may make every request, and read the output of checks.
    pub(super) fn is_operator(self) -> bool {
        matches!(self, Self::Operator | Self::Owner)
    }
}

/// The tokens and trusted host names of a TCP listener.
pub(super) struct Policy {
    operator: TokenFile,
    reader: TokenFile,
    service: TokenFile,
    trusts_loopback: bool,
    allowed_hosts: Vec<HostName>,
}

impl Policy {
    pub(super) fn load(
        settings: &Http,
        data_dir: &Path,
        warnings: &mut Vec<Warning>,
    ) -> anyhow::Result<Self> {
        let [operator, reader, service] = open_configured(settings)?;
        let mut or_generated = |file: Option<TokenFile>, name: &str| {
            file.map_or_else(|| TokenFile::open_or_create(data_dir, name, warnings), Ok)
        };
        let mut operator = or_generated(operator, "http.token")?;
        let mut reader = or_generated(reader, "http.read-token")?;
        let mut service = or_generated(service, "http.service-token")?;
        ensure_different([&mut operator, &mut reader, &mut service].map(Some))?;
        Ok(Self {
            operator,
            reader,
            service,
            trusts_loopback: settings.trust_loopback,
            allowed_hosts: settings.allowed_hosts.clone(),
        })
    }

    /// Fails if [`Policy::load`] would refuse the configured token files. Writes nothing.
    pub(super) fn check(settings: &Http) -> anyhow::Result<()> {
        ensure_different(open_configured(settings)?.each_mut().map(Option::as_mut))
    }

    pub(super) fn token_file(&self) -> &Path {
        self.operator.path()
    }

    /// The authenticated caller, if it may make this request.
    async fn admit(&self, connection: Caller, request: &Parts) -> Result<Caller, Problem> {
        let headers = &request.headers;
        let is_read = request.method.is_safe();
        self.check_origin(headers)?;
        let role = self.authenticate(headers).await?;
        let is_proxied = PROXY_HEADERS.iter().any(|name| headers.contains_key(*name));
        let is_local = connection.is_local && !is_proxied;
        match role {
            Role::Anonymous if is_read && is_local && self.trusts_loopback => {
                self.check_host(headers)?;
            }
            Role::Anonymous => {
                let detail = "this request needs a bearer token: the node keeps it in http.token_file, \
                              by default http.token in its data directory. For reading, that of \
                              http.read_token_file is enough";
                return Err(Problem::new(
                    StatusCode::UNAUTHORIZED,
                    "missing-token",
                    detail,
                ));
            }
            Role::Reader if !is_read => {
                let detail = "this token is read-only: use the one in http.token_file";
                return Err(Problem::new(
                    StatusCode::FORBIDDEN,
                    "read-only-token",
                    detail,
                ));
            }
            Role::Service if !is_read && !is_for_services(&request.method, request.uri.path()) => {
                let detail = "this token only reads, holds tags and campaigns: use the one in http.token_file";
                return Err(Problem::new(StatusCode::FORBIDDEN, "service-token", detail));
            }
            Role::Reader | Role::Service | Role::Operator | Role::Owner => {}
        }
        Ok(Caller {
            role,
            is_local,
            ..connection
        })
    }

    async fn authenticate(&self, headers: &HeaderMap) -> Result<Role, Problem> {
        let role = match headers.get(header::AUTHORIZATION).map(bearer) {
            None => Some(Role::Anonymous),
            Some(Some(token)) => self.role_of(&token).await,
            Some(None) => None,
        };
        let detail = "the token is wrong, so nothing has changed: it may have been replaced, or belong to another node";
        role.ok_or_else(|| Problem::new(StatusCode::UNAUTHORIZED, "wrong-token", detail))
    }

    /// The lesser role wins if a rotation makes two tokens equal.
    async fn role_of(&self, token: &Token) -> Option<Role> {
        for (file, role) in [
            (&self.reader, Role::Reader),
            (&self.service, Role::Service),
            (&self.operator, Role::Operator),
        ] {
            if file.accepts(token).await {
                return Some(role);
            }
        }
        None
    }

    fn check_origin(&self, headers: &HeaderMap) -> Result<(), Problem> {
        let trusted = |value| {
            origin(value)
                .is_some_and(|origin| self.is_listed(&origin) || Some(origin) == host(headers))
        };
        if headers.contains_key(SAME_ORIGIN_HEADER)
            || headers.get_all(header::ORIGIN).iter().all(trusted)
        {
            return Ok(());
        }
        let detail = "cross-origin requests are not allowed: if Origin names your reverse proxy, \
                      add it to http.allowed_hosts";
        Err(Problem::new(
            StatusCode::FORBIDDEN,
            "foreign-origin",
            detail,
        ))
    }

    fn check_host(&self, headers: &HeaderMap) -> Result<(), Problem> {
        if host(headers).is_some_and(|host| cannot_be_rebound(&host) || self.is_listed(&host)) {
            return Ok(());
        }
        let detail = "the Host header is missing or not trusted: use an IP address or localhost, \
                      send a token, or add the name to http.allowed_hosts";
        Err(Problem::new(StatusCode::FORBIDDEN, "foreign-host", detail))
    }

    fn is_listed(&self, authority: &Authority) -> bool {
        self.allowed_hosts.contains(&HostName(name(authority)))
    }
}

/// The token files of [`TOKEN_KEYS`], where the settings name them.
fn open_configured(settings: &Http) -> anyhow::Result<[Option<TokenFile>; 3]> {
    let open = |key: &str, path: &Option<PathBuf>| {
        let opened = path.clone().map(TokenFile::open).transpose();
        opened.map_err(|error| {
            // A new token would not help.
            if error.downcast_ref().and_then(Shortage::of_file).is_some() {
                return error.context(key.to_owned());
            }
            anyhow!(
                "{key}: {error:#}: create a token with `convoke secret generate --token --out FILE`"
            )
        })
    };
    let [operator, reader, service] = TOKEN_KEYS;
    Ok([
        open(operator, &settings.token_file)?,
        open(reader, &settings.read_token_file)?,
        open(service, &settings.service_token_file)?,
    ])
}

/// Takes the files of [`TOKEN_KEYS`].
fn ensure_different(mut files: [Option<&mut TokenFile>; 3]) -> anyhow::Result<()> {
    for pair in [[0, 1], [0, 2], [1, 2]] {
        if let Ok([Some(one), Some(other)]) = files.get_disjoint_mut(pair) {
            let keys = pair.map(|index| TOKEN_KEYS[index]).join(" and ");
            ensure!(
                !one.has_same_token(other),
                "{keys} contain the same token: use two different ones"
            );
        }
    }
    Ok(())
}

/// Middleware that rejects a request, or records its authenticated [`Caller`].
pub(super) async fn authorize(
    State(policy): State<Arc<Policy>>,
    Extension(connection): Extension<Caller>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (mut head, body) = request.into_parts();
    let caller = policy.admit(connection, &head).await?;
    let token = head.headers.get(header::AUTHORIZATION).and_then(bearer);
    head.extensions.insert(caller);
    let is_dashboard = head.headers.contains_key(SAME_ORIGIN_HEADER);
    let mut response = next.run(Request::from_parts(head, body)).await;
    if is_dashboard && !caller.role.is_operator() {
        let headers = response.headers_mut();
        headers.insert(NOT_OPERATOR_HEADER, HeaderValue::from_static("1"));
    }
    let is_streamed = response.body().size_hint().exact().is_none();
    Ok(match token.filter(|_| is_streamed) {
        Some(token) => response.map(|body| while_accepted(body, policy, token, caller.role)),
        None => response,
    })
}

/// Breaks a response off at its first chunk after the token has lost its role. Event streams and long
/// listings would otherwise deliver what is written later. A quiet stream ends at its next keep-alive.
fn while_accepted(body: Body, policy: Arc<Policy>, token: Token, role: Role) -> Body {
    let token = Arc::new(token);
    Body::from_stream(body.into_data_stream().and_then(move |chunk| {
        let policy = policy.clone();
        let token = token.clone();
        async move {
            let is_accepted = policy.role_of(&token).await == Some(role);
            let revoked = || axum::Error::new("the token was replaced or revoked");
            is_accepted.then_some(chunk).ok_or_else(revoked)
        }
    }))
}

/// Middleware for the probes, which anyone may call. The reason of a failure can name members, so only a
/// caller who may read gets it. A probe that passes reads no token file.
pub(super) async fn withhold_reason(
    State(policy): State<Arc<Policy>>,
    Extension(connection): Extension<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let (head, body) = request.into_parts();
    let response = next.run(Request::from_parts(head.clone(), body)).await;
    if !response.status().is_server_error() || policy.admit(connection, &head).await.is_ok() {
        return response;
    }
    let kind = if head.uri.path() == "/livez" {
        "stopped"
    } else {
        "not-ready"
    };
    let detail = "the reason needs a token: send one, or run `convoke health` on the node's host";
    Problem::new(response.status(), kind, detail).into_response()
}

/// Whether `run` or `lead` needs this change.
fn is_for_services(method: &Method, path: &str) -> bool {
    matches!(
        (method.as_str(), &Vec::from_iter(path.split('/'))[..]),
        (
            "POST" | "DELETE",
            ["", "v1", "holds"] | ["", "v1", "holds", _]
        ) | (
            "POST",
            ["", "v1", "elections", _, "campaign" | "renew" | "resign"]
        )
    )
}

fn bearer(value: &HeaderValue) -> Option<Token> {
    let (scheme, token) = value.to_str().ok()?.split_once(' ')?;
    Token::parse(token)
        .ok()
        .filter(|_| scheme.eq_ignore_ascii_case("bearer"))
}

fn host(headers: &HeaderMap) -> Option<Authority> {
    headers.get(header::HOST)?.to_str().ok()?.parse().ok()
}

fn origin(value: &HeaderValue) -> Option<Authority> {
    match value.to_str().ok()?.split_once("://")? {
        ("http" | "https", authority) => authority.parse().ok(),
        _ => None,
    }
}

fn name(authority: &Authority) -> String {
    authority.host().trim_end_matches('.').to_ascii_lowercase()
}

fn cannot_be_rebound(host: &Authority) -> bool {
    let name = name(host);
    name == "localhost" || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}
