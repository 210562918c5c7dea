//! Events that hit a whole fleet of any size, in virtual time.
//!
//! The full simulator needs time and memory for every pair of members. Here only a sample of the members are
//! engines, which still meet every fixed rate and every pass over all members. Paths are shorter than in the
//! fleet, and there is no voting, transport or cost of CPU, so the times are lower bounds.

mod events;
mod sample;

use clap::{Parser, ValueEnum};
use convoke_core::Config;

use crate::harness::report::{self, Run};

/// Measure events that hit a whole fleet, with a few engines among synthetic members
#[derive(Debug, Parser)]
struct Args {
    /// Fleet sizes
    #[arg(long, value_delimiter = ',', default_value = "2000,10000,100000", value_parser = clap::value_parser!(u32).range(100..=120_000))]
    members: Vec<u32>,
    /// The events to measure
    #[arg(long, value_delimiter = ',', default_value = "zone,restart,rack")]
    events: Vec<Event>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Event {
    /// A third of the fleet is lost, and returns in a heal
    Zone,
    /// The fleet restarts in ten waves
    Restart,
    /// Forty members are cut off
    Rack,
}

/// The program. Prints a Markdown table.
///
/// # Errors
/// If the member lists do not converge, or a running member is declared failed.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let mut runs = Vec::new();
    for &members in &args.members {
        let mut run = Run::new(format!("{members} members"));
        let mut fleet = events::Fleet::new(&Config::lan(), members as usize);
        for event in &args.events {
            match event {
                Event::Zone => fleet.lose_and_heal_a_zone()?,
                Event::Restart => fleet.restart_in_waves()?,
                Event::Rack => fleet
                    .records
                    .extend(events::cut_off_a_rack(&Config::lan(), members as usize)?),
            }
        }
        fleet.records.into_iter().for_each(|it| run.add(it));
        runs.push(run);
    }
    report::print(&runs);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node gets updates from four members, each as fast as it can pass them on itself.
    #[test]
    #[ignore = "takes half a minute; tests/run --long runs it"]
    fn a_hundred_thousand_members_heal_without_overflowing_the_queue() {
        assert_heal(100_000, [3.0, 1.0]);
    }

    /// At the rate of one flush for each gossip interval, these would take 4.5 s and 2.8 s.
    #[test]
    fn ten_thousand_members_heal_without_a_backlog() {
        assert_heal(10_000, [1.0, 1.0]);
    }

    fn assert_heal(members: usize, seconds_max: [f64; 2]) {
        let mut fleet = events::Fleet::new(&Config::lan(), members);
        fleet.lose_and_heal_a_zone().unwrap();
        let names = ["The heal: known to all", "The heal: an unrelated update"];
        for (name, max) in names.into_iter().zip(seconds_max) {
            let record = fleet.records.iter().find(|it| it.name == name).unwrap();
            let seconds = record.samples.median();
            assert!(seconds < max, "{name}: {seconds}");
        }
    }
}
