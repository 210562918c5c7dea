//! The lateness of timers that the node reports to its operator.
//!
//! A lack of CPU makes many timers late, and a pause only one. The failure detector must allow for both,
//! but only the first calls for more CPU. This average therefore leaves out the worst timer. Samples
//! also expire, because a node that receives packets may run few timers of its own.

use std::collections::VecDeque;
use std::time::Duration;

use convoke_core::{Config, Instant};

const SAMPLES: usize = 16;
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(60);
/// One timer counts for at most `probe_timeout_min`, or for this long if that is more.
const SAMPLE_CAP_MIN: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct Lateness {
    /// Oldest first.
    samples: VecDeque<Sample>,
}

#[derive(Debug)]
struct Sample {
    ran: Instant,
    late: Duration,
}

impl Lateness {
    pub(super) fn on_timer(&mut self, config: &Config, due: Instant, now: Instant) {
        // A timer that was already due when the previous one ran would count the same pause again.
        let due = self.samples.back().map_or(due, |last| due.max(last.ran));
        let late = (now - due).min(config.probe_timeout_min.max(SAMPLE_CAP_MIN));
        if self.samples.len() == SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { ran: now, late });
    }

    /// Missing samples count as timely.
    pub(super) fn average(&self, now: Instant) -> Duration {
        let recent = self
            .samples
            .iter()
            .filter(|sample| now - sample.ran < SAMPLE_AGE_MAX)
            .map(|sample| sample.late);
        let worst = recent.clone().max().unwrap_or_default();
        (recent.sum::<Duration>() - worst) / (SAMPLES as u32 - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN + Duration::from_millis(millis)
    }

    #[test]
    fn one_pause_does_not_count_however_many_timers_it_delays() {
        let mut lateness = Lateness::default();
        for due in [0, 1000, 2000] {
            lateness.on_timer(&Config::lan(), at(due), at(35_000));
            assert_eq!(lateness.average(at(35_000)), Duration::ZERO);
        }
    }

    #[test]
    fn a_lasting_wait_counts_and_expires_without_further_timers() {
        for (late, average) in [(1, 1), (30, 30), (900, 200)] {
            let mut lateness = Lateness::default();
            for due in (0..20_000).step_by(1000) {
                lateness.on_timer(&Config::lan(), at(due), at(due + late));
            }
            assert_eq!(lateness.average(at(20_000)).as_millis(), average);
            assert_eq!(lateness.average(at(80_000)), Duration::ZERO);
        }
    }
}
