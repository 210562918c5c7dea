//! The constants of the dial policy, which the transport implements and the simulator models.
//!
//! The engine does not use them. They are exported only for the transport, and are not a stable API.

use std::time::Duration;

/// Time limit of a handshake with a named node.
pub const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Approximate time until a handshake retransmits its first packet.
pub const RETRANSMIT_AFTER: Duration = Duration::from_millis(300);
/// After an unanswered reset probe, a handshake gets the datagram timeout divided by this. On a LAN
/// that is enough time to send one packet.
pub const LAST_TRY_DIVISOR: u32 = 3;
/// Maximum number of packets queued for one dial.
pub const PACKETS_MAX: usize = 16;
/// Maximum number of dials that are younger than [`STARTING_TIME`]. On a process that gets little
/// CPU time, a burst of handshakes would delay the answers to probes for seconds.
pub const STARTING_MAX: usize = 4;
/// See [`STARTING_MAX`].
pub const STARTING_TIME: Duration = Duration::from_millis(10);
/// Idle timeout. The protocol uses every connection that it needs more often than this.
pub const IDLE_MAX: Duration = Duration::from_secs(30);

/// Reset probes, which test whether a peer is running before a handshake is spent on it.
pub mod reset_probe {
    use std::time::Duration;

    /// The payload size: large enough to elicit a stateless reset, which takes more than 21 bytes,
    /// and small enough for any network. A reset is always smaller than its probe.
    pub const PROBE_BYTES: usize = 45;
    /// Number of transmissions of one probe. The wait doubles after each, and the waits add up to
    /// the timeout.
    pub const TIMES: u32 = 3;
    /// How long dials start with a reset probe after a peer was found unresponsive.
    pub const ACTIVE_FOR: Duration = Duration::from_secs(30);
    /// Of the peers that ignore a reset probe, one in this many is dialed anyway, because a
    /// firewall may drop everything but handshakes from unknown sources. The number doubles when
    /// such a dial fails, and drops to 1 when one is answered.
    pub const TRIED_EVERY: u32 = 8;
    /// The maximum to which `TRIED_EVERY` doubles.
    pub const TRIED_EVERY_MAX: u32 = 64;
}

/// Port checks, which elicit an ICMP port unreachable from the host of a crashed process.
pub mod port_check {
    /// The payload size. QUIC takes the payload for a packet of an unknown connection, but sends no
    /// stateless reset, because it answers only packets of more than 21 bytes.
    pub const PACKET_BYTES: usize = 17;
}
