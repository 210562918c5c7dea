//! Classifies etcd errors, and describes them with their remedies.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use convoke_core::setting_names::Setting;
use tonic::{Code, Status};

use super::server::Server;
use crate::certificate;

const CA: Setting = Setting("cluster.etcd.ssl.cacertfile");
const CERTIFICATE: Setting = Setting("cluster.etcd.ssl.certfile");
const KEY: Setting = Setting("cluster.etcd.ssl.keyfile");
const PASSWORD: Setting = Setting("cluster.etcd.password");
const PREFIX: Setting = Setting("cluster.etcd.prefix");
const SERVERS: Setting = Setting("cluster.etcd.server");
const USER: Setting = Setting("cluster.etcd.username");

/// The prefixes of etcd's own error messages. It passes on some errors of its auth store unchanged.
const ETCDS_OWN: [&str; 2] = ["etcdserver:", "auth:"];

/// Maximum depth to which an error's sources are followed.
const DEPTH_MAX: usize = 16;

/// Why a request to etcd failed. No cleanup is needed: a registration expires with its lease, and
/// the next pass retries.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum EtcdError {
    /// Every server failed, each for the given reason.
    #[error("{}", faults(.0))]
    NoServer(Vec<(Server, ServerFault)>),
    /// The user is unknown, or the password is wrong.
    #[error("etcd authentication failed for user {user:?}: check {USER} and {PASSWORD}")]
    Credentials { user: String },
    /// etcd requires authentication, and no user is configured.
    #[error("etcd requires authentication: set {USER} and {PASSWORD}")]
    Anonymous,
    /// The user may not read or write the cluster's keys.
    #[error(
        "etcd denied {user} access to the keys under {key_prefix:?}: run `etcdctl role grant-permission <role> readwrite --prefix=true '{key_prefix}'` for one of the user's roles"
    )]
    Permission { user: String, key_prefix: String },
    /// The cluster's prefix holds more data than nodes would write.
    #[error(
        "etcd has more data under {key_prefix:?} than {most} nodes would write: check that no other application uses {PREFIX}"
    )]
    Crowded {
        key_prefix: String,
        /// The limit on the number of registrations.
        most: usize,
    },
    /// The lease has expired or was revoked.
    #[error("the etcd lease expired; the next discovery run requests a new one")]
    LeaseGone,
    /// No renewal has succeeded for a whole TTL. The node keeps trying.
    #[error("the etcd lease was not renewed within its TTL: {0}")]
    Unrenewed(Box<EtcdError>),
    /// The call has stopped waiting for the login, which continues.
    #[error("etcd has not answered this node's login yet: check that etcd is not short of CPU")]
    LoginPending,
    /// A refusal that every server would repeat.
    #[error("etcd rejected the request: {0}")]
    Refused(String),
}

/// A fault of one server. Another server may work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ServerFault {
    #[error("cannot connect: {0}")]
    Connect(String),
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The call timed out on a connection on which the server has sent data.
    #[error("no response within {0:?}: check that etcd has a leader and is not overloaded")]
    Stalled(Duration),
    #[error("cannot read {}: {reason}", file.display())]
    File { file: PathBuf, reason: String },
    #[error("the server certificate is not signed by a CA in {CA}: {0}")]
    Authority(String),
    #[error("the server certificate {defect} ({cause})")]
    Certificate { defect: &'static str, cause: String },
    #[error("the key {} does not belong to the certificate {}", key.display(), certificate.display())]
    KeyMismatch { key: PathBuf, certificate: PathBuf },
    #[error("the server rejected the client certificate ({0}): check {CERTIFICATE} and {KEY}")]
    Client(String),
    #[error("TLS error: {0}")]
    Tls(String),
    #[error(
        "the server did not complete the TLS handshake: check whether the URL should use http://"
    )]
    NoTls,
    #[error("the server is not an etcd v3 endpoint, or requires https://: {0}")]
    NoEtcd(String),
    #[error(
        "the server closed the connection without responding: check that it is etcd, and whether the URL should use https://"
    )]
    Mute,
    #[error("connection lost: {0}")]
    Lost(String),
    #[error("etcd is unavailable: {0}")]
    Unavailable(String),
    /// An unknown refusal, such as that of a learner.
    #[error("etcd rejected the request: {0}")]
    Refused(String),
    #[error("the last login failed ({cause}), and the next is allowed in {remaining:.0?}")]
    LoginPaused { cause: String, remaining: Duration },
}

fn faults(of: &[(Server, ServerFault)]) -> String {
    let each: Vec<String> = of
        .iter()
        .map(|(server, fault)| format!("{server}: {fault}"))
        .collect();
    match each.is_empty() {
        true => format!("no etcd server is configured: set {SERVERS}"),
        false => each.join("; "),
    }
}

/// The class of a failed call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ErrorClass {
    /// This server failed, and another may work.
    Server(ServerFault),
    /// The token is no longer valid, so the client must authenticate again.
    Token,
    /// The user or password is wrong.
    Credentials,
    /// The call requires authentication.
    Anonymous,
    /// The user lacks permission.
    Permission,
    /// The lease does not exist.
    LeaseGone,
    /// The lease already exists.
    LeaseExists,
    /// Authentication is not enabled.
    NoAuth,
    /// The response exceeds the size limit.
    TooLarge,
    /// The call was not sent, because the login is still in progress.
    LoginPending,
}

/// Classifies a status by its message, as etcd's own clients do, and then by its gRPC code.
pub(super) fn classify(status: &Status) -> ErrorClass {
    let message = status.message();
    let says = |text: &str| message.contains(text);
    match status.code() {
        _ if !is_etcds(status) => classify_foreign(status),
        _ if says("invalid auth token") || says("revision of auth store is old") => {
            ErrorClass::Token
        }
        _ if says("revision in header is old") => ErrorClass::Token,
        _ if says("authentication failed") => ErrorClass::Credentials,
        _ if says("authentication is not enabled") => ErrorClass::NoAuth,
        _ if says("user name is empty") => ErrorClass::Anonymous,
        _ if says("requested lease not found") => ErrorClass::LeaseGone,
        _ if says("lease already exists") => ErrorClass::LeaseExists,
        Code::PermissionDenied => ErrorClass::Permission,
        Code::Unavailable | Code::DeadlineExceeded | Code::Unknown | Code::Internal => {
            ErrorClass::Server(ServerFault::Unavailable(message.to_owned()))
        }
        _ => ErrorClass::Server(ServerFault::Refused(message.to_owned())),
    }
}

/// Whether the status comes from etcd, and not from the transport or another kind of server.
pub(super) fn is_etcds(status: &Status) -> bool {
    ETCDS_OWN
        .iter()
        .any(|prefix| status.message().starts_with(prefix))
}

/// Classifies a status from the transport or another kind of server, on a connection that is still
/// open.
fn classify_foreign(status: &Status) -> ErrorClass {
    let message = status.message().to_owned();
    match status.code() {
        Code::OutOfRange => ErrorClass::TooLarge,
        Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded => {
            ErrorClass::Server(ServerFault::Lost(message))
        }
        _ => ErrorClass::Server(ServerFault::NoEtcd(message)),
    }
}

/// Classifies an HTTP/2 error on a connection that was still readable.
pub(super) fn end_fault(error: &hyper::Error) -> ServerFault {
    let mut deepest: &(dyn Error + 'static) = error;
    for _ in 0..DEPTH_MAX {
        match deepest.source() {
            Some(source) => deepest = source,
            None => break,
        }
    }
    match error.is_timeout() {
        true => ServerFault::Lost("the server stopped responding".into()),
        // The peer does not speak HTTP/2.
        false => ServerFault::NoEtcd(deepest.to_string()),
    }
}

/// Classifies a read error.
pub(super) fn read_fault(error: &io::Error) -> ServerFault {
    match find_tls(error) {
        Some(tls) => tls_fault(tls),
        None => ServerFault::Lost(error.to_string()),
    }
}

/// Classifies a failed TLS handshake.
pub(super) fn handshake_fault(error: &io::Error) -> ServerFault {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    match find_tls(error) {
        Some(tls) => tls_fault(tls),
        None if matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) => {
            ServerFault::NoTls
        }
        None => ServerFault::Lost(error.to_string()),
    }
}

fn find_tls(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

fn tls_fault(error: &rustls::Error) -> ServerFault {
    use rustls::{AlertDescription as Alert, CertificateError, Error as Tls};
    match error {
        Tls::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => ServerFault::Authority(error.to_string()),
        Tls::InvalidMessage(_) => ServerFault::NoTls,
        Tls::InvalidCertificate(cause) => match certificate::defect(cause) {
            Some(defect) => ServerFault::Certificate {
                defect,
                cause: cause.to_string(),
            },
            None => ServerFault::Tls(error.to_string()),
        },
        Tls::AlertReceived(
            Alert::HandshakeFailure | Alert::ProtocolVersion | Alert::InsufficientSecurity,
        ) => ServerFault::Tls(format!(
            "{error}: check etcd's TLS versions and --cipher-suites"
        )),
        Tls::AlertReceived(
            Alert::BadCertificate
            | Alert::CertificateRequired
            | Alert::CertificateExpired
            | Alert::CertificateRevoked
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate
            | Alert::UnknownCA
            | Alert::DecryptError
            | Alert::AccessDenied,
        ) => ServerFault::Client(error.to_string()),
        _ => ServerFault::Tls(error.to_string()),
    }
}

/// Names a user in an error message.
pub(super) fn user(name: Option<&str>) -> String {
    name.map_or_else(
        || "the anonymous user".into(),
        |name| format!("user {name:?}"),
    )
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn the_refusal_of_a_learner_is_a_fault_of_that_server() {
        // The codes before and since etcd 3.6.
        for code in [Code::Unavailable, Code::FailedPrecondition] {
            let class = classify(&Status::new(
                code,
                "etcdserver: rpc not supported for learner",
            ));
            assert_matches!(class, ErrorClass::Server(_));
        }
    }

    #[test]
    fn each_refusal_of_a_token_causes_a_login() {
        for status in [
            Status::unauthenticated("etcdserver: invalid auth token"),
            Status::invalid_argument("etcdserver: revision of auth store is old"),
            Status::unknown("auth: invalid auth token"),
            Status::unknown("auth: revision in header is old"),
        ] {
            assert_eq!(classify(&status), ErrorClass::Token, "{status}");
        }
    }
}
