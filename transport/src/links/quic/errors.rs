//! Translates QUIC errors and TLS alerts into messages for operators.
//!
//! Text from a peer is sanitised and truncated, and logging is rate-limited per address.

use std::net::SocketAddr;
use std::time::Duration;

use convoke_core::Instant;
use dashmap::DashMap;
use quinn::{ConnectionError, TransportErrorCode};

use crate::identity::rejection::Rejection;
use crate::net::failure::{Cause, Failure};

/// Minimum time between two log lines about one address.
const INTERVAL: Duration = Duration::from_secs(10);
/// A peer's close reason is truncated to this many characters.
const REASON_CHARS_MAX: usize = 200;
/// Addresses logged within one [`INTERVAL`]. Further ones are not logged.
const ADDRESSES_MAX: usize = 64;

const TLS_ALERTS: std::ops::Range<u64> = 0x100..0x200;
const BAD_CERTIFICATE: u64 = 42;
const CERTIFICATE_EXPIRED: u64 = 45;
const CERTIFICATE_UNKNOWN: u64 = 46;
const UNKNOWN_CA: u64 = 48;
const DECRYPT_ERROR: u64 = 51;
const CERTIFICATE_REQUIRED: u64 = 116;
const NO_APPLICATION_PROTOCOL: u64 = 120;

/// Why a connection ended, worded to follow the peer's address in a message.
pub(crate) fn describe(error: &ConnectionError) -> String {
    if let Some(rejection) = rejection(error) {
        return describe_rejection(rejection, is_ours(error));
    }
    match error {
        ConnectionError::TransportError(ours) => describe_local_error(ours.code, &ours.reason),
        ConnectionError::ConnectionClosed(theirs) => {
            describe_peer_error(theirs.error_code, &printable(&theirs.reason))
        }
        ConnectionError::ApplicationClosed(close) if !close.reason.is_empty() => {
            format!("closed the connection: {}", printable(&close.reason))
        }
        ConnectionError::ApplicationClosed(_) => "closed the connection".to_owned(),
        ConnectionError::VersionMismatch => "uses an incompatible QUIC version".to_owned(),
        ConnectionError::Reset => "reset the connection (it restarted or stopped)".to_owned(),
        ConnectionError::TimedOut => "did not respond".to_owned(),
        ConnectionError::LocallyClosed => "was disconnected by this node".to_owned(),
        ConnectionError::CidsExhausted => "has too many connections to this node".to_owned(),
    }
}

/// Why a certificate was rejected, worded to follow the peer's address in a message.
pub(crate) fn describe_rejection(rejection: Rejection, by_us: bool) -> String {
    format!("{}: {}", describe_defect(rejection, by_us), rejection.fix())
}

/// The same without the fix.
pub(crate) fn describe_defect(rejection: Rejection, by_us: bool) -> String {
    let subject = match by_us {
        true => "was refused: its certificate",
        false => "refused this node's certificate, which",
    };
    format!("{subject} {}", rejection.defect())
}

/// Whether this node has ended the handshake.
pub(crate) fn is_ours(error: &ConnectionError) -> bool {
    matches!(error, ConnectionError::TransportError(_))
}

/// Classifies and describes the end of a connection to `address`.
pub(crate) fn failure(address: SocketAddr, error: &ConnectionError) -> Failure {
    let cause = match kind(error) {
        Refused::Secret | Refused::Certificate(Rejection::OtherSecret) => Cause::OtherSecret,
        Refused::Certificate(_) => Cause::Credentials,
        Refused::Busy => Cause::Busy,
        Refused::Protocol | Refused::Otherwise => Cause::Unreachable,
    };
    Failure::new(address, cause, describe(error))
}

fn rejection(error: &ConnectionError) -> Option<Rejection> {
    Rejection::from_reason(match error {
        ConnectionError::TransportError(ours) => ours.reason.as_bytes(),
        ConnectionError::ConnectionClosed(theirs) => &theirs.reason,
        ConnectionError::ApplicationClosed(theirs) => &theirs.reason,
        _ => return None,
    })
}

/// Why a connection was refused, by either side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    /// The certificate derives from a different secret.
    Secret,
    /// The certificate was rejected for a stated reason.
    Certificate(Rejection),
    /// The two sides share no ALPN protocol.
    Protocol,
    /// The peer is stopping or overloaded.
    Busy,
    /// Any other error.
    Otherwise,
}

/// Classifies a failed handshake.
pub(crate) fn kind(error: &ConnectionError) -> Refused {
    if let Some(rejection) = rejection(error) {
        return Refused::Certificate(rejection);
    }
    let code = match error {
        ConnectionError::TransportError(ours) => ours.code,
        ConnectionError::ConnectionClosed(theirs) => theirs.error_code,
        _ => return Refused::Otherwise,
    };
    match alert(code) {
        Some(UNKNOWN_CA | DECRYPT_ERROR | BAD_CERTIFICATE | CERTIFICATE_UNKNOWN) => Refused::Secret,
        Some(NO_APPLICATION_PROTOCOL) => Refused::Protocol,
        _ if code == TransportErrorCode::CONNECTION_REFUSED => Refused::Busy,
        _ => Refused::Otherwise,
    }
}

/// Truncates a close reason and removes its control characters. It may come from an unauthenticated
/// peer, and is shown on the operator's terminal.
fn printable(reason: &[u8]) -> String {
    let text = String::from_utf8_lossy(reason);
    text.chars()
        .filter(|c| !c.is_control())
        .take(REASON_CHARS_MAX)
        .collect()
}

/// Whether either side refused the connection.
pub(crate) fn is_refusal(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::TransportError(ours) => alert(ours.code).is_some(),
        ConnectionError::ConnectionClosed(theirs) => alert(theirs.error_code).is_some(),
        ConnectionError::VersionMismatch => true,
        _ => rejection(error).is_some(),
    }
}

fn describe_local_error(code: TransportErrorCode, reason: &str) -> String {
    match alert(code) {
        Some(UNKNOWN_CA | DECRYPT_ERROR | BAD_CERTIFICATE | CERTIFICATE_UNKNOWN) => {
            "was refused: its certificate is not signed by this cluster's secret (it probably uses a different secret): copy the same secret file to every node, and the current one if the secret was rotated".to_owned()
        }
        Some(CERTIFICATE_EXPIRED) => {
            "was refused: its certificate is expired or not yet valid (compare the clocks of both hosts)"
                .to_owned()
        }
        Some(CERTIFICATE_REQUIRED) => "was refused: it presented no certificate".to_owned(),
        Some(NO_APPLICATION_PROTOCOL) => {
            "was refused: it uses an incompatible protocol version".to_owned()
        }
        _ if code == TransportErrorCode::CONNECTION_REFUSED => {
            "is stopping, or too busy to accept a connection".to_owned()
        }
        _ => format!("was refused: {code} {reason}"),
    }
}

fn describe_peer_error(code: TransportErrorCode, reason: &str) -> String {
    match alert(code) {
        Some(UNKNOWN_CA | DECRYPT_ERROR | BAD_CERTIFICATE | CERTIFICATE_UNKNOWN) => {
            "refused this node's certificate: it uses a different secret, or one side missed a rotation".to_owned()
        }
        Some(CERTIFICATE_EXPIRED) => {
            "refused this node's certificate as expired or not yet valid: compare the clocks of both hosts"
                .to_owned()
        }
        Some(CERTIFICATE_REQUIRED) => "refused this node: it received no certificate".to_owned(),
        Some(NO_APPLICATION_PROTOCOL) => {
            "refused this node: it uses an incompatible protocol version".to_owned()
        }
        _ if code == TransportErrorCode::CONNECTION_REFUSED => {
            "is stopping, or too busy to accept a connection".to_owned()
        }
        _ => format!("refused this node: {code} {reason}"),
    }
}

fn alert(code: TransportErrorCode) -> Option<u64> {
    let code = u64::from(code);
    TLS_ALERTS.contains(&code).then(|| code - TLS_ALERTS.start)
}

/// When each address was last logged.
#[derive(Debug, Default)]
pub(crate) struct LogLimit(DashMap<SocketAddr, Instant>);

impl LogLimit {
    /// Whether to log about this address now. If so, records the time.
    pub(crate) fn allows(&self, now: Instant, address: SocketAddr) -> bool {
        if self
            .0
            .get(&address)
            .is_some_and(|last| now - *last < INTERVAL)
        {
            return false;
        }
        if self.0.len() >= ADDRESSES_MAX {
            self.0.retain(|_, last| now - *last < INTERVAL);
        }
        let room = self.0.len() < ADDRESSES_MAX;
        if room {
            self.0.insert(address, now);
        }
        room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_close_reason_is_sanitised_and_truncated() {
        assert_eq!(printable(b"no\x1b[2J\nway\xff"), "no[2Jway\u{fffd}");
        assert_eq!(printable(&[b'x'; 5000]).len(), REASON_CHARS_MAX);
    }

    #[test]
    fn logging_is_rate_limited_per_address() {
        let limit = LogLimit::default();
        let at = |secs| Instant::ORIGIN + Duration::from_secs(secs);
        let address = |port| SocketAddr::from(([10, 0, 0, 1], port));
        assert!(limit.allows(at(0), address(1)));
        assert!(!limit.allows(at(9), address(1)));
        assert!(limit.allows(at(9), address(2)));
        assert!(limit.allows(at(10), address(1)));
        let logged = (100..60_000)
            .filter(|port| limit.allows(at(11), address(*port)))
            .count();
        assert!(logged < ADDRESSES_MAX);
        assert!(limit.allows(at(30), address(9)));
    }
}
