//! Listens on the multicast group and replies to queries.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::beacon::{BEACON_BYTES_MAX, Beacon, Kind, Nonce, Sealer};
use super::budget::{Budget, Budgets, Rate};
use super::error::McastError;
use super::lost_replies::LostReplies;
use super::options::McastOptions;
use super::rejections::Rejections;
use super::{route, socket};
use crate::me::Me;

/// Rate limit for reading datagrams, from any sender. Further datagrams wait in the socket buffer
/// or are dropped, so a flood costs only a few percent of one core.
const READ: Rate = Rate {
    burst: 2000,
    per_second: 4000,
};
/// Rate limit for replies to one host. It allows about 50 nodes to start there at once.
const TO_EACH: Rate = Rate {
    burst: 256,
    per_second: 64,
};
/// Rate limit for replies to all hosts together.
const TO_ALL: Rate = Rate {
    burst: 1024,
    per_second: 256,
};
/// Number of recent queries that are remembered, so that each gets only one reply.
const NONCES_MAX: usize = 1024;
/// Minimum pause after the read budget is exhausted.
const READ_PAUSE: Duration = Duration::from_millis(20);

/// A socket in the group, and a task that replies to the queries on that socket. The task runs
/// until the responder is closed or dropped.
#[derive(Debug)]
pub(super) struct Responder {
    socket: Arc<UdpSocket>,
    task: JoinHandle<()>,
    options: McastOptions,
    address: SocketAddr,
}

impl Responder {
    pub(super) fn open(
        options: &McastOptions,
        me: &Me,
        sealer: Arc<Sealer>,
        rejections: Arc<Rejections>,
        lost_replies: Arc<LostReplies>,
    ) -> Result<Self, McastError> {
        options.check()?;
        let link = options.iface.link(options.group.is_ipv4())?;
        let socket = Arc::new(socket::listener(options, link)?);
        let sender = socket::sender(options, link)?;
        let policy = ReplyPolicy::new(me.clone(), sealer, rejections, lost_replies, Instant::now());
        let task = tokio::spawn(answer(socket.clone(), sender, policy));
        Ok(Self {
            socket,
            task,
            options: options.clone(),
            address: me.address,
        })
    }

    /// Whether the responder is still running, with these options and this gossip address. It also
    /// rejoins the group, because the interface may have been replaced.
    pub(super) fn serves(&self, options: &McastOptions, me: &Me) -> bool {
        if self.options != *options || self.address != me.address {
            return false;
        }
        let link = options.iface.link(options.group.is_ipv4());
        let joined = link.map_err(McastError::from);
        let joined =
            joined.and_then(|link| socket::join(&SockRef::from(&*self.socket), options, link));
        !self.task.is_finished() && joined.is_ok()
    }

    /// Stops the task and waits for it to end.
    pub(super) async fn close(mut self) {
        self.task.abort();
        // The error only reports the abort.
        let _ = (&mut self.task).await;
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn answer(socket: Arc<UdpSocket>, sender: UdpSocket, mut policy: ReplyPolicy) {
    let mut buffer = [0; BEACON_BYTES_MAX + 1];
    let mut reading = Budget::new(READ, Instant::now());
    loop {
        let (bytes, from) = match socket.recv_from(&mut buffer).await {
            Ok(received) => received,
            Err(error) => {
                debug!(%error, "multicast socket failed; reopening it on the next discovery run");
                return;
            }
        };
        if let Some(packet) = policy.on_packet(&buffer[..bytes], from, Instant::now()) {
            // If the reply is lost, the sender queries again.
            let _ = sender.send_to(&packet, from).await;
        }
        while !reading.take(Instant::now()) {
            sleep(reading.wait().max(READ_PAUSE)).await;
        }
    }
}

/// Decides which queries get a reply.
struct ReplyPolicy {
    me: Me,
    sealer: Arc<Sealer>,
    rejections: Arc<Rejections>,
    lost_replies: Arc<LostReplies>,
    budgets: Budgets,
    /// The nonces of the most recently answered queries.
    answered: VecDeque<Nonce>,
    rng: fastrand::Rng,
}

impl ReplyPolicy {
    fn new(
        me: Me,
        sealer: Arc<Sealer>,
        rejections: Arc<Rejections>,
        lost_replies: Arc<LostReplies>,
        now: Instant,
    ) -> Self {
        Self {
            me,
            sealer,
            rejections,
            lost_replies,
            budgets: Budgets::new(TO_EACH, TO_ALL, now),
            answered: VecDeque::new(),
            rng: fastrand::Rng::with_seed(RandomState::new().hash_one(0)),
        }
    }

    /// The reply to a packet, if it gets one.
    fn on_packet(&mut self, packet: &[u8], from: SocketAddr, now: Instant) -> Option<Vec<u8>> {
        let beacon = match self.sealer.open(packet) {
            Ok(beacon) => beacon,
            Err(rejection) => {
                self.rejections.note(rejection, from, now);
                return None;
            }
        };
        let Kind::Query { share } = beacon.kind else {
            return None;
        };
        let own = beacon.name == self.me.name && beacon.address == self.me.address;
        // A node on another host's loopback address sends queries, but never replies to ours.
        if !own && !beacon.address.ip().is_loopback() {
            self.lost_replies.on_query();
        }
        let chosen = !own && !self.answered.contains(&beacon.nonce) && self.is_one_in(share);
        if !chosen || !self.budgets.take(from.ip(), now) {
            return None;
        }
        if self.me.address.ip().is_loopback() && !route::is_local(from.ip()) {
            return None;
        }
        if self.answered.len() == NONCES_MAX {
            self.answered.pop_front();
        }
        self.answered.push_back(beacon.nonce);
        Some(self.sealer.seal(&Beacon {
            kind: Kind::Reply,
            nonce: beacon.nonce,
            name: self.me.name.clone(),
            address: self.me.address,
        }))
    }

    /// True with probability 1 / 4^`share`.
    fn is_one_in(&mut self, share: u8) -> bool {
        let bits = 2 * u32::from(share);
        self.rng.u64(..).leading_zeros() >= bits
    }
}

#[cfg(test)]
mod tests {
    use super::super::beacon::nonce;
    use super::super::beacon::tests::sealer;
    use super::*;

    fn me(n: u8) -> Me {
        Me {
            name: format!("a{n}@10.0.0.{n}").parse().unwrap(),
            address: format!("10.0.0.{n}:4370").parse().unwrap(),
            cluster: "convoke".to_owned(),
        }
    }

    fn question(of: &Me, nonce: Nonce, share: u8) -> Vec<u8> {
        sealer(1, "convoke").seal(&Beacon {
            kind: Kind::Query { share },
            nonce,
            name: of.name.clone(),
            address: of.address,
        })
    }

    fn policy(now: Instant) -> ReplyPolicy {
        let sealer = Arc::new(sealer(1, "convoke"));
        ReplyPolicy::new(me(1), sealer, Arc::default(), Arc::default(), now)
    }

    const FROM: ([u8; 4], u16) = ([10, 0, 0, 2], 40_000);

    #[test]
    fn a_query_gets_one_reply_with_its_nonce() {
        let (now, asked) = (Instant::now(), nonce());
        let (mut policy, packet) = (policy(now), question(&me(2), asked, 0));
        let answer = policy.on_packet(&packet, FROM.into(), now).unwrap();
        let told = sealer(1, "convoke").open(&answer).unwrap();
        assert_eq!((told.kind, told.nonce), (Kind::Reply, asked));
        assert_eq!((told.name, told.address), (me(1).name, me(1).address));
        for _ in 0..100 {
            assert_eq!(policy.on_packet(&packet, FROM.into(), now), None);
        }
        let own = question(&me(1), nonce(), 0);
        assert_eq!(policy.on_packet(&own, FROM.into(), now), None, "own query");
        assert_eq!(policy.on_packet(&answer, FROM.into(), now), None);
    }

    #[test]
    fn a_loopback_address_is_not_given_to_other_hosts() {
        let now = Instant::now();
        let mut policy = policy(now);
        policy.me.address = "127.0.0.1:4370".parse().unwrap();
        for (from, answered) in [("203.0.113.9:1", false), ("127.0.0.1:1", true)] {
            let answer =
                policy.on_packet(&question(&me(2), nonce(), 0), from.parse().unwrap(), now);
            assert_eq!(answer.is_some(), answered, "{from}");
        }
    }

    #[test]
    fn unauthenticated_queries_get_no_reply() {
        let now = Instant::now();
        let mut policy = policy(now);
        let packet = question(&me(2), nonce(), 0);
        policy.sealer = Arc::new(sealer(1, "another"));
        assert_eq!(policy.on_packet(&packet, FROM.into(), now), None);
        policy.sealer = Arc::new(sealer(2, "convoke"));
        assert_eq!(policy.on_packet(&packet, FROM.into(), now), None);
        assert_eq!(policy.on_packet(b"", FROM.into(), now), None);
        assert_eq!(policy.rejections.count(), 3);
    }

    #[test]
    fn a_fraction_of_the_listeners_answers() {
        let now = Instant::now();
        let mut policy = policy(now);
        for (share, least, most) in [(0, 4000, 4000), (1, 800, 1200), (4, 2, 40), (255, 0, 0)] {
            let answers = (0..4000).filter(|_| policy.is_one_in(share)).count();
            assert!((least..=most).contains(&answers), "{share}: {answers}");
        }
    }

    #[test]
    fn a_flooding_host_is_limited_and_others_still_get_replies() {
        let now = Instant::now();
        let mut policy = policy(now);
        let mut answers = |from: ([u8; 4], u16), times: u32| {
            let packets = (0..times).map(|_| question(&me(2), nonce(), 0));
            packets
                .filter_map(|packet| policy.on_packet(&packet, from.into(), now))
                .count()
        };
        assert_eq!(answers(FROM, 2000), TO_EACH.burst as usize);
        assert_eq!(answers(([10, 0, 0, 3], 1), 10), 10);
        assert!(policy.answered.len() <= NONCES_MAX);
    }
}
