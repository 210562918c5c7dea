//! How long routine changes wait before their file is rewritten.
//!
//! A file is replaced as a whole, so a delay in proportion to its size keeps the bytes per day constant.

use std::time::Duration;

pub(crate) const DELAY_MIN: Duration = Duration::from_secs(5);
const DELAY_PER_ENTRY: Duration = Duration::from_millis(200);
const DELAY_MAX: Duration = Duration::from_secs(3600);
const OUTDATED_DELAY_MAX: Duration = Duration::from_secs(300);

/// The delay for a file with this many entries, most of which are still right.
pub(crate) fn routine_delay(entries: usize) -> Duration {
    DELAY_PER_ENTRY
        .mul_f64(entries as f64)
        .clamp(DELAY_MIN, DELAY_MAX)
}

/// The delay for a file with this many entries, on which a restart could no longer rely.
pub(super) fn outdated_delay(entries: usize) -> Duration {
    (routine_delay(entries) / 2).clamp(DELAY_MIN, OUTDATED_DELAY_MAX)
}

#[cfg(test)]
mod tests {
    use convoke_core::absentees::RECORDED_MAX;

    use super::*;

    #[test]
    fn routine_changes_cost_less_than_200_megabytes_a_day_up_to_20_000_members() {
        let per_day = |entries: usize, bytes_each: usize| {
            (entries * bytes_each) as f64 * 86_400.0 / routine_delay(entries).as_secs_f64()
        };
        for members in [3, 100, 1000, 10_000, 20_000] {
            let bytes = per_day(members, 310) + per_day(RECORDED_MAX, 95);
            assert!(bytes < 200e6, "{members} members: {bytes}");
        }
    }
}
