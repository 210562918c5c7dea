//! The arguments of `convoke measure`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};
use convoke::measure::{MARKERS_MAX, MeasureOptions, SAMPLE_MAX, TIMEOUT_MAX};

use crate::config::{cli_duration, show_duration};

#[derive(Clone, Debug, Args)]
pub(crate) struct MeasureArgs {
    /// Number of markers, sent 200 ms apart; up to 100
    #[arg(long, value_name = "N", default_value_t = MeasureOptions::default().markers,
        value_parser = value_parser!(u16).range(1..=i64::from(MARKERS_MAX)))]
    pub(crate) markers: u16,
    /// Collect times from at most N members, chosen at random; up to 2048
    #[arg(long, value_name = "N", default_value_t = MeasureOptions::default().sample,
        value_parser = value_parser!(u16).range(1..=i64::from(SAMPLE_MAX)))]
    pub(crate) sample: u16,
    /// How long after the last marker to wait for members that lack one
    #[arg(long, value_name = "T", default_value = "10s", value_parser = timeout)]
    pub(crate) timeout: Duration,
    /// Print JSON, with each member's times
    #[arg(long)]
    pub(crate) json: bool,
    /// Also write a plot to this SVG file
    #[arg(long, value_name = "FILE")]
    pub(crate) plot: Option<PathBuf>,
}

fn timeout(text: &str) -> Result<Duration, String> {
    let timeout = cli_duration(text)?;
    let is_valid = !timeout.is_zero() && timeout <= TIMEOUT_MAX;
    let rule = || format!("expected more than 0, up to {}", show_duration(TIMEOUT_MAX));
    is_valid.then_some(timeout).ok_or_else(rule)
}
