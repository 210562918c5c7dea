//! Limits on the mean of a measurement over several seeds.
//!
//! Each limit guards a protocol rule. It lies between the mean measured with that rule on and the
//! mean with it off, and records both. It should be at least three standard errors from each, so that
//! other seeds do not change the outcome. `tests/without-rule` prints the results and their standard
//! errors. A scenario may have further limits, which bound results that the rule hardly changes.

/// The recorded mean with all rules.
#[derive(Clone, Copy)]
pub(super) struct With(pub(super) f64);

/// The recorded mean without a rule. If the limit guards several rules, this is the lowest of their
/// means.
#[derive(Clone, Copy)]
pub(super) struct Without(pub(super) f64);

#[derive(Clone, Copy)]
pub(super) struct Limit {
    what: &'static str,
    max: f64,
    with: With,
    without: Without,
}

pub(super) fn limit(what: &'static str, max: f64, with: With, without: Without) -> Limit {
    Limit {
        what,
        max,
        with,
        without,
    }
}

/// Runs the first `seeds` seeds, and asserts that the mean of each measurement is below its limit.
#[track_caller]
#[expect(clippy::print_stdout, reason = "tests/without-rule reads the results")]
pub(super) fn assert_means<const N: usize>(
    seeds: u64,
    limits: [Limit; N],
    run: impl FnMut(u64) -> [f64; N],
) {
    let runs: Vec<_> = (0..seeds).map(run).collect();
    let mut exceeded = Vec::new();
    for (at, limit) in limits.into_iter().enumerate() {
        let (mean, error) = mean_and_error(runs.iter().map(|run| run[at]));
        let (what, max, with, without) = (limit.what, limit.max, limit.with.0, limit.without.0);
        println!("measured: {mean:.3} ± {error:.3} {what} (limit {max})");
        if mean >= max {
            exceeded.push(format!(
                "{mean:.3} {what}, limit {max}; recorded {with} with the rule and {without} without"
            ));
        }
    }
    assert!(exceeded.is_empty(), "above its limit: {exceeded:#?}");
}

/// The mean and its standard error.
fn mean_and_error(values: impl ExactSizeIterator<Item = f64> + Clone) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.clone().sum::<f64>() / count;
    let squares: f64 = values.map(|value| (value - mean).powi(2)).sum();
    (mean, (squares / (count - 1.0) / count).sqrt())
}
