//! One attempt to open a gossip connection.
//!
//! The target's own address is tried first. If it fails or is slow, the other addresses of the
//! target's host name are tried concurrently, and the first handshake with the right node wins.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::time::Duration;

use convoke_core::dial_policy::{DIAL_TIMEOUT, LAST_TRY_DIVISOR, RETRANSMIT_AFTER};
use convoke_core::{Contact, Target};
use futures_util::stream::{FuturesUnordered, StreamExt};
use quinn::{ClientConfig, Connecting, Connection, ConnectionError, VarInt};

use crate::host::runtime::timeout::within;
use crate::identity::server_name;
use crate::links::quic::checker::PeerChecker;
use crate::links::quic::link::{Close, Link};
use crate::links::quic::peers::{Admitted, Port};
use crate::links::quic::{accept, address_of, as_family_of, canonical, errors};
use crate::links::shared::Shared;
use crate::net::address::Candidates;
use crate::net::failure::{Cause, Failure};
use crate::net::reachability::reset_probe::ProbePolicy;
use crate::net::reachability::route::RouteProblem;

/// Time limit of a handshake with a bare address. Such an address is a seed, which may have hundreds of
/// joiners waiting. The limit is long because a new attempt would go to the end of the seed's queue.
const UNNAMED_TIMEOUT: Duration = Duration::from_secs(4);

/// Which kind of packet is waiting for an attempt. With a reliable packet, the attempt may take longer.
#[derive(Default)]
pub(super) struct Waiting(AtomicU8);

impl Waiting {
    const DATAGRAMS: u8 = 0;
    const STREAMS: u8 = 1;
    const NOBODY: u8 = 2;

    fn change(&self, from: u8, to: u8) -> bool {
        self.0.compare_exchange(from, to, Relaxed, Relaxed).is_ok()
    }

    /// Notes that a reliable packet is waiting. Returns false, and changes nothing, if one is already
    /// waiting or the attempt was given up.
    pub(super) fn for_stream(&self) -> bool {
        self.change(Self::DATAGRAMS, Self::STREAMS)
    }

    /// Called when the datagram timeout expires. Gives up the attempt, and returns true, if only
    /// datagrams are waiting.
    fn gives_up(&self) -> bool {
        self.change(Self::DATAGRAMS, Self::NOBODY)
    }

    pub(super) fn was_given_up(&self) -> bool {
        self.0.load(Relaxed) == Self::NOBODY
    }
}

pub(super) struct Attempt {
    pub(super) shared: Arc<Shared>,
    pub(super) target: Target,
    pub(super) config: ClientConfig,
    pub(super) datagram_timeout: Duration,
    /// The overload factor. `datagram_timeout` already includes it; the other limits are multiplied
    /// by it.
    pub(super) slowdown: u32,
    pub(super) waiting: Arc<Waiting>,
    pub(super) checker: Arc<PeerChecker>,
    pub(super) probe_policy: Arc<ProbePolicy>,
    pub(super) may_probe: bool,
    pub(super) candidates: Arc<Candidates>,
}

impl Attempt {
    pub(super) async fn dial(&self) -> Result<Arc<Link>, Failure> {
        let mut first = pin!(self.at_target());
        let early = within(RETRANSMIT_AFTER, &mut first).await;
        // Boxed, because most attempts never need it.
        let mut others = Box::pin(self.at_other_addresses());
        let outcome = match early {
            Some(outcome) => outcome,
            None => tokio::select! {
                outcome = &mut first => outcome,
                found = &mut others => return match found {
                    Some(found) => Ok(self.establish(found)),
                    None => Ok(self.establish(first.await?)),
                },
            },
        };
        let found = match outcome {
            Ok(found) => found,
            Err(error) => others.await.ok_or(error)?,
        };
        Ok(self.establish(found))
    }

    fn establish(&self, (connection, contact): (Admitted, Contact)) -> Arc<Link> {
        accept::establish(&self.shared, connection, contact, Some(self.target.clone()))
    }

    async fn at_target(&self) -> Result<(Admitted, Contact), Failure> {
        let (shared, address) = (&self.shared, address_of(&self.target));
        let begin = || {
            connect(shared, self.config.clone(), &self.target, address)
                .map_err(|cause| self.unreachable(address, &cause))
        };
        let answer = if self.is_there().await {
            self.handshake(begin()?).await
        } else if self.probe_policy.on_silence(shared.now()) {
            let answer = within(self.datagram_timeout / LAST_TRY_DIVISOR, begin()?).await;
            self.probe_policy.on_try(answer.is_some());
            answer
        } else {
            None
        };
        match answer {
            Some(Ok(connection)) => self.identify(connection),
            Some(Err(error)) => {
                let failure = errors::failure(address, &error);
                if errors::is_refusal(&error) {
                    shared.log_limited(address, || failure.words.clone());
                    // A peer with other credentials answers no reset probe. So keep dialing after
                    // unanswered probes, because only a handshake reveals why the peer refuses.
                    self.probe_policy.on_try(true);
                }
                Err(failure)
            }
            None => Err(self.unreachable(
                address,
                "did not respond: check that the node is running and its UDP port is open",
            )),
        }
    }

    async fn at_other_addresses(&self) -> Option<(Admitted, Contact)> {
        let Target::Node(peer) = &self.target else {
            return None;
        };
        let attempt = |address| async move {
            let connecting = connect(&self.shared, self.config.clone(), &self.target, address);
            let connection = within(self.datagram_timeout, connecting.ok()?).await?;
            self.identify(connection.ok()?).ok()
        };
        let addresses = self.candidates.besides(peer).await;
        let mut attempts: FuturesUnordered<_> = addresses.into_iter().map(attempt).collect();
        while let Some(outcome) = attempts.next().await {
            if outcome.is_some() {
                return outcome;
            }
        }
        None
    }

    /// An error that reports a problem with the local route if there is one, and `symptom` otherwise.
    fn unreachable(&self, address: SocketAddr, symptom: &str) -> Failure {
        let listen = self.shared.bound().gossip.ip();
        let words = match RouteProblem::find(listen, address) {
            Some(problem) => format!("is unreachable: {problem}: {}", problem.fix()),
            None => symptom.to_owned(),
        };
        Failure::new(address, Cause::Unreachable, words)
    }

    /// Whether the target answers a reset probe. Returns true without probing if reset probes are not
    /// in use at present, or the target is a bare address.
    async fn is_there(&self) -> bool {
        let probes = self.may_probe && self.probe_policy.is_active(self.shared.now());
        match &self.target {
            Target::Node(contact) if probes => {
                self.checker
                    .answers_reset_probe(contact, self.datagram_timeout)
                    .await
                    || (!self.waiting.gives_up()
                        && self.checker.answers_reset_probe(contact, self.rest()).await)
            }
            _ => true,
        }
    }

    /// The time that reliable packets wait beyond the datagram timeout.
    fn rest(&self) -> Duration {
        let whole = match self.target {
            Target::Node(_) => DIAL_TIMEOUT,
            Target::Address(_) => UNNAMED_TIMEOUT,
        };
        (whole * self.slowdown).saturating_sub(self.datagram_timeout)
    }

    /// `None` after a timeout.
    async fn handshake(
        &self,
        mut connecting: Connecting,
    ) -> Option<Result<Connection, ConnectionError>> {
        let soon = RETRANSMIT_AFTER.min(self.datagram_timeout);
        if let Some(answer) = within(soon, &mut connecting).await {
            return Some(answer);
        }
        self.probe_policy.note(self.shared.now());
        let mut answer = within(self.datagram_timeout - soon, &mut connecting).await;
        if answer.is_none() && !self.waiting.gives_up() {
            answer = within(self.rest(), connecting).await;
        }
        answer
    }

    /// Checks that the node that answered is the target, and closes the connection otherwise.
    fn identify(&self, connection: Connection) -> Result<(Admitted, Contact), Failure> {
        let address = canonical(connection.remote_address());
        let connection = self
            .shared
            .peers
            .admit(connection, Port::Gossip)
            .map_err(|refusal| {
                self.shared.log_limited(address, || refusal.clone());
                Failure::new(address, Cause::Credentials, refusal)
            })?;
        let name = connection.peer().clone();
        let close = |why: Close, reason: &str| {
            connection.close(VarInt::from_u32(why as u32), reason.as_bytes());
        };
        if let Target::Node(Contact { name: meant, .. }) = &self.target
            && *meant != name
        {
            close(
                Close::OtherNode,
                &format!("{meant} was dialed, and {name} answered"),
            );
            let words = format!("is another node ({name}), not {meant}");
            let cause = Cause::OtherNode {
                found: name,
                meant: meant.clone(),
            };
            return Err(Failure::new(address, cause, words));
        }
        if self.shared.identity.is_own(&connection) {
            close(Close::OtherNode, "this is the node itself");
            return Err(Failure::new(address, Cause::Myself, "is this node itself"));
        }
        Ok((connection, Contact { name, address }))
    }
}

/// Starts a handshake with `target` at `address`. An error is a phrase, such as "cannot be dialed: ...",
/// that the caller prefixes with the address.
pub(crate) fn connect(
    shared: &Shared,
    config: ClientConfig,
    target: &Target,
    address: SocketAddr,
) -> Result<Connecting, String> {
    let endpoints = shared.endpoints();
    let endpoints = endpoints.ok_or("cannot be dialed: this node has stopped")?;
    let server = match target {
        Target::Node(contact) => server_name(contact.id()),
        Target::Address(_) => "any.convoke.internal".to_owned(),
    };
    let to = as_family_of(shared.bound().gossip, address);
    let connecting = endpoints.gossip.connect_with(config, to, &server);
    connecting.map_err(|error| format!("cannot be dialed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dial_is_given_up_only_while_datagrams_alone_wait_for_it() {
        let (patient, urgent, late) = (Waiting::default(), Waiting::default(), Waiting::default());
        assert!(patient.gives_up() && patient.was_given_up() && !patient.gives_up());
        assert!(urgent.for_stream() && !urgent.for_stream());
        assert!(!urgent.gives_up() && !urgent.was_given_up());
        late.gives_up();
        assert!(
            !late.for_stream() && late.was_given_up(),
            "a new dial is needed"
        );
    }
}
