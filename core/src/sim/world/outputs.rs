//! Executes the outputs of a process, as the real driver does.
//!
//! After every input, the process is polled until it asks for its next timeout. Packets go to the
//! transport, the timeout to the scheduler, and events and signals into the records. The order in which
//! that happens determines the random choices, and so is part of a run's trace.

use super::World;
use crate::context::output::{Class, Event, Output, Signal, Target};
use crate::model::name::NodeId;
use crate::sim::elections;
use crate::sim::ledger::Truth;
use crate::sim::node::{Stopped, hold};
use crate::sim::protocol::{Action, Protocol};
use crate::sim::transport::Flight;
use crate::sim::voting::{Payload, Write};

impl<P: Protocol> World<P> {
    /// Polls a process and executes its actions until none is left.
    pub(super) fn settle(&mut self, number: usize) {
        let now = self.now;
        let traces_contents = self.traces_contents();
        let mut of_engine = Vec::new();
        let timeout = loop {
            let process = self.nodes[number].process_mut();
            let time = process.clock(now);
            let action = process.engine.poll(time);
            if traces_contents {
                self.trace.add_action(now, number, &action);
            }
            match action {
                Action::Transmit { to, class, packet } => {
                    self.send(number, to, class, Payload::Gossip(packet));
                }
                Action::PortCheck(at) if process.reads() => {
                    let (transport, mut cx) = self.split();
                    transport.port_checks.send(&mut cx, number, at);
                }
                // A blocked process sends nothing, and a late port check would be of no use.
                Action::PortCheck(_) => {}
                Action::Engine(output) => of_engine.push(output),
                Action::Event(event) => self.on_event(number, event),
                Action::Signal(signal) => self.on_signal(number, signal),
                Action::Changed(id) => self.on_changed(number, id),
                // The simulated application is ready at once, which may cause further actions.
                Action::Wake(_) if process.preparing => {
                    process.preparing = false;
                    process.engine.prepared(time);
                }
                Action::Wake(shown) => break shown.map(|shown| process.when(shown).max(now)),
            }
        };
        self.cx().task(number).set_timeout(timeout);
        for output in of_engine {
            self.on_engine_output(number, output);
        }
        Write::begin(&mut self.cx(), number);
        if self.checks {
            self.checked.check(now, number, &mut self.nodes[number]);
        }
    }

    /// Executes an output that only Convoke's engine has.
    fn on_engine_output(&mut self, number: usize, output: Output) {
        match output {
            Output::Vote(to, packet) => {
                let class = packet.class();
                self.send(number, Target::Node(to), class, Payload::Vote(packet));
            }
            Output::HostCheck(at) => {
                let (transport, mut cx) = self.split();
                transport.host_checks.run(&mut cx, number, at);
            }
            Output::Marker(to, packet) => self.nodes[number].markers.push((to, packet)),
            Output::Elections(known) => {
                let process = self.nodes[number].process_mut();
                elections::record(&mut self.terms, self.now, number, process, known);
            }
            Output::Signal(signal) if self.keeps_events => {
                self.nodes[number].signals.push((self.now, signal));
            }
            // The simulator reads the state to store from the engine, and keeps no log.
            Output::StoreVotes(_) | Output::StoreReaped { .. } | Output::Elsewhere(_) => {}
            // These serve views and services, which a simulated process does not have.
            Output::Updated(_)
            | Output::MembersReset
            | Output::Moved(_)
            | Output::DeclaredFailed => {}
            // Each of these has an `Action` of its own, or is not recorded.
            Output::Transmit(_)
            | Output::PortCheck(_)
            | Output::Event(_)
            | Output::Signal(_)
            | Output::Changed(_)
            | Output::Timeout(_) => {}
        }
    }

    // ---- packets ----

    /// Sends a packet, or holds it while the process is blocked.
    fn send(&mut self, from: usize, to: Target, class: Class, packet: Payload<P::Packet>) {
        if self.traces_contents() {
            self.trace.add_packet::<P>(self.now, &to, class, &packet);
        }
        if let Stopped::Blocked(held) = &mut self.nodes[from].process_mut().stopped {
            hold(held, (to, class, packet));
        } else {
            self.transmit(from, to, class, packet);
        }
    }

    /// Hands a packet to the transport.
    pub(in crate::sim) fn transmit(
        &mut self,
        from: usize,
        to: Target,
        class: Class,
        mut packet: Payload<P::Packet>,
    ) {
        let bytes = packet.bytes::<P>() as u64;
        if self.through_codec {
            packet = packet.through_codec::<P>(&self.config, class);
        }
        let (transport, mut cx) = self.split();
        let flight = Flight::new(&mut cx, from, to, class, packet, bytes);
        transport.transmit(&mut cx, flight);
    }

    // ---- records ----

    fn on_event(&mut self, number: usize, event: Event) {
        let now = self.now;
        // The real transport follows these events too.
        if matches!(
            event,
            Event::MemberSuspected(_) | Event::MemberFailed { .. }
        ) {
            self.nodes[number].process_mut().timeouts.on_timeout(now);
        }
        if let Event::MemberFailed { member, .. } = &event {
            let (transport, mut cx) = self.split();
            transport.close(&mut cx, number, member.name.id());
        }
        self.cx().task(number).spend_on_host(|host| host.event);

        self.trace.add_event(now, number, &event);
        let truth = Truth {
            now,
            nodes: &self.nodes,
            directory: &self.directory,
            network: &self.network,
            sides: &self.sides,
        };
        self.ledger.record(&truth, number, &event);
        self.sides.on_event(now, number, &event);
        if self.keeps_events {
            self.nodes[number].events.push((now, event));
        }
    }

    fn on_signal(&mut self, number: usize, signal: Signal) {
        self.trace.add_signal(self.now, number);
        self.checked.note_signal(number, &signal);
        let node = &mut self.nodes[number];
        P::remember(&mut node.memory, &signal);
        if let Signal::Prepare(_) = signal {
            node.process_mut().preparing = true;
        }
        if self.keeps_events {
            node.signals.push((self.now, signal));
        }
    }

    fn on_changed(&mut self, number: usize, id: NodeId) {
        let cost = self.machine.update;
        if !cost.is_zero() {
            self.cx().task(number).spend(cost);
        }
        let node = &mut self.nodes[number];
        if self.keeps_events {
            node.changed.insert(id);
        }
        if self.checks {
            self.checked.check_changed(self.now, number, node, id);
        }
    }

    /// The largest worlds skip both the codec and the checks, and also save the time for hashing.
    fn traces_contents(&self) -> bool {
        self.through_codec || self.checks
    }
}
