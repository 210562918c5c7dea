//! The metrics of credentials and connection limits.

use std::fmt;

use rustls::pki_types::UnixTime;

use super::writer::Writer;
use crate::security::{Concern, ConcernKind, CredentialStatus};
use crate::view::stats::NodeStats;

pub(super) fn all(
    status: &CredentialStatus,
    concerns: &[Concern],
    stats: &NodeStats,
    out: &mut Writer<'_>,
) -> fmt::Result {
    let (certificate, now) = (status.certificate.as_ref(), UnixTime::now().as_secs());
    let count = |kind| concerns.iter().filter(|it| it.kind == kind).count() as u64;
    for (name, help, value) in [
        (
            "certificate_expiry_timestamp_seconds",
            "When the first certificate of the node's chain expires; 0 without one from a CA",
            certificate.map_or(0, |it| it.expires),
        ),
        (
            "certificate_expiring",
            "1 if that certificate has expired or is due for renewal",
            certificate.is_some_and(|it| now >= it.renew_after).into(),
        ),
        (
            "credentials_reload_failing",
            "1 if changed credential files cannot be loaded",
            status.reload_error.is_some().into(),
        ),
        (
            "crls_ineffective",
            "Revocation lists that cannot take effect",
            count(ConcernKind::IneffectiveCrl),
        ),
        (
            "crls_outdated",
            "Revocation lists that are past their next update",
            count(ConcernKind::OutdatedCrl),
        ),
        (
            "secrets_accepted",
            "Shared secrets that the node accepts",
            status.secrets.len() as u64,
        ),
    ] {
        out.gauge(name, help, value)?;
    }
    out.counter(
        "connections_revoked",
        "Connections closed because the peer's certificate was revoked, expired or retired",
        stats.connections_revoked,
    )?;
    out.counter(
        "removals_unconfirmed",
        "Packets with a force-leave from a node that is not permitted to remove members",
        stats.removals_unconfirmed,
    )?;
    let ports = [("gossip", &stats.gossip_limits), ("rpc", &stats.rpc_limits)];
    let open = ports.map(|(port, limits)| (port, limits.handshakes_open));
    out.gauges(
        "handshakes_open",
        "Inbound handshakes in progress",
        "port",
        &open,
    )?;
    for (port, limits) in ports {
        let values = [
            ("retry", limits.retries),
            ("handshakes", limits.handshakes_delayed),
            ("handshakes_per_source", limits.handshakes_ignored),
            ("connections_per_source", limits.connections_refused),
            ("messages_per_peer", limits.messages_limited),
        ];
        let help = format!("Times that a limit of the {port} port applied");
        out.counters(&format!("{port}_limited"), &help, "limit", &values)?;
    }
    Ok(())
}
