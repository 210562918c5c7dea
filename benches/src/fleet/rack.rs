//! Cuts off a few agents, and measures the heal when they return.
//!
//! Lists that are complete need not stay so: the rack brings its failure declarations with it. A heal
//! therefore has two times, and ends only when no list has changed for a while.

use std::time::{Duration, Instant};

use super::agents::Agents;
use crate::harness::address;
use crate::harness::agent::group;
use crate::harness::meter::{Cost, Meter, Scope};
use crate::harness::namespace::{Namespace, report};

/// The share of the fleet that is cut off.
const RACK_PERCENT: usize = 3;
/// The cost of a heal includes this time after the last change, because refutations go on.
const AFTERMATH: Duration = Duration::from_secs(5);

/// Makes the cuts in turn. Each heal is watched until no list has changed for `quiet`.
pub(super) fn measure(
    agents: &mut Agents,
    namespace: &Namespace,
    cuts: &[Duration],
    quiet: Duration,
) -> anyhow::Result<()> {
    let all = agents.numbers();
    let size = (all.len() * RACK_PERCENT).div_ceil(100);
    // The racks take turns, because a detector may treat a member that has just failed differently.
    let racks = all[agents.permanent()..].rchunks_exact(size).cycle();
    for (&length, rack) in cuts.iter().zip(racks) {
        let name = format!("Cut of {} s", length.as_secs());
        agents.rack = rack.iter().copied().collect();
        agents.falsely_failed.clear();
        cut_off(namespace, rack, &all)?;
        Cost::of_waiting(length)?.report_total(&name, all.len());
        agents.read_logs();
        report(
            format!("{name}: entries missing"),
            "",
            agents.missing_entries() as f64,
        );
        heal(
            &format!("Heal after {} s", length.as_secs()),
            agents,
            namespace,
            quiet,
        )?;
        let events = agents.take_false_failures() as f64;
        report(format!("{name}: false failure events"), "", events);
        let members = agents.falsely_failed.len() as f64;
        report(format!("{name}: falsely failed, large side"), "", members);
    }
    agents.rack.clear();
    Ok(())
}

/// Drops all packets between the rack and the other agents. Both lists are consecutive numbers.
///
/// Serf does not bind the TCP connections that it opens, so all of them come from 127.0.0.1. Their
/// sender is known only by the group that owns the socket.
fn cut_off(namespace: &Namespace, rack: &[usize], all: &[usize]) -> anyhow::Result<()> {
    let sides = |field: &str, value: fn(usize) -> String| {
        let [rack, all] =
            [rack, all].map(|list| format!("{}-{}", value(list[0]), value(list[list.len() - 1])));
        (
            format!("{field} {rack}"),
            format!("{field} {all} {field} != {rack}"),
        )
    };
    let (to_rack, to_rest) = sides("ip daddr", |number| address(number).to_string());
    let (from_rack, from_rest) = sides("ip saddr", |number| address(number).to_string());
    let (by_rack, by_rest) = sides("meta skgid", |number| group(number).to_string());
    namespace.mark_and_filter(
        &format!("{by_rack} {to_rest} meta mark set 1\n{by_rest} {to_rack} meta mark set 1"),
        &format!("{from_rack} {to_rest} drop\n{from_rest} {to_rack} drop\nmeta mark 1 drop"),
    )
}

fn heal(
    name: &str,
    agents: &mut Agents,
    namespace: &Namespace,
    quiet: Duration,
) -> anyhow::Result<()> {
    let meter = Meter::start(Scope::Others)?;
    // Packets pass before `nft` exits, so its run counts.
    let began = Instant::now();
    namespace.filter("")?;
    agents.converge();
    let complete = agents.last_change_after(began);
    report(
        format!("{name}: first complete"),
        "s",
        complete.as_secs_f64(),
    );
    loop {
        agents.wait_until_stable(began, AFTERMATH);
        let last = agents.last_change_after(began);
        let cost = meter.read()?;
        let has_changed = |agents: &Agents| agents.last_change_after(began) > last;
        agents.wait_until(|agents| has_changed(agents) || began.elapsed() >= last + quiet);
        if !has_changed(agents) {
            report(format!("{name}: last change"), "s", last.as_secs_f64());
            cost.report_total(name, agents.numbers().len());
            return Ok(());
        }
    }
}
