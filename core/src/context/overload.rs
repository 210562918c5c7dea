//! Overload control: by how much the node slows down when hosts or links are saturated.
//!
//! A late reply looks like a failure, and everything that follows a failure is more work: retries,
//! handshakes, refutations and anti-entropy. On a saturated fleet that work makes more replies late,
//! and the load sustains itself after its cause has gone. The node therefore measures queueing
//! delay, and stretches its timeouts and intervals in proportion. Scheduled probes continue, so
//! connections stay open.
//!
//! A link that returns delivers held pings in one late burst. Unless the node is busy, it therefore
//! slows only if a fresh ping is late too. A second outage within 5 s can still slow it.
//!
//! A slowed node whose neighbors start all probes gets no acks, and would not learn that the overload
//! has ended. After 5 s without an ack, it pings the next member that pings it.
//!
//! A saturated link with a short queue drops packets instead of delaying them, and shows itself only in
//! refuted suspicions. Two bursts of refutations, 3 to 24 s apart, therefore double the slowdown, to at
//! least 4, unless that could cost a healthy side its quorum.
//!
//! Invariants:
//!
//! 1. Silence is no evidence of overload, and on a node with quorum at stake neither are refutations.
//!    Crashes and partitions cause both.
//! 2. One slow peer, one pause or one burst of late acks is not enough: see [`Doubt`].
//! 3. Without new evidence the slowdown halves every [`HALF_LIFE`] while replies are timely, and
//!    every [`SILENT_HALF_LIFE`] while there are none.

use std::time::Duration;

use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::sizes::LATE_SAMPLES_MIN;
use crate::model::time::Instant;

/// The slowdown at a queueing delay of `probe_timeout_min`. Shorter delays cause none.
const FACTOR_MIN: u32 = 4;
const FACTOR_MAX: u32 = 32;
/// Maximum factor for dial timeouts, so that a stream's dial ends before its request expires.
const DIAL_FACTOR_MAX: u32 = 8;
const HALF_LIFE: Duration = Duration::from_secs(5);
const SILENT_HALF_LIFE: Duration = Duration::from_secs(60);
/// Number of samples whose median is the queueing delay.
const SAMPLES: usize = 2 * LATE_SAMPLES_MIN - 1;
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(10);
/// The inverse weight of one timer in the average lateness.
const LATENESS_WEIGHT: u32 = 8;
/// A host is busy if timers are usually this late.
const BUSY_LATENESS: Duration = Duration::from_millis(10);
/// Number of CPU time slices that a member may need for a long task, such as starting up or
/// proposing a vote. A timer's lateness measures the wait for one slice.
const GRACE_TURNS: u32 = 1000;
/// Timers are up to this late on an idle host, because of their resolution.
const IDLE_LATENESS: Duration = Duration::from_millis(2);
/// A starvation grace up to this long counts as zero, however low `suspicion_min` is. Such a wait for the
/// CPU is ordinary.
const GRACE_MIN: Duration = Duration::from_secs(3);
/// Shorter delays are ordinary jitter, however low `probe_timeout_min` is.
const LATE_MIN: Duration = Duration::from_millis(100);
/// A kernel may hold packets for this long after its link has returned, until its next ARP request.
const HELD_MAX: Duration = Duration::from_secs(1);
/// A shorter queueing delay saturates a node only until its round-trip estimates have adapted.
const DEEP_QUEUE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Overload {
    factor: u32,
    /// When the factor last changed or was confirmed.
    changed: Instant,
    /// The most recently begun measurements, at most one per peer.
    samples: Vec<Sample>,
    /// When the delay was last too long for any probe timeout.
    saturated: Option<Instant>,
    /// Present while the median of the samples is late.
    doubt: Option<Doubt>,
    /// Whether a slowdown could cost the quorum of a healthy side.
    is_quorum_at_stake: bool,
    /// When a burst of refutations last counted.
    refuted: Option<Instant>,
    /// How late timers are, on average.
    lateness: Duration,
    /// The recent maximum of `lateness`. It decays slowly, because other members need time to catch
    /// up after the load has fallen.
    lateness_peak: Duration,
    /// When the last timely ack arrived.
    timely: Option<Instant>,
    /// When the last ack arrived, or a ping was sent to get one.
    measured: Instant,
    /// When the last isolated stall ended. Acks of pings sent before then are ignored.
    stalled: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    /// `None` for a local stall.
    peer: Option<NodeId>,
    began: Instant,
    ended: Instant,
    delay: Duration,
}

/// Most recent acks were late, which has two explanations. A queue delays new pings too. A link that
/// was down delivers the pings that the kernel held in one burst, and new ones in time. The node
/// sends one fresh ping to tell them apart.
#[derive(Clone, Copy, Debug)]
struct Doubt {
    /// When the median became late, and the fresh ping left.
    since: Instant,
    /// The usual round-trip time of that ping.
    round_trip: Duration,
}

/// The ping that resolves a new [`Doubt`]. The caller sends it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FreshPing {
    pub(crate) to: NodeId,
}

impl Default for Overload {
    fn default() -> Self {
        Self {
            factor: 1,
            changed: Instant::ORIGIN,
            samples: Vec::with_capacity(SAMPLES + 1),
            saturated: None,
            doubt: None,
            is_quorum_at_stake: false,
            refuted: None,
            lateness: Duration::ZERO,
            lateness_peak: Duration::ZERO,
            timely: None,
            measured: Instant::ORIGIN,
            stalled: Instant::ORIGIN,
        }
    }
}

impl Overload {
    /// A power of two; 1 when there is no overload.
    pub(crate) fn factor(&self) -> u32 {
        self.factor
    }

    pub(crate) fn is_slowed(&self) -> bool {
        self.factor > 1
    }

    /// Whether acks were late, but have not yet shown that the delay lasts.
    fn is_in_doubt(&self) -> bool {
        self.doubt.is_some() && !self.is_slowed()
    }

    pub(crate) fn stretch(&self, time: Duration) -> Duration {
        time.saturating_mul(self.factor)
    }

    /// What the slowdown adds to `time`.
    pub(crate) fn extra(&self, time: Duration) -> Duration {
        time.saturating_mul(self.factor - 1)
    }

    /// The usual wait for the CPU, which shows a busy host long before probes time out.
    pub(crate) fn lateness(&self) -> Duration {
        self.lateness
    }

    /// The part of a local delay that exceeds the usual wait for the CPU.
    pub(crate) fn beyond_usual(&self, delay: Duration) -> Duration {
        // Rule: usual-lateness-is-no-pause
        delay.saturating_sub(self.lateness)
    }

    /// Whether the node is slowed, or usually waits for the CPU.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_slowed() || self.lateness >= BUSY_LATENESS
    }

    /// For how long a running member may be silent, if it waits for the CPU as the local node does.
    /// Zero if the usual suspicion timeout covers that, and at most `suspicion_max`.
    pub(crate) fn starvation_grace(&self, config: &Config) -> Duration {
        let grace = self.lateness_peak.saturating_sub(IDLE_LATENESS) * GRACE_TURNS;
        if grace > config.suspicion_min.max(GRACE_MIN) {
            grace.min(config.suspicion_max)
        } else {
            Duration::ZERO
        }
    }

    /// Whether timers are later than their resolution explains. Other members' replies are then
    /// probably late too.
    pub(crate) fn waits_for_cpu(&self) -> bool {
        self.lateness_peak > IDLE_LATENESS * 2
    }

    pub(crate) fn dial_factor(&self) -> u32 {
        self.factor.min(DIAL_FACTOR_MAX)
    }

    /// Whether, within `window`, replies were so late that a missing one meant nothing.
    pub(crate) fn was_saturated(&self, window: Duration, now: Instant) -> bool {
        self.saturated.is_some_and(|at| now.since(at) < window)
    }

    pub(crate) fn is_saturated(&self, now: Instant) -> bool {
        self.was_saturated(HALF_LIFE, now)
    }

    /// Whether the node can take on some work, although it may still be slowed: replies arrive, and in time.
    /// After saturation, the fleet needs all its capacity for a while.
    pub(crate) fn is_calm(&self, config: &Config, now: Instant) -> bool {
        let has_replies = self.timely.is_some_and(|at| now.since(at) < HALF_LIFE);
        (!self.is_slowed() || (has_replies && self.doubt.is_none()))
            && !self.was_saturated(config.quorum_overlap_max(), now)
    }

    /// Whether the node is saturated, and will stay so while the delay lasts.
    pub(crate) fn has_deep_queue(&self, now: Instant) -> bool {
        // Rule: shallow-queues-keep-probes
        self.is_saturated(now) && self.median() >= DEEP_QUEUE
    }

    /// Whether to send a ping now, only to measure the delay. A node whose neighbors start all
    /// probes receives no acks, and would not learn that the overload has ended.
    pub(crate) fn take_measurement(&mut self, now: Instant) -> bool {
        // Rule: slowed-nodes-measure
        let is_due = self.is_slowed() && now.since(self.measured) >= HALF_LIFE;
        if is_due {
            self.measured = now;
        }
        is_due
    }

    /// Records the ack of a ping that was `sent` to a peer with this `usual` round-trip time.
    pub(crate) fn on_ack(
        &mut self,
        config: &Config,
        peer: NodeId,
        sent: Instant,
        usual: Duration,
        now: Instant,
    ) -> Option<FreshPing> {
        // Rule: one-pause-counts-once
        if sent < self.stalled {
            return None;
        }
        let sample = Sample {
            peer: Some(peer),
            began: sent,
            ended: now,
            delay: now.since(sent).saturating_sub(usual),
        };
        self.measured = now;
        if sample.delay < late_min(config) {
            self.timely = Some(now);
        }
        let was_in_doubt = self.is_in_doubt();
        self.add(config, sample);
        // This peer has just answered, so no kernel holds the packets to it any longer.
        // Rule: doubt-sends-a-ping
        (self.is_in_doubt() && !was_in_doubt).then_some(FreshPing { to: peer })
    }

    /// Records how late any timer was. One pause has little weight.
    pub(crate) fn on_timer(&mut self, config: &Config, late: Duration) {
        let late = late.min(late_min(config));
        self.lateness = (self.lateness * (LATENESS_WEIGHT - 1) + late) / LATENESS_WEIGHT;
        self.lateness_peak = self.lateness_peak.max(self.lateness);
    }

    /// After a single stall, ignores the acks of the pings that were in flight. Each would
    /// otherwise count the stall again.
    pub(crate) fn ignore_acks(&mut self, config: &Config, stall: Duration, now: Instant) {
        let is_recent_stall =
            |it: &Sample| it.peer.is_none() && now.before(stall).since(it.ended) < SAMPLE_AGE_MAX;
        if stall >= late_min(config)
            && !self.is_slowed()
            && !self.samples.iter().any(is_recent_stall)
        {
            self.stalled = now;
        }
    }

    /// Records a timer that was late by `stall_min` or more.
    pub(crate) fn on_stall(&mut self, config: &Config, stall: Duration, now: Instant) {
        self.ignore_acks(config, stall, now);
        let sample = Sample {
            peer: None,
            began: now.before(stall),
            ended: now,
            delay: stall,
        };
        self.add(config, sample);
    }

    pub(crate) fn set_quorum_at_stake(&mut self, is_quorum_at_stake: bool) {
        self.is_quorum_at_stake = is_quorum_at_stake;
    }

    /// Records that several local suspicions were refuted within `cut_window`. A saturated link
    /// with a short queue shows itself in this way, since it drops packets instead of delaying them.
    pub(crate) fn on_suspicions_refuted(&mut self, config: &Config, now: Instant) {
        // A flapping zone looks the same to the majority, which a slowdown would cost its quorum.
        if self.is_quorum_at_stake {
            return;
        }
        let since = self.refuted.map(|at| now.since(at));
        if since.is_some_and(|since| since < config.suspicion_min) {
            return;
        }
        self.refuted = Some(now);
        if since.is_some_and(|since| since < config.suspicion_max * 2) {
            // Rule: refutations-slow-down
            self.raise(self.factor * 2, now);
        }
    }

    pub(crate) fn sweep(&mut self, now: Instant) {
        self.lateness_peak -= self.lateness_peak / LATENESS_WEIGHT;
        // Rule: slow-decay-without-acks
        let half_life = if self.timely > Some(self.changed) {
            HALF_LIFE
        } else {
            SILENT_HALF_LIFE
        };
        if now.since(self.changed) >= half_life {
            self.factor = self.factor.div_ceil(2);
            self.changed = now;
        }
    }

    /// Adds a sample. Samples are ordered by start time, so that a peer that resumes and answers
    /// old pings does not displace newer, timely samples.
    fn add(&mut self, config: &Config, sample: Sample) {
        let same_peer = |other: &Sample| other.peer.is_some() && other.peer == sample.peer;
        let is_newer = |other: &Sample| other.began > sample.began;
        if self.samples.iter().any(|it| same_peer(it) && is_newer(it)) {
            return;
        }
        self.samples
            .retain(|it| !same_peer(it) && sample.began.since(it.ended) < SAMPLE_AGE_MAX);
        self.samples
            .insert(self.samples.partition_point(is_newer), sample);
        self.samples.truncate(SAMPLES);
        self.assess(config, sample);
    }

    /// Slows the node if the median is late, and the `latest` sample shows that the delay lasts.
    fn assess(&mut self, config: &Config, latest: Sample) {
        let delay = self.median();
        if delay < late_min(config) {
            self.doubt = None;
            return;
        }
        let now = latest.ended;
        let doubt = *self.doubt.get_or_insert(Doubt {
            since: now,
            round_trip: now.since(latest.began).saturating_sub(latest.delay),
        });
        // Rule: a-delay-must-last
        if latest.delay >= late_min(config) && self.delay_lasts(config, doubt, latest) {
            self.on_delay(config, delay, now);
        }
    }

    /// Whether a `late` sample is more than a part of the burst that raised the `doubt`.
    fn delay_lasts(&self, config: &Config, doubt: Doubt, late: Sample) -> bool {
        if self.is_busy() {
            // Late timers or an earlier delay have already shown the load.
            true
        } else if late.began >= doubt.since + HELD_MAX {
            // The link has worked for so long that the kernel cannot have held this ping.
            true
        } else if self.timely >= Some(doubt.since) {
            // New pings pass. The kernel releases those that it held for each peer separately.
            false
        } else {
            // Nothing has arrived in time, which counts once the fresh ping is late itself.
            late.ended >= doubt.since + doubt.round_trip + late_min(config)
        }
    }

    /// The median delay of the samples. Missing samples count as timely.
    fn median(&self) -> Duration {
        let mut delays: [_; SAMPLES] =
            std::array::from_fn(|at| self.samples.get(at).map_or(Duration::ZERO, |it| it.delay));
        delays.sort_unstable();
        delays[SAMPLES / 2]
    }

    fn on_delay(&mut self, config: &Config, delay: Duration, now: Instant) {
        let timeouts = delay.as_micros() / late_min(config).as_micros();
        if let Some(doublings) = timeouts.min(FACTOR_MAX.into()).checked_ilog2() {
            self.raise(FACTOR_MIN << doublings, now);
            // If anyone answers in time, the late peers are at fault, and probes still mean something.
            if delay >= config.suspicion_min / 2
                && self.timely.is_none_or(|at| now.since(at) >= HALF_LIFE)
            {
                // Rule: slowdown
                self.saturated = Some(now);
            }
        }
    }

    fn raise(&mut self, factor: u32, now: Instant) {
        let factor = factor.clamp(FACTOR_MIN, FACTOR_MAX);
        if factor >= self.factor {
            self.factor = factor;
            self.changed = now;
        }
    }
}

/// The delay from which a reply or timer counts as late.
fn late_min(config: &Config) -> Duration {
    config.probe_timeout_min.max(LATE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::at;

    const CONFIG: Config = Config::lan();

    /// Records acks from these peers, `delay` after pings sent at `sent`. Both are in milliseconds.
    fn acks(overload: &mut Overload, peers: std::ops::Range<u64>, sent: u64, delay: u64) {
        for peer in peers.map(NodeId) {
            overload.on_ack(&CONFIG, peer, at(sent), Duration::ZERO, at(sent + delay));
        }
    }

    /// Records three late acks, and the equally late one of the fresh ping.
    fn lasting_delay(overload: &mut Overload, sent: u64, delay: u64) {
        acks(overload, 0..3, sent, delay);
        acks(overload, 2..3, sent + delay, delay);
    }

    #[test]
    fn the_slowdown_follows_the_delay_of_most_replies() {
        for (delay, factor, saturated) in [
            (199, 1, false),
            (200, 4, false),
            (799, 8, false),
            (1500, 16, true),
            (20_000, 32, true),
        ] {
            let mut overload = Overload::default();
            lasting_delay(&mut overload, 0, delay);
            let found = (overload.factor(), overload.is_saturated(at(2 * delay)));
            assert_eq!(found, (factor, saturated), "{delay} ms");
        }
    }

    #[test]
    fn the_grace_follows_the_wait_for_the_cpu_and_ends_after_it() {
        for (late, grace) in [(0, 0), (4, 0), (12, 9), (150, 12)] {
            let mut overload = Overload::default();
            (0..100).for_each(|_| overload.on_timer(&CONFIG, Duration::from_millis(late)));
            assert_eq!(
                overload.starvation_grace(&CONFIG).as_secs(),
                grace,
                "{late} ms"
            );
            for second in 0..40 {
                overload.on_timer(&CONFIG, Duration::ZERO);
                overload.sweep(at(second * 1000));
            }
            assert!(overload.starvation_grace(&CONFIG).is_zero() && !overload.waits_for_cpu());
        }
    }

    #[test]
    fn two_slow_peers_are_no_overload() {
        let mut overload = Overload::default();
        (0..10).for_each(|round| acks(&mut overload, 0..2, round * 1000, 900));
        assert!(!overload.is_slowed());
    }

    #[test]
    fn slow_peers_beside_a_timely_one_do_not_saturate() {
        let mut overload = Overload::default();
        acks(&mut overload, 9..10, 0, 1);
        lasting_delay(&mut overload, 500, 2000);
        assert!(overload.is_slowed() && !overload.is_saturated(at(4500)));
    }

    #[test]
    fn one_pause_is_no_overload_whatever_was_in_flight() {
        let mut overload = Overload::default();
        overload.on_stall(&CONFIG, Duration::from_secs(2), at(2100));
        acks(&mut overload, 0..5, 0, 2100);
        assert!(!overload.is_slowed() && !overload.is_in_doubt());
    }

    #[test]
    fn jitter_is_no_overload_under_any_probe_timeout() {
        let config = Config {
            probe_timeout_min: Duration::ZERO,
            ..CONFIG
        };
        let mut overload = Overload::default();
        for peer in (0..5).map(NodeId) {
            overload.on_ack(&config, peer, at(0), Duration::ZERO, at(50));
        }
        assert!(!overload.is_slowed() && !overload.is_in_doubt());
    }

    #[test]
    fn late_replies_to_old_pings_are_no_overload() {
        let mut overload = Overload::default();
        acks(&mut overload, 0..3, 7000, 1);
        acks(&mut overload, 3..10, 0, 8000);
        assert!(!overload.is_slowed() && !overload.is_in_doubt());
    }

    #[test]
    fn stalls_count_only_if_they_are_frequent() {
        for (gap, slowed) in [(1000, true), (6000, false)] {
            let mut overload = Overload::default();
            for stall in 1..10 {
                overload.on_stall(&CONFIG, Duration::from_millis(500), at(stall * gap));
            }
            assert_eq!(overload.is_slowed(), slowed);
        }
    }

    #[test]
    fn a_burst_of_late_acks_counts_only_if_the_delay_lasts() {
        // The burst arrives at 2,000 ms. One more late ack follows.
        for (is_fresh_ping_timely, sent, arrived, is_slowed) in [
            (false, 500, 2199, false),
            (false, 500, 2200, true),
            (false, 2000, 2200, true),
            (true, 500, 2900, false),
            (true, 2999, 3300, false),
            (true, 3000, 3300, true),
        ] {
            let mut overload = Overload::default();
            acks(&mut overload, 0..5, 0, 2000);
            assert!(overload.is_in_doubt());
            if is_fresh_ping_timely {
                acks(&mut overload, 2..3, 2000, 1);
            }
            acks(&mut overload, 5..6, sent, arrived - sent);
            assert_eq!(overload.is_slowed(), is_slowed, "{sent} to {arrived} ms");
        }
    }

    #[test]
    fn timely_acks_end_the_doubt_so_that_each_burst_stands_alone() {
        let mut overload = Overload::default();
        for began in [0, 4000, 8000] {
            acks(&mut overload, 0..5, began, 2000);
            acks(&mut overload, 0..3, began + 2000, 1);
            assert!(!overload.is_slowed() && !overload.is_in_doubt());
        }
    }

    #[test]
    fn refutations_count_only_if_they_recur_without_quorum() {
        for (is_quorum_at_stake, expected) in [(false, [1, 1, 4, 8]), (true, [1; 4])] {
            let mut overload = Overload::default();
            overload.set_quorum_at_stake(is_quorum_at_stake);
            let factors = [0, 100, 3000, 6000].map(|millis| {
                overload.on_suspicions_refuted(&CONFIG, at(millis));
                overload.factor()
            });
            assert_eq!(factors, expected);
        }
    }

    #[test]
    fn a_busy_host_needs_no_fresh_ping() {
        let mut overload = Overload::default();
        overload.on_timer(&CONFIG, BUSY_LATENESS * LATENESS_WEIGHT);
        acks(&mut overload, 0..3, 0, 2000);
        assert!(overload.is_slowed());
    }

    #[test]
    fn the_slowdown_ends_without_further_evidence() {
        let mut overload = Overload::default();
        lasting_delay(&mut overload, 0, 2000);
        let factors = [8, 9, 14, 19, 24, 29, 34].map(|seconds| {
            acks(&mut overload, 0..1, seconds * 1000 - 1, 1);
            overload.sweep(at(seconds * 1000));
            overload.factor()
        });
        assert_eq!(factors, [32, 16, 8, 4, 2, 1, 1]);
    }

    #[test]
    fn it_ends_more_slowly_in_silence() {
        let mut overload = Overload::default();
        lasting_delay(&mut overload, 0, 2000);
        let factors = [63, 64].map(|seconds| {
            overload.sweep(at(seconds * 1000));
            overload.factor()
        });
        assert_eq!(factors, [32, 16]);
    }

    #[test]
    fn only_a_slowed_node_without_acks_pings_to_measure() {
        let mut overload = Overload::default();
        assert!(!overload.take_measurement(at(10_000)));
        lasting_delay(&mut overload, 10_000, 1000);
        let due = [16_999, 17_000, 21_999, 22_000].map(|now| overload.take_measurement(at(now)));
        assert_eq!(due, [false, true, false, true]);
    }
}
