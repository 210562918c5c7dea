//! The simulator's driver for [`crate::voting`]: carries votes, and stores records with a delay.

use std::time::Duration;

use super::context::Context;
use super::node::{Life, Node};
use super::protocol::Protocol;
use super::scheduler::Scheduled;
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
    pub(super) node: usize,
    life: Life,
    revision: u64,
    cluster: u128,
    record: VoteRecord,
}

impl Write {
    /// Starts writing a process's record if that has changed and the disk is idle. That also repeats a
    /// write that a full disk or a pause has prevented.
    pub(super) fn begin<P: Protocol>(cx: &mut Context<'_, P>, number: usize) {
        let node = &mut cx.nodes[number];
        let process = node.process_mut();
        let Some(engine) = process.engine.as_engine() else {
            return;
        };
        let Some((revision, record)) = engine.unstored_votes().zip(engine.vote_record()) else {
            return;
        };
        let is_idle = !process.writing;
        let members = engine.size() as u32;
        let write = Self {
            node: number,
            life: process.life,
            revision,
            cluster: engine.membership().cluster.0,
            record: record.clone(),
        };
        // The record shares a file with the membership, which the simulator stores at once. The first
        // record in a new cluster is therefore stored without delay.
        let stored_cluster = node.votes.as_ref().map(|(cluster, _)| *cluster);
        if stored_cluster != Some(write.cluster) {
            node.votes = Some((write.cluster, write.record.clone()));
        }
        if !is_idle {
            return;
        }
        let time = match node.disk {
            Disk::Fast => WRITE_TIME,
            Disk::Slow(time) => time,
            Disk::Full => return,
        };
        node.process_mut().writing = true;
        node.vote_writes += 1;
        cx.task(number).spend_on_host(|host| host.write * members);
        cx.schedule(cx.now + time, Scheduled::Written(Box::new(write)));
    }

    /// Stores the record, unless its process has ended. Returns the revision to report to the process.
    pub(super) fn end<P: Protocol>(self, node: &mut Node<P>) -> Option<u64> {
        let process = node.process.as_mut().filter(|it| it.life == self.life)?;
        process.writing = false;
        if process.engine.cluster() == self.cluster {
            node.votes = Some((self.cluster, self.record));
        }
        // A frozen process repeats the write when it resumes.
        (!process.is_frozen()).then_some(self.revision)
    }
}
