//! The fleet's layout: `--set zones`, `--set round_trip` and `--set voters`.

use std::time::Duration;

use convoke_core::sim::report::{Contender, Net, Params, Setup};
use convoke_core::voting::VOTERS_MAX;

use super::words::{count, counted, human_duration, round};
use crate::config::show_duration;

const ZONES_MAX: usize = 64;
const ROUND_TRIP_MAX: Duration = Duration::from_secs(2);

pub(super) fn zones(value: &str, nodes: usize) -> Result<usize, String> {
    let most = nodes.min(ZONES_MAX);
    let number = value.parse().ok().filter(|n| (2..=most).contains(n));
    number.ok_or_else(|| format!("expected a number of zones, 2 to {most}, found {value:?}"))
}

pub(super) fn voters(value: &str, nodes: usize) -> Result<usize, String> {
    let most = nodes.min(VOTERS_MAX);
    let number = value.parse().ok().filter(|n| (1..=most).contains(n));
    number.ok_or_else(|| format!("expected a number of voters, 1 to {most}, found {value:?}"))
}

pub(super) fn round_trip(value: &str) -> Result<Duration, String> {
    let time: Duration = super::set::read(value)?;
    if time > ROUND_TRIP_MAX {
        let most = show_duration(ROUND_TRIP_MAX);
        return Err(format!(
            "{value:?} is out of range: expected at most {most}"
        ));
    }
    Ok(time)
}

/// The key that does not fit the other options, and why.
pub(super) fn conflict(params: &Params, net: Net) -> Option<(&'static str, &'static str)> {
    match (params.zones, params.round_trip) {
        (None, Some(_)) => Some((
            "round_trip",
            "this is the round trip between zones: add their number, such as --set zones=3",
        )),
        (Some(_), _) if net == Net::Wan => Some((
            "zones",
            "--net wan has four regions of its own: replace it with --set round_trip=TIME \
             --set profile=wan",
        )),
        _ => None,
    }
}

/// The layout as the end of a heading, with a leading comma. Empty for the default.
pub(super) fn describe(setup: &Setup) -> String {
    let params = &setup.params;
    let zones = params.zones.map(|zones| {
        let time = human_duration(params.round_trip.unwrap_or(Params::ROUND_TRIP));
        format!(
            ", {} zones with a round trip of {}",
            count(zones as u64),
            round(&time)
        )
    });
    let voters = params
        .voters
        .filter(|_| setup.protocol == Contender::Convoke);
    let voters = voters.map(|voters| {
        let workers = counted((setup.nodes - voters) as u64, "worker");
        format!(", {} and {workers}", counted(voters as u64, "voter"))
    });
    zones.into_iter().chain(voters).collect()
}
