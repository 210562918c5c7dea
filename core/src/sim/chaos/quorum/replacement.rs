//! The availability trial: a connected cluster replaces a minority of its nodes at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Report, Rule, Trial, workers};
use crate::context::output::Event;
use crate::model::config::{Config, SplitBrain};
use crate::sim::Burden;
use crate::voting::NoQuorum;

const ROUNDS: u32 = 4;
/// Enough for the failed members to outnumber the running ones in most trials.
const TURNOVER_ROUNDS: u32 = 10;

/// Runs the availability trial of a seed.
pub fn replacements(seed: u64, rule: Rule) -> Report {
    let mut trial = Trial::new(seed, rule);
    trial.burden(seed);
    let result = (0..ROUNDS).try_for_each(|_| replace_some(&mut trial));
    let result = result.and_then(|()| outpace_autoclean(&mut trial));
    trial.finish(result)
}

/// Continues with the default autoclean time, so that lost members stay listed.
fn outpace_autoclean(trial: &mut Trial) -> Result<(), String> {
    let world = &mut trial.world;
    // An overloaded node may withhold quorum, and the other policies count missing members.
    let policy = world.config.split_brain;
    if !world.burdens.is_empty() || !matches!(policy, SplitBrain::Off | SplitBrain::KeepMajority) {
        return Ok(());
    }
    let autoclean = Config::lan().autoclean;
    world.config.autoclean = autoclean;
    for node in world.running() {
        world.tell(node, |engine, now| engine.set_autoclean(now, autoclean));
    }
    if trial.rng.bool() {
        return workers::restart_without_some(trial);
    }
    (0..TURNOVER_ROUNDS).try_for_each(|_| {
        let period = Duration::from_millis(trial.rng.u64(10_000..15_000));
        replace(trial, 1, period)
    })
}

/// Advances time. Returns the nodes that rightly withheld quorum: stalls as long as a probe timeout
/// are an overload, under which several failures may hide a partition.
fn pass(trial: &mut Trial, time: Duration) -> BTreeSet<usize> {
    let world = &mut trial.world;
    let may_overload = world.burdens.contains(&Burden::LONG_STALLS);
    let (end, mut overloaded) = (world.now + time, BTreeSet::new());
    while may_overload && world.now < end {
        overloaded.extend(world.running().into_iter().filter(|&node| {
            world.nodes[node].engine().quorum_status().reason() == Some(&NoQuorum::Overloaded)
        }));
        world.run_for(end.since(world.now).min(Duration::from_secs(1)));
    }
    world.run_for(end.since(world.now));
    overloaded
}

fn replace_some(trial: &mut Trial) -> Result<(), String> {
    let (size, config) = (trial.world.running().len(), &trial.world.config);
    let count = match config.split_brain {
        // Replace only one node, because these policies treat two nodes that vanish together as a
        // side that may still be running.
        SplitBrain::KeepOldest | SplitBrain::DownAll => 1,
        _ => trial.rng.usize(1..size.div_ceil(2)),
    };
    let time = config.suspicion_max * 2 + config.autoclean.unwrap_or_default();
    replace(trial, count, time)
}

/// Replaces `count` nodes, and checks the cluster after `time`.
fn replace(trial: &mut Trial, count: usize, time: Duration) -> Result<(), String> {
    let (mut staying, began) = (trial.world.running(), trial.world.now);
    trial.rng.shuffle(&mut staying);
    let going = staying.split_off(staying.len() - count);
    let adds_first = trial.rng.bool();
    for &old in &going {
        let new = trial.world.add_down();
        if !adds_first {
            trial.stop(old);
            if trial.rng.bool() {
                trial.world.nodes[new].address = trial.world.nodes[old].address;
            }
        }
        trial.world.start(new);
        trial.join(new, staying[0]);
    }
    if adds_first {
        let pause = Duration::from_millis(trial.rng.u64(..3_000));
        trial.world.run_for(pause);
        going.into_iter().for_each(|old| trial.stop(old));
    }
    let overloaded = pass(trial, time);
    for node in trial.world.running() {
        if overloaded.contains(&node) {
            continue;
        }
        let mut events = trial.world.nodes[node].events.iter();
        let lapse = events.find(|(at, event)| {
            *at >= began && matches!(event, Event::QuorumLost | Event::Downed(_))
        });
        let lapse = lapse.filter(|_| staying.contains(&node));
        if lapse.is_some() || !trial.serves(node) {
            return Err(format!(
                "n{node} of a connected cluster stopped serving: {lapse:?}"
            ));
        }
    }
    Ok(())
}
