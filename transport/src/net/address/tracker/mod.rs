//! Decides when a running node moves to another address.
//!
//! A running node should end up where a restart would put it, without following every passing state
//! of the network. These invariants hold for an address that is not configured:
//!
//! 1. Once the machine has stopped changing, the node's address ranks as high as that of a new start.
//! 2. The node leaves a usable address only for one that ranks higher, or to return to one that the
//!    machine had lost. Two checks in a row must agree on that, and more if the node moves often.
//! 3. The node never moves to loopback, or from an external address to a container bridge, or from a
//!    working link to one that is down. It keeps a usable address in the family that all other members
//!    use. These rules override the first.
//!
//! Checks run about every two seconds, which gives these times:
//!
//! - When a lost address returns, the node moves back. Flapping extends the time between moves to a
//!   minute.
//! - When its link is down or has no carrier, the node warns. A replugged cable is soon back, so it
//!   waits 16 s before it moves to a link that is up. It stays if only its own link has a default
//!   route.
//! - When only loopback or container bridges remain, the node keeps its address and warns.
//! - Falling back to another interface without a default route takes 30 s, because most restarts of a
//!   network are shorter.

use std::net::IpAddr;

use super::interfaces::Assigned;
use super::rank::Rank;
use super::{AddressError, Choice, Interfaces, Policy, Source};

/// While a condition lasts, such as being behind NAT, its lookups and handshakes are repeated only
/// once every `SLOW_EVERY` checks.
pub(crate) const SLOW_EVERY: u64 = 15;
/// Checks to wait before moving to another interface that has no default route, where the route
/// should decide. Most restarts of a network are shorter.
const GUESS_DELAY: u64 = 15;
/// Checks to wait before leaving a link that is down. A replugged cable is back sooner.
const LINK_DELAY: u64 = 8;
/// Limit on the checks to wait before leaving a usable address. The wait doubles with each such move.
const DELAY_MAX: u64 = 32;
/// Checks without a move, after which that wait is one check again.
const CALM_AFTER: u64 = 150;
/// Maximum number of lost addresses to remember. A further one replaces the oldest.
const FORMER_MAX: usize = 8;

/// A node's address and its recent history. Time is counted in the node's periodic checks.
#[derive(Debug)]
pub(crate) struct Tracker {
    policy: Policy,
    choice: Choice,
    interfaces: Interfaces,
    /// Where the machine last had the node's address.
    place: Option<Assigned>,
    /// Addresses that the node left because the machine lost them or their link, oldest first.
    former: Vec<IpAddr>,
    is_lost: bool,
    pending: Option<Pending>,
    /// Checks to wait before leaving a usable address.
    delay: u64,
    check: u64,
    changed_at: Option<u64>,
    moved_at: u64,
}

/// A move that waits for further checks to agree.
#[derive(Clone, Copy, Debug)]
struct Pending {
    to: IpAddr,
    since: u64,
    due: u64,
}

impl Tracker {
    /// `choice` was made from `interfaces`.
    pub(crate) fn new(policy: Policy, choice: Choice, interfaces: Interfaces) -> Self {
        Self {
            place: interfaces.find(policy.derived(choice)).cloned(),
            policy,
            choice,
            interfaces,
            former: Vec::new(),
            is_lost: false,
            pending: None,
            delay: 1,
            check: 0,
            changed_at: None,
            moved_at: 0,
        }
    }

    pub(crate) fn choice(&self) -> Choice {
        self.choice
    }

    /// The address that follows the machine.
    pub(crate) fn address(&self) -> IpAddr {
        self.policy.derived(self.choice)
    }

    /// Whether the node needs another address, or is about to move.
    pub(crate) fn is_unsettled(&self) -> bool {
        self.is_lost || self.pending.is_some()
    }

    /// Whether the last listing of the machine's addresses failed.
    pub(crate) fn is_blind(&self) -> bool {
        self.interfaces.all.is_empty()
    }

    /// Begins a check, with a new snapshot if the machine may have changed. Returns whether to choose
    /// again, which may take a name lookup.
    pub(crate) fn observe(&mut self, interfaces: Option<Interfaces>) -> bool {
        self.check += 1;
        if self.check - self.moved_at >= CALM_AFTER {
            self.delay = 1;
        }
        if let Some(interfaces) = interfaces.filter(|new| *new != self.interfaces) {
            (self.interfaces, self.changed_at) = (interfaces, Some(self.check));
        }
        let was_lost = self.is_lost;
        self.locate();
        if self.is_lost != was_lost {
            self.changed_at = Some(self.check);
        }
        // DNS may be updated later than the machine, so lookups go on for a while after a change.
        let age = self.changed_at.map(|at| self.check - at);
        let follows_change = age.is_some_and(|age| match self.is_lost {
            _ if age > SLOW_EVERY => false,
            true => true,
            false => (age + 1).is_power_of_two() && self.has_alternative(),
        });
        let is_waiting = self.pending.is_some_and(|it| self.check <= it.due);
        let is_provisional = self.is_unsettled() || self.choice.source == Source::Primary;
        follows_change || is_waiting || (is_provisional && self.check.is_multiple_of(SLOW_EVERY))
    }

    /// What a start would choose now, except that the node's former addresses win ties.
    pub(crate) async fn choose(&self) -> Result<Choice, AddressError> {
        self.policy
            .choose_from(&self.interfaces, &self.former)
            .await
    }

    /// Returns `fresh` if the node should move there now. `members` are the other members' addresses.
    pub(crate) fn decide(
        &mut self,
        fresh: Option<Choice>,
        members: impl Iterator<Item = IpAddr>,
    ) -> Option<Choice> {
        let previous = self.pending.take();
        let fresh = fresh?;
        let to = self.policy.derived(fresh);
        if to == self.address() {
            self.choice.source = fresh.source;
        }
        if to == self.address() || !self.should_move(fresh, members) {
            let interfaces = &self.interfaces;
            self.former.retain(|ip| {
                let rank = Rank::of(*ip, interfaces, false);
                !rank.is_usable() || rank.is_down
            });
            return None;
        }
        let since = previous
            .filter(|it| it.to == to)
            .map_or(self.check, |it| it.since);
        let due = since + self.delay_before(fresh);
        self.pending = Some(Pending { to, since, due });
        (self.check >= due).then_some(fresh)
    }

    /// Records that the node has moved.
    pub(crate) fn moved(&mut self, choice: Choice) {
        let (from, to) = (self.address(), self.policy.derived(choice));
        if self.is_reachable() {
            self.delay = (self.delay * 2).min(DELAY_MAX);
        }
        if let Some(at) = self.former.iter().position(|ip| *ip == to) {
            self.former.truncate(at);
        } else if self.is_lost || self.is_down() {
            if self.former.len() == FORMER_MAX {
                self.former.remove(0);
            }
            self.former.push(from);
        }
        (self.choice, self.place, self.pending) = (choice, None, None);
        self.moved_at = self.check;
        self.locate();
    }

    /// What the operator should know about the current address.
    pub(crate) fn problem(&self) -> Option<String> {
        let place @ Assigned { interface, ip, .. } = self.place.as_ref()?;
        if self.is_lost {
            Some(format!(
                "{interface} no longer has {ip}, and no other address is suitable yet"
            ))
        } else if self.is_internal() && self.policy.follows_route(self.choice) {
            Some(format!(
                "there is no default route, and other hosts probably cannot reach {interface}. The node moves when the machine gets another address. To stay, set node.interface to {interface}"
            ))
        } else {
            place.outage()
        }
    }

    fn locate(&mut self) {
        self.is_lost = !self.rank(self.address()).is_usable();
        if let Some(place) = self.interfaces.find(self.address()) {
            self.place = Some(place.clone());
        }
    }

    fn rank(&self, ip: IpAddr) -> Rank {
        Rank::of(ip, &self.interfaces, self.policy.follows_route(self.choice))
    }

    fn is_internal(&self) -> bool {
        self.place.as_ref().is_some_and(Assigned::is_internal)
    }

    fn is_down(&self) -> bool {
        self.rank(self.address()).is_down
    }

    /// Whether other hosts can probably use the current address while its link is up.
    fn is_reachable(&self) -> bool {
        !self.is_lost && !self.address().is_loopback() && !self.is_internal()
    }

    fn has_alternative(&self) -> bool {
        self.interfaces.all.iter().any(|at| self.is_better(at.ip))
    }

    fn is_better(&self, ip: IpAddr) -> bool {
        let (new, old) = (self.rank(ip), self.rank(self.address()));
        match self.policy.advertise {
            // Members send to the advertised address, so the node binds it whenever it can.
            Some(advertise) if advertise == self.address() => false,
            Some(advertise) if advertise == ip => new.is_usable(),
            _ => new < old || (new == old && self.former.contains(&ip)),
        }
    }

    fn should_move(&self, fresh: Choice, members: impl Iterator<Item = IpAddr>) -> bool {
        let (from, to) = (self.address(), self.policy.derived(fresh));
        let rank = self.rank(to);
        let is_external = self.place.is_some() && !from.is_loopback() && !self.is_internal();
        if to.is_loopback() || fresh.advertise.is_unspecified() || (rank.is_internal && is_external)
        {
            return false;
        }
        if self.is_lost || from.is_loopback() {
            return true;
        }
        if rank.is_down && self.is_reachable() && !self.is_down() {
            return false;
        }
        let mut members = members.peekable();
        let is_needed_family = to.is_ipv4() != from.is_ipv4()
            && self.is_reachable()
            && members.peek().is_some()
            && members.all(|ip| ip.is_ipv4() == from.is_ipv4());
        // The primary address only stands in for that of the host name.
        let is_named = self.choice.source == Source::Primary && fresh.source != Source::Primary;
        !is_needed_family && rank.is_usable() && (is_named || self.is_better(to))
    }

    fn delay_before(&self, fresh: Choice) -> u64 {
        let to = self.policy.derived(fresh);
        let interface = |at: Option<&Assigned>| at.map(|at| at.interface.clone());
        let is_guess = self.policy.follows_route(fresh)
            && Rank::of(to, &self.interfaces, true).lacks_route
            && interface(self.interfaces.find(to)) != interface(self.place.as_ref())
            && !self.former.contains(&to);
        if self.address().is_loopback() || self.is_internal() {
            return 0;
        }
        let delay = match (self.is_lost, self.is_down()) {
            (true, _) => 0,
            (false, true) => self.delay.max(LINK_DELAY),
            (false, false) => self.delay,
        };
        delay.max(if is_guess { GUESS_DELAY } else { 0 })
    }
}

#[cfg(test)]
mod tests;
