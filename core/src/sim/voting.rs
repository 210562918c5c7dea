//! The simulator's driver for [`crate::voting`]: carries votes, and stores records with a delay.

use std::time::Duration;

use super::node::Life;
use super::protocol::Protocol;
use super::world::{Happening, World};
use crate::codec;
use crate::message::Contact;
use crate::output::{Class, Target};
use crate::time::Instant;
use crate::voting::{VotePacket, VoteRecord};

/// How long a write takes. A process that ends sooner loses it.
const WRITE_TIME: Duration = Duration::from_millis(2);

/// What a simulated packet carries.
#[derive(Clone, Debug)]
pub(super) enum Payload<T> {
    Gossip(T),
    Vote(Box<VotePacket>),
}

impl<T> Payload<T> {
    pub(super) fn bytes<P: Protocol<Packet = T>>(&self) -> usize {
        match self {
            Self::Gossip(packet) => P::packet_bytes(packet),
            Self::Vote(packet) => codec::encode_vote(packet).len(),
        }
    }

    pub(super) fn through_codec<P: Protocol<Packet = T>>(
        self,
        config: &P::Config,
        class: Class,
    ) -> Self {
        match self {
            Self::Gossip(packet) => Self::Gossip(P::through_codec(config, class, packet)),
            Self::Vote(packet) => {
                let decoded = codec::decode_vote(&codec::encode_vote(&packet))
                    .ok()
                    .flatten();
                Self::Vote(Box::new(decoded.expect("an encoded vote decodes")))
            }
        }
    }

    pub(super) fn deliver<P: Protocol<Packet = T>>(
        self,
        to: &mut P,
        now: Instant,
        from: &Contact,
        class: Class,
    ) {
        match (self, to.as_engine()) {
            (Self::Gossip(packet), _) => to.handle_packet(now, from, class, packet),
            (Self::Vote(packet), Some(engine)) => engine.handle_vote(now, from, *packet),
            (Self::Vote(_), None) => {}
        }
    }
}

/// A write of the vote record in progress.
#[derive(Debug)]
pub(super) struct Write {
    node: usize,
    life: Life,
    revision: u64,
    cluster: u128,
    record: VoteRecord,
}

impl<P: Protocol> World<P> {
    /// Sends a process's votes, and starts writing its record if that changed.
    pub(super) fn drain_votes(&mut self, node: usize) {
        while let Some((to, packet)) = self.nodes[node]
            .process_mut()
            .engine
            .as_engine()
            .and_then(|engine| engine.poll_vote())
        {
            self.emit(
                node,
                Target::Node(to),
                packet.class(),
                Payload::Vote(Box::new(packet)),
            );
        }
        let process = self.nodes[node].process_mut();
        let Some(engine) = process.engine.as_engine() else {
            return;
        };
        let revision = engine
            .unstored_votes()
            .filter(|&revision| revision > process.writing);
        let Some((revision, record)) = revision.zip(engine.vote_record()) else {
            return;
        };
        process.writing = revision;
        let write = Write {
            node,
            life: process.life,
            revision,
            cluster: engine.membership().cluster.0,
            record: record.clone(),
        };
        // The simulated membership is stored at once, and shares a file with the record.
        let stored = &mut self.nodes[node].votes;
        if stored
            .as_ref()
            .is_none_or(|(cluster, _)| *cluster != write.cluster)
        {
            *stored = Some((write.cluster, write.record.clone()));
        }
        self.queue
            .schedule(self.now + WRITE_TIME, Happening::Written(Box::new(write)));
    }

    pub(super) fn end_write(&mut self, write: Write) {
        let node = &mut self.nodes[write.node];
        let Some(process) = node
            .process
            .as_mut()
            .filter(|process| process.life == write.life)
        else {
            return;
        };
        if process.engine.cluster() == write.cluster {
            node.votes = Some((write.cluster, write.record));
        }
        if process.is_frozen() {
            // It writes again when it resumes.
            process.writing = 0;
            return;
        }
        self.tell(write.node, |process, now| {
            process
                .as_engine()
                .map(|engine| engine.votes_stored(now, write.revision))
        });
    }
}
