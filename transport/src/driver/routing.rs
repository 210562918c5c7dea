//! Chooses the connection for a packet, and handles the outcome of dials.
//!
//! A member is dialed at its advertised address. Meanwhile, its packets use any working connection
//! with it at another address. If the dial fails, they keep using that connection.

use std::net::SocketAddr;
use std::sync::Arc;

use convoke_core::{
    Class, Contact, Instant, Member, NodeName, Packet, SeedFault, Target, Uncertainty, codec,
};

use super::Driver;
use crate::links::quic::address_of;
use crate::links::quic::link::Link;
use crate::net::failure::{Cause, Failure};
use crate::setting_names::Setting;

impl Driver {
    pub(super) fn transmit(&mut self, now: Instant, to: Target, class: Class, bytes: Vec<u8>) {
        // Send no reset probes while the node waits for its seeds. A seed with another name or
        // secret ignores them, and would count as silent.
        self.dials.allow_reset_probes(!self.engine.awaits_seeds());
        let Target::Node(contact) = &to else {
            return self.dials.send(to, class, bytes);
        };
        let Some(link) = self.shared.pool.best(contact.id(), contact.address, now) else {
            if let Some(link) = self.substitute(now, contact) {
                link.send(&self.shared, class, bytes.clone());
            }
            if self.dials.is_open(&to) || self.engine.admit_dial(now, &to, class) {
                self.dials.send(to, class, bytes);
            }
            return;
        };
        // Redial a silent connection, except under overload, when it is more likely to be slow than
        // dead.
        if class == Class::Reliable
            && self.engine.slowdown() == 1
            && link.liveness().is_stale(now)
            && self.dials.may_redial(contact.id(), now)
        {
            self.dials.send(to.clone(), class, bytes.clone());
        }
        self.route_join(&to, &link);
        link.send(&self.shared, class, bytes);
    }

    /// Sends a join request of discovery. Only a node that has yet to reach its cluster paces them.
    pub(super) fn ask_seed(&mut self, now: Instant, to: Target, packet: Packet) {
        let is_connected = matches!(&to, Target::Node(seed) if self.shared.pool.knows(seed.id()));
        let is_joining = self.engine.uncertainty() == Some(Uncertainty::NotReached);
        let request = if is_joining && !is_connected && !self.dials.is_open(&to) {
            self.seed_dials.admit(now, to, packet)
        } else {
            Some((to, packet))
        };
        if let Some((to, packet)) = request {
            self.transmit(now, to, Class::Reliable, codec::encode(&packet));
        }
    }

    pub(super) fn dial_waiting_seeds(&mut self, now: Instant) {
        let engine = &self.engine;
        let is_member = |seed: &Target| match seed {
            Target::Node(contact) => engine.member(contact.id()).is_some_and(Member::is_present),
            Target::Address(address) => engine
                .members()
                .any(|(_, member)| member.is_present() && member.profile.address == *address),
        };
        // A node without quorum may still need the grant of a member that has it.
        let is_needless = |seed: &Target| engine.has_quorum() && is_member(seed);
        for (to, packet) in self.seed_dials.take_due(now, is_needless) {
            self.transmit(now, to, Class::Reliable, codec::encode(&packet));
        }
    }

    pub(super) fn protect_neighbors(&mut self, now: Instant) {
        self.shared
            .pool
            .protect(self.engine.size(), || self.engine.neighbors(now));
    }

    pub(super) fn on_dialed(
        &mut self,
        now: Instant,
        target: &Target,
        result: Result<Arc<Link>, Failure>,
    ) {
        let result = result.or_else(|error| self.replace_dial(now, target).ok_or(error));
        if !self.dials.end(target, result.as_ref().map_err(drop)) {
            return;
        }
        match result {
            // Another process with this node's name ignores this node's packets.
            Ok(link) if link.contact().name == *self.shared.name() => {
                self.engine
                    .handle_seed_fault(now, target, SeedFault::SameName);
                let failure = Failure::new(address_of(target), Cause::SameName, "");
                self.on_unreachable(now, target, failure);
            }
            Ok(link) => {
                self.route_join(target, &link);
                self.seed_dials.on_connected(now);
                self.report_detour(target, link.contact());
                self.on_seed_answered(now, target, &link.contact().name);
            }
            Err(failure) => self.on_dial_failed(now, target, failure),
        }
    }

    fn on_dial_failed(&mut self, now: Instant, target: &Target, failure: Failure) {
        if failure.cause == Cause::Myself {
            // The node is one of its seeds, under another address.
            self.on_seed_answered(now, target, &self.shared.name().clone());
            let own = Target::Address(self.engine.profile().address);
            self.engine.propose(now, own);
        } else if self.seeds.dialed(address_of(target), None) {
            if failure.cause.is_mismatch() {
                // This shares the rate limit of the handshake, which has usually just logged it.
                self.shared
                    .log_limited(failure.address, || failure.words.clone());
            } else {
                tracing::warn!(node = %self.shared.name(), "cannot reach seed: {failure}");
            }
        }
        if let Some(fault) = failure.cause.fault() {
            self.engine.handle_seed_fault(now, target, fault);
        }
        self.on_unreachable(now, target, failure);
    }

    pub(super) fn on_unreachable(&mut self, now: Instant, target: &Target, failure: Failure) {
        self.forget_join_route(target);
        if failure.is_severed {
            self.engine.handle_severed(now, target);
        } else {
            (self.engine).handle_unreachable(now, target, &failure.to_string());
        }
        self.on_seed_failed(address_of(target), failure);
    }

    pub(super) fn on_seed_failed(&mut self, seed: SocketAddr, failure: Failure) {
        let is_present = |id| self.engine.member(id).is_some_and(Member::is_present);
        self.seeds.failed(seed, failure, is_present);
    }

    fn on_seed_answered(&mut self, now: Instant, target: &Target, name: &NodeName) {
        let address = address_of(target);
        if self.seeds.dialed(address, Some(name.id())) {
            tracing::info!(node = %self.shared.name(), seed = %address, "seed is now reachable");
        }
        if self.bootstrap.seeds().contains(&address.into()) && self.seeds.identify(address, name) {
            self.update_bootstrap(now);
        }
    }

    pub(super) fn update_bootstrap(&mut self, now: Instant) {
        if self.engine.quorum_status().epoch().is_none() {
            let bootstrap = self.seeds.name_seeds(self.bootstrap.clone(), |address| {
                let mut members = self.engine.members().map(|(_, member)| member);
                let found = members.find(|of| of.is_present() && of.profile.address == address);
                Some(found?.profile.name.clone())
            });
            self.engine.set_bootstrap(now, bootstrap);
        }
    }

    /// Whether this is a live member at its advertised address.
    fn is_advertised(&self, contact: &Contact) -> bool {
        let member = self.engine.member(contact.id());
        member
            .is_some_and(|member| member.is_present() && member.profile.address == contact.address)
    }

    /// A working connection to a live member, to use in place of a connection to its advertised
    /// address.
    fn substitute(&self, now: Instant, to: &Contact) -> Option<Arc<Link>> {
        let cluster = self.engine.membership().cluster.tag();
        let link = self.shared.pool.working(to.id(), cluster, now);
        link.filter(|_| self.is_advertised(to))
    }

    fn replace_dial(&self, now: Instant, target: &Target) -> Option<Arc<Link>> {
        let Target::Node(contact) = target else {
            return None;
        };
        let link = self.substitute(now, contact)?;
        link.replace(contact.address);
        Some(link)
    }

    fn report_detour(&self, target: &Target, actual: &Contact) {
        if let Target::Node(contact) = target
            && contact.address != actual.address
            && self.is_advertised(contact)
        {
            self.shared.log_limited(contact.address, || {
                format!(
                    "does not reach {}, so a connection to {} is used: correct that node's {}",
                    actual.name,
                    actual.address,
                    Setting("node.advertise")
                )
            });
        }
    }
}
