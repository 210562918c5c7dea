//! The figure that a row shows, as numbers and as text.

use super::simulate::{Outcome, Percentiles};
use crate::harness::record::NEVER;

/// The figure that a row takes from a simulation's result. Times are in milliseconds, and are shown
/// as median and maximum unless the variant's name ends in `P99` or `Max`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reading {
    Known,
    KnownP99,
    Failed,
    FailedMax,
    /// When all nodes knew of the last failure in a run.
    LastFailed,
    Healed,
    /// When the last side of a partition had lost quorum, and had stopped answering.
    RackLostQuorum,
    RackStopped,
    Messages,
    MessageRate,
    ByteRate,
    BusiestBytes,
    /// The mean per run.
    Suspicions,
    /// Events, and members affected.
    FalseFailures,
    /// Events, events at healthy nodes, and members affected.
    FalseFailuresByObserver,
    /// Events about running members, healthy or not, and members affected.
    RunningFailed,
}

impl Reading {
    /// The numbers that the row's limits apply to.
    pub(super) fn values(self, of: &Outcome, seeds: u64) -> Vec<f64> {
        let times = self.times(of).0;
        let [p50, p99, max] = [times.p50, times.p99, times.max].map(|it| it.unwrap_or(NEVER));
        let (events, members) = (
            of.false_failed_events as f64,
            of.false_failed_members as f64,
        );
        match self {
            Self::Known | Self::Failed | Self::Healed if p50 == NEVER => vec![NEVER],
            Self::Known | Self::Failed | Self::Healed => vec![p50, max],
            Self::LastFailed | Self::RackLostQuorum | Self::RackStopped => vec![p50, max],
            Self::KnownP99 => vec![p99],
            Self::FailedMax => vec![max],
            Self::Messages | Self::MessageRate | Self::ByteRate | Self::BusiestBytes
                if of.is_unfinished =>
            {
                vec![f64::NAN]
            }
            Self::RunningFailed if of.running_failed_events == 0 => vec![0.0],
            Self::RunningFailed => vec![
                of.running_failed_events as f64,
                of.running_failed_members as f64,
            ],
            Self::Messages => vec![of.messages_per_node],
            Self::MessageRate => vec![of.messages_per_node_per_s],
            Self::ByteRate => vec![of.bytes_per_node_per_s],
            Self::BusiestBytes => vec![of.bytes_of_busiest_node],
            Self::Suspicions => vec![of.suspicions as f64 / seeds as f64],
            Self::FalseFailures | Self::FalseFailuresByObserver if events == 0.0 => vec![0.0],
            Self::FalseFailures => vec![events, members],
            Self::FalseFailuresByObserver => {
                vec![events, of.false_failed_events_at_healthy as f64, members]
            }
        }
    }

    pub(super) fn cell(self, of: &Outcome, seeds: u64) -> String {
        let (times, never) = self.times(of);
        let values = self.values(of, seeds).into_iter().map(|value| match value {
            NEVER => format!(
                "{} ({} of {})",
                self.timeout(of),
                count(never),
                count(times.samples)
            ),
            value => self.amount(value),
        });
        let text = Vec::from_iter(values).join(" / ");
        match (self, of.healed_then_diverged) {
            (Self::Healed, runs @ 1..) => format!("{text}, then diverged ({runs} of {seeds})"),
            _ => text,
        }
    }

    /// What is known of a time that was not measured.
    pub(super) fn timeout(self, of: &Outcome) -> String {
        let limit = match self {
            Self::Failed | Self::FailedMax | Self::LastFailed => of.never_failed_within_ms,
            Self::Healed => of.never_healed_within_ms,
            _ => of.never_known_within_ms,
        };
        limit.map_or("timeout".to_owned(), |limit| {
            format!("> {}", self.limit(limit))
        })
    }

    /// Formats a limit like a measurement, but without trailing zeros.
    pub(super) fn limit(self, value: f64) -> String {
        let amount = self.amount(value);
        let (number, unit) = amount.split_at(amount.find(' ').unwrap_or(amount.len()));
        match number.contains('.') {
            true => {
                number
                    .trim_end_matches('0')
                    .trim_end_matches('.')
                    .to_owned()
                    + unit
            }
            false => amount,
        }
    }

    pub(super) fn amount(self, value: f64) -> String {
        match self {
            _ if value.is_nan() => "unfinished".to_owned(),
            Self::Messages | Self::MessageRate | Self::Suspicions => format!("{value:.2}"),
            Self::FalseFailures | Self::FalseFailuresByObserver | Self::RunningFailed => {
                count(value as u64)
            }
            Self::ByteRate => bytes(value) + "/s",
            Self::BusiestBytes => bytes(value),
            _ if value > 0.0 && value < 99.95 => format!("{value:.1} ms"),
            _ if value < 999.5 => format!("{value:.0} ms"),
            _ => format!("{:.2} s", value / 1e3),
        }
    }

    /// The distribution that this reading's times come from, and its number of timeouts.
    fn times(self, of: &Outcome) -> (&Percentiles, u64) {
        let times = &of.including_timeouts;
        match (self, of.sides.last()) {
            (Self::Failed | Self::FailedMax, _) => (&times.failed_everywhere_ms, of.never_failed),
            (Self::LastFailed, _) => (&times.last_failure_known_ms, of.never_failed),
            (Self::Healed, _) => (&times.healed_ms, of.never_healed),
            (Self::RackLostQuorum, Some(rack)) => (&rack.lost_quorum_ms, 0),
            (Self::RackStopped, Some(rack)) => (&rack.stopped_answering_ms, 0),
            _ => (&times.known_by_all_ms, of.never_known),
        }
    }
}

pub(super) fn bytes(value: f64) -> String {
    match value {
        ..999.5 => format!("{value:.0} B"),
        999.5..99_950.0 => format!("{:.2} KB", value / 1e3),
        99_950.0..999_500.0 => format!("{:.0} KB", value / 1e3),
        _ => format!("{:.2} MB", value / 1e6),
    }
}

/// With thousands separators.
pub(super) fn count(number: u64) -> String {
    match number {
        ..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_and_divergence_are_shown() {
        let mut of = Outcome {
            never_healed: 2,
            never_healed_within_ms: Some(120_000.0),
            is_unfinished: true,
            ..Outcome::default()
        };
        of.including_timeouts.healed_ms.samples = 5;
        assert_eq!(Reading::Healed.cell(&of, 5), "> 120 s (2 of 5)");
        assert_eq!(Reading::ByteRate.cell(&of, 5), "unfinished");
        (of.including_timeouts.healed_ms.p50, of.healed_then_diverged) = (Some(999.6), 1);
        let expected = "1.00 s / > 120 s (2 of 5), then diverged (1 of 5)";
        assert_eq!(Reading::Healed.cell(&of, 5), expected);
    }

    #[test]
    fn numbers_have_units_and_separators() {
        assert_eq!(
            [0, 999, 1000, 339_002].map(count),
            ["0", "999", "1,000", "339,002"]
        );
        let times = [0.0, 12.54, 99.96, 4530.1].map(|it| Reading::Known.amount(it));
        assert_eq!(times, ["0 ms", "12.5 ms", "100 ms", "4.53 s"]);
        let limits = [20.0, 300.0, 10_000.0, 12_300.0].map(|it| Reading::Known.limit(it));
        assert_eq!(limits, ["20 ms", "300 ms", "10 s", "12.3 s"]);
        assert_eq!(Reading::ByteRate.limit(4000.0), "4 KB/s");
    }
}
