//! One discovery pass: queries the group and collects the replies.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use super::beacon::{BEACON_BYTES_MAX, Beacon, Kind, Nonce, Sealer, nonce};
use super::error::McastError;
use super::iface::Link;
use super::options::McastOptions;
use super::rejections::Rejections;
use super::socket;
use crate::me::Me;

/// The initial and highest value of `share`: one listener in 4^4 = 256 replies.
pub(super) const SHARE_FIRST: u8 = 4;
/// A pass sends no further query after this many replies, because any one member knows all the others.
const ENOUGH: usize = 8;
/// If a pass gets at least this many replies, the next pass starts by querying a quarter as many
/// listeners.
const PLENTY: usize = 4 * ENOUGH;
/// Maximum number of replies per pass. Further replies are ignored.
const ANSWERS_MAX: usize = 256;
/// Maximum number of datagrams that a pass reads, from any sender.
const DATAGRAMS_MAX: u32 = 4096;
/// Time to wait for replies from a share of the listeners, before querying a larger share.
const SHARE_WAIT: Duration = Duration::from_millis(50);
/// Time to wait after each query to all listeners.
const ALL_WAIT: Duration = Duration::from_millis(250);
/// Maximum number of queries to all listeners in one pass. The query is repeated because it may be
/// lost, and because a node that starts at the same time may not be listening yet.
const ALL_TIMES: u32 = 4;

pub(super) struct Pass<'a> {
    options: &'a McastOptions,
    link: Link,
    me: &'a Me,
    sealer: &'a Sealer,
    rejections: &'a Rejections,
    socket: UdpSocket,
    /// The nonces of this pass's queries. A reply must carry one of them.
    nonces: BTreeSet<Nonce>,
    found: BTreeSet<SocketAddr>,
    datagrams: u32,
}

impl<'a> Pass<'a> {
    pub(super) fn open(
        options: &'a McastOptions,
        me: &'a Me,
        sealer: &'a Sealer,
        rejections: &'a Rejections,
    ) -> Result<Self, McastError> {
        options.check()?;
        let link = options.iface.link(options.group.is_ipv4())?;
        Ok(Self {
            options,
            link,
            me,
            sealer,
            rejections,
            socket: socket::sender(options, link)?,
            nonces: BTreeSet::new(),
            found: BTreeSet::new(),
            datagrams: 0,
        })
    }

    /// Queries until there are enough replies or no queries are left. Returns the addresses, and
    /// the share for the next pass to start with. Cancelling it discards the replies so far.
    pub(super) async fn ask(mut self, begin: u8) -> Result<(BTreeSet<SocketAddr>, u8), McastError> {
        let mut questions = questions(begin);
        while let Some((share, wait)) = questions.pop_front() {
            let before = self.found.len();
            self.send(share).await?;
            self.collect(Instant::now() + wait).await;
            if self.found.len() >= ENOUGH {
                return Ok(self.end(share));
            }
            // Once any node has replied, stop at the first query to all listeners that finds no new node.
            let all_again = share == 0 && before > 0;
            if all_again && self.found.len() == before {
                break;
            }
        }
        Ok(self.end(0))
    }

    fn end(self, share: u8) -> (BTreeSet<SocketAddr>, u8) {
        let next = match self.found.len() >= PLENTY {
            true => (share + 1).min(SHARE_FIRST),
            false => share,
        };
        (self.found, next)
    }

    /// Sends a query to every port. Fails only if all sends fail.
    async fn send(&mut self, share: u8) -> Result<(), McastError> {
        let nonce = nonce();
        self.nonces.insert(nonce);
        let packet = self.sealer.seal(&Beacon {
            kind: Kind::Query { share },
            nonce,
            name: self.me.name.clone(),
            address: self.me.address,
        });
        let (mut sent, mut failed) = (false, None);
        for port in &self.options.ports {
            let to = socket::group(self.options, self.link, *port);
            match self.socket.send_to(&packet, to).await {
                Ok(_) => sent = true,
                Err(cause) => failed = Some((to, cause)),
            }
        }
        match failed {
            Some((to, cause)) if !sent => Err(McastError::Send {
                to,
                iface: self.options.iface.clone(),
                cause: Arc::new(cause),
            }),
            _ => Ok(()),
        }
    }

    /// Collects replies until `deadline`.
    async fn collect(&mut self, deadline: Instant) {
        let mut buffer = [0; BEACON_BYTES_MAX + 1];
        // The deadline is checked here because `timeout_at` never expires during a flood.
        while Instant::now() < deadline && self.datagrams < DATAGRAMS_MAX {
            let received = timeout_at(deadline, self.socket.recv_from(&mut buffer)).await;
            let Ok(received) = received else { return };
            self.datagrams += 1;
            // Ignore errors: they concern an earlier packet, such as one sent to a closed port.
            let Ok((bytes, from)) = received else {
                continue;
            };
            self.on_packet(&buffer[..bytes], from);
        }
        // Wait out the deadline even if the datagram limit has ended the reading.
        tokio::time::sleep_until(deadline).await;
    }

    fn on_packet(&mut self, packet: &[u8], from: SocketAddr) {
        match self.sealer.open(packet) {
            Err(rejection) => self.rejections.note(rejection, from, Instant::now()),
            Ok(beacon) => {
                let answers = beacon.kind == Kind::Reply && self.nonces.contains(&beacon.nonce);
                let own = beacon.address == self.me.address;
                if answers && !own && self.found.len() < ANSWERS_MAX {
                    let new = self.found.insert(beacon.address);
                    debug!(node = %beacon.name, address = %beacon.address, new, "received a multicast response");
                }
            }
        }
    }
}

/// The queries of a pass, as pairs of `share` and the time to wait for replies.
fn questions(begin: u8) -> VecDeque<(u8, Duration)> {
    let shares = (1..=begin.min(SHARE_FIRST)).rev();
    let few = shares.map(|share| (share, SHARE_WAIT));
    let all = (0..ALL_TIMES).map(|_| (0, ALL_WAIT));
    few.chain(all).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_grow_until_all_are_asked_several_times() {
        let shares = |begin| {
            let questions = questions(begin);
            questions
                .iter()
                .map(|(share, _)| *share)
                .collect::<Vec<_>>()
        };
        assert_eq!(shares(4), [4, 3, 2, 1, 0, 0, 0, 0]);
        assert_eq!(shares(0), [0, 0, 0, 0]);
        assert_eq!(shares(255), shares(4));
        let longest: Duration = questions(255).iter().map(|(_, wait)| *wait).sum();
        assert!(longest < Duration::from_secs(2), "{longest:?}");
    }
}
