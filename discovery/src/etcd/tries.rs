//! How often one call tries each server before it fails.

use super::error::ServerFault;
use crate::backoff;

/// Maximum number of extra rounds over all servers.
const ROUNDS_MAX: u32 = 10;
/// A call returns to a stalled server until it has timed out this often, which fits in one
/// discovery pass.
pub(super) const TIMEOUTS_MAX: u32 = 3;

/// How many extra rounds over all servers a call makes because of this fault.
fn extra_rounds(fault: &ServerFault) -> u32 {
    match fault {
        // This usually means a leader election, which takes a second or two.
        ServerFault::Unavailable(_) => ROUNDS_MAX,
        // The server may have restarted since the previous call, and accept a new connection.
        ServerFault::Lost(_) => 1,
        // The pause after a single failed login ends within these rounds.
        ServerFault::LoginPaused { remaining, .. } if *remaining <= backoff::RETRY_MIN => {
            ROUNDS_MAX
        }
        _ => 0,
    }
}

/// The failed attempts of one call.
#[derive(Default)]
pub(super) struct Tries {
    /// The index and the fault of each server that was tried in this round.
    pub(super) faults: Vec<(usize, ServerFault)>,
    /// Attempts that timed out, in all rounds.
    timeouts: u32,
    /// Completed rounds.
    rounds: u32,
    /// Whether the token was renewed.
    pub(super) renewed: bool,
}

impl Tries {
    pub(super) fn record(&mut self, server: usize, fault: ServerFault) {
        let timed_out = matches!(fault, ServerFault::Timeout(_) | ServerFault::Stalled(_));
        self.timeouts += u32::from(timed_out);
        self.faults.push((server, fault));
    }

    /// Begins another round, if a fault of this one calls for it.
    pub(super) fn begin_round(&mut self) -> bool {
        let is_due = (self.faults.iter()).any(|(_, fault)| self.rounds < extra_rounds(fault));
        if is_due {
            self.faults.clear();
            self.rounds += 1;
        }
        is_due
    }

    /// Lets the call try one stalled server again, if time remains. During an election, etcd holds
    /// reads without an answer, and never answers a write that it forwarded to the lost leader.
    pub(super) fn retry_stalled(&mut self) -> bool {
        let is_stalled = |(_, fault): &(_, _)| matches!(fault, ServerFault::Stalled(_));
        match self.faults.iter().position(is_stalled) {
            Some(first) if self.timeouts < TIMEOUTS_MAX => {
                self.faults.remove(first);
                true
            }
            _ => false,
        }
    }

    pub(super) fn has_failed(&self, server: usize) -> bool {
        self.faults.iter().any(|(failed, _)| *failed == server)
    }
}
