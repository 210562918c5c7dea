//! The simulator's driver for [`crate::voting`]: carries votes, and stores records with a delay.

use std::time::Duration;

use super::node::Life;
use super::protocol::Protocol;
use super::world::{Scheduled, World};
use crate::codec;
use crate::context::output::Class;
use crate::model::time::Instant;
use crate::voting::{VotePacket, VoteRecord};
use crate::wire::message::Contact;

/// How long a write to a fast disk takes. A process that ends sooner loses the write.
const WRITE_TIME: Duration = Duration::from_millis(2);

/// The disk that holds a node's vote record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Disk {
    /// A write takes 2 ms.
    #[default]
    Fast,
    /// A write takes this long.
    Slow(Duration),
    /// Every write fails.
    Full,
}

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
    /// Changes how a node's disk behaves, from its next write on.
    pub fn set_disk(&mut self, node: usize, disk: Disk) {
        self.nodes[node].disk = disk;
        if self.nodes[node].is_running() {
            self.tell(node, |process, now| {
                let engine = process.as_engine();
                engine.map(|engine| engine.set_storage_failing(now, disk == Disk::Full))
            });
        }
    }

    /// Starts writing a process's record if that has changed and the disk is idle. That also repeats a
    /// write that a full disk or a pause has prevented.
    pub(super) fn write_votes(&mut self, node: usize) {
        let disk = self.nodes[node].disk;
        let process = self.nodes[node].process_mut();
        let Some(engine) = process.engine.as_engine() else {
            return;
        };
        let Some((revision, record)) = engine.unstored_votes().zip(engine.vote_record()) else {
            return;
        };
        let (is_idle, members) = (!process.writing, engine.size() as u32);
        let write = Write {
            node,
            life: process.life,
            revision,
            cluster: engine.membership().cluster.0,
            record: record.clone(),
        };
        // The record shares a file with the membership, which the simulator stores at once. The first
        // record in a new cluster is therefore stored without delay.
        let stored = &mut self.nodes[node].votes;
        if stored
            .as_ref()
            .is_none_or(|(cluster, _)| *cluster != write.cluster)
        {
            *stored = Some((write.cluster, write.record.clone()));
        }
        let time = match disk {
            Disk::Fast if is_idle => WRITE_TIME,
            Disk::Slow(time) if is_idle => time,
            _ => return,
        };
        self.nodes[node].process_mut().writing = true;
        self.nodes[node].vote_writes += 1;
        self.spend_on_host(node, |host| host.write * members);
        self.queue
            .schedule(self.now + time, Scheduled::Written(Box::new(write)));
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
        process.writing = false;
        if process.engine.cluster() == write.cluster {
            node.votes = Some((write.cluster, write.record));
        }
        if process.is_frozen() {
            // The process repeats the write when it resumes.
            return;
        }
        self.tell(write.node, |process, now| {
            process
                .as_engine()
                .map(|engine| engine.votes_stored(now, write.revision))
        });
    }
}
