//! When to start anti-entropy.
//!
//! Fingerprints differ whenever updates are in flight. A sync therefore starts only after a random
//! delay, and a peer that agrees again cancels it. Changes to the local view extend the delay.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::config::Config;
#[cfg(feature = "sim")]
use crate::model::limit::Limit;
use crate::model::member::Fingerprint;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Maximum number of peers whose last fingerprint is kept.
const PEERS_MAX: usize = 256;
/// How long the local digest of absent nodes must be stable before a difference counts.
const ABSENT_STABLE_MIN: Duration = Duration::from_secs(2);
/// `do_most_agree` counts only fingerprints that arrived within this time.
const RECENT: Duration = Duration::from_millis(500);

/// A scheduled sync.
#[derive(Clone, Copy, Debug)]
struct Due {
    peer: NodeId,
    /// When the difference was first seen.
    since: Instant,
    /// Whether any peer's digest of absent nodes has differed. If so, equal fingerprints do not cancel
    /// the sync: a node that missed a removal can fetch it from any other.
    about_absent: bool,
}

#[derive(Debug, Default)]
pub(super) struct Trigger {
    /// Each peer's last fingerprint, and when it arrived.
    peers: BTreeMap<NodeId, (Fingerprint, Instant)>,
    due: Option<Due>,
    /// When the last sync started.
    begun: Option<Instant>,
}

impl Trigger {
    /// Records a peer's fingerprint. Returns when to sync, if this schedules one.
    pub(super) fn on_fingerprint(
        &mut self,
        peer: NodeId,
        theirs: Fingerprint,
        ours: Fingerprint,
        config: &Config,
        now: Instant,
        rng: &mut fastrand::Rng,
    ) -> Option<Instant> {
        self.record(peer, theirs, now);
        if theirs != ours {
            return self.schedule(
                Due {
                    peer,
                    since: now,
                    about_absent: false,
                },
                config,
                rng,
            );
        }
        if self
            .due
            .is_some_and(|due| due.peer == peer && !due.about_absent)
        {
            self.due = None;
        }
        None
    }

    /// Like [`Self::on_fingerprint`], for a different digest of absent nodes. `steady` is the age
    /// of the local digest.
    pub(super) fn on_absent(
        &mut self,
        peer: NodeId,
        steady: Duration,
        config: &Config,
        now: Instant,
        rng: &mut fastrand::Rng,
    ) -> Option<Instant> {
        if steady < ABSENT_STABLE_MIN {
            return None;
        }
        let due = Due {
            peer,
            since: now,
            about_absent: true,
        };
        self.schedule(due, config, rng)
    }

    /// Postpones a scheduled sync after a local change, by at most `reconcile_delay_max` in all.
    pub(super) fn on_changed(
        &mut self,
        config: &Config,
        now: Instant,
        rng: &mut fastrand::Rng,
    ) -> Option<Instant> {
        let due = self.due?;
        Some(
            self.pick(now, config, rng)
                .min(due.since + config.reconcile_delay_max),
        )
    }

    /// Takes the peer of the scheduled sync.
    pub(super) fn begin(&mut self, now: Instant) -> Option<NodeId> {
        let due = self.due.take()?;
        self.begun = Some(now);
        Some(due.peer)
    }

    /// Whether the peer last showed this fingerprint.
    pub(super) fn agrees(&self, peer: NodeId, ours: Fingerprint) -> bool {
        self.peers
            .get(&peer)
            .is_some_and(|(shown, _)| *shown == ours)
    }

    /// Whether at least two thirds of the recent fingerprints equal this one.
    pub(super) fn do_most_agree(&self, ours: Fingerprint, now: Instant) -> bool {
        let recent = self
            .peers
            .values()
            .filter(|(_, at)| now.since(*at) < RECENT);
        let same = recent.clone().filter(|(shown, _)| *shown == ours).count();
        same * 3 >= recent.count() * 2
    }

    pub(super) fn forget(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
        if self.due.is_some_and(|due| due.peer == peer) {
            self.due = None;
        }
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> Limit {
        ("fingerprints of peers", self.peers.len(), PEERS_MAX)
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    fn schedule(&mut self, due: Due, config: &Config, rng: &mut fastrand::Rng) -> Option<Instant> {
        if let Some(earlier) = &mut self.due {
            // Switch to this peer, because the latest peer to differ is the most likely to still
            // differ. Keep the scheduled time.
            earlier.peer = due.peer;
            earlier.about_absent |= due.about_absent;
            return None;
        }
        self.due = Some(due);
        Some(self.pick(due.since, config, rng))
    }

    fn pick(&self, now: Instant, config: &Config, rng: &mut fastrand::Rng) -> Instant {
        let (min, max) = config.reconcile_delay;
        let at = now + min + (max.saturating_sub(min)).mul_f64(rng.f64());
        self.begun
            .map_or(at, |begun| at.max(begun + config.reconcile_interval))
    }

    fn record(&mut self, peer: NodeId, fingerprint: Fingerprint, now: Instant) {
        if self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&peer) {
            self.peers.pop_first();
        }
        self.peers.insert(peer, (fingerprint, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: Fingerprint = Fingerprint(1);
    const THEIRS: Fingerprint = Fingerprint(2);
    const PEER: NodeId = NodeId(9);

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN + Duration::from_millis(millis)
    }

    #[test]
    fn a_difference_that_disappears_cancels_the_sync() {
        let (config, mut rng, mut trigger) = (
            Config::lan(),
            fastrand::Rng::with_seed(1),
            Trigger::default(),
        );
        let due = trigger
            .on_fingerprint(PEER, THEIRS, OURS, &config, at(0), &mut rng)
            .unwrap();
        assert!(due >= at(50) && due <= at(250));
        assert_eq!(
            trigger.on_fingerprint(PEER, OURS, OURS, &config, at(10), &mut rng),
            None
        );
        assert_eq!(trigger.begin(due), None);
    }

    #[test]
    fn most_agree_means_two_thirds_of_recent_fingerprints() {
        let mut trigger = Trigger::default();
        assert!(trigger.do_most_agree(OURS, at(0)), "no peer disagrees");
        for (id, shown) in [(1, THEIRS), (2, OURS)] {
            trigger.record(NodeId(id), shown, at(0));
        }
        assert!(!trigger.do_most_agree(OURS, at(1)));
        trigger.record(NodeId(3), OURS, at(1));
        assert!(trigger.do_most_agree(OURS, at(2)));
        trigger.record(NodeId(4), THEIRS, at(400));
        assert!(
            !trigger.do_most_agree(OURS, at(501)),
            "the others are too old"
        );
    }

    #[test]
    fn syncs_are_rate_limited() {
        let (config, mut rng, mut trigger) = (
            Config::lan(),
            fastrand::Rng::with_seed(1),
            Trigger::default(),
        );
        let due = trigger
            .on_fingerprint(PEER, THEIRS, OURS, &config, at(0), &mut rng)
            .unwrap();
        assert_eq!(trigger.begin(due), Some(PEER));
        let next = trigger
            .on_fingerprint(PEER, THEIRS, OURS, &config, due, &mut rng)
            .unwrap();
        assert!(next >= due + config.reconcile_interval);
    }

    #[test]
    fn local_changes_postpone_a_sync_up_to_a_limit() {
        let (config, mut rng, mut trigger) = (
            Config::lan(),
            fastrand::Rng::with_seed(1),
            Trigger::default(),
        );
        let changed = |trigger: &mut Trigger, ms| {
            trigger.on_changed(&config, at(ms), &mut fastrand::Rng::with_seed(ms))
        };
        assert_eq!(changed(&mut trigger, 0), None);
        trigger
            .on_fingerprint(PEER, THEIRS, OURS, &config, at(0), &mut rng)
            .unwrap();
        assert!(changed(&mut trigger, 1000).unwrap() > at(1000));
        assert_eq!(changed(&mut trigger, 2990), Some(at(3000)));
    }

    #[test]
    fn absent_nodes_are_synced_once_the_local_digest_is_stable() {
        let (config, mut rng) = (Config::lan(), fastrand::Rng::with_seed(1));
        let mut trigger = Trigger::default();
        let mut differs = |steady| trigger.on_absent(PEER, steady, &config, at(9000), &mut rng);
        assert_eq!(differs(Duration::from_millis(1900)), None);
        assert!(differs(Duration::from_millis(2000)).is_some());
        // Equal fingerprints say nothing about absent nodes.
        trigger.on_fingerprint(PEER, OURS, OURS, &config, at(9001), &mut rng);
        assert_eq!(trigger.begin(at(9300)), Some(PEER));
    }

    #[test]
    fn an_update_in_flight_does_not_cancel_a_sync_of_absent_nodes() {
        let (config, mut rng) = (Config::lan(), fastrand::Rng::with_seed(1));
        let mut trigger = Trigger::default();
        trigger.on_absent(PEER, ABSENT_STABLE_MIN, &config, at(9000), &mut rng);
        for shown in [THEIRS, OURS] {
            trigger.on_fingerprint(PEER, shown, OURS, &config, at(9001), &mut rng);
        }
        assert_eq!(trigger.begin(at(9300)), Some(PEER));
    }
}
