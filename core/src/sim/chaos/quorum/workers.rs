//! A part of the availability trial: a cluster with workers restarts as a whole, and some workers stay away.

use std::time::Duration;

use super::Trial;

/// Longer than a restarted node waits for its stored members, and then takes to vote.
const WATCH_SECONDS: u32 = 30;

/// No worker may get a seat, because the voters all return and every member knows of workers.
pub(super) fn restart_without_some(trial: &mut Trial) -> Result<(), String> {
    let voters = trial.world.running();
    let workers = add(trial, voters[0]);
    watch(trial, &voters, 10)?;
    let is_power_cut = trial.rng.bool();
    trial.log(format_args!("all stop, power cut: {is_power_cut}"));
    for &node in voters.iter().chain(&workers) {
        if is_power_cut {
            trial.world.crash(node);
        } else {
            trial.world.shut_down(node);
        }
    }
    let returning = &workers[..trial.rng.usize(..workers.len())];
    trial.log(format_args!("the voters and {returning:?} start"));
    for &node in voters.iter().chain(returning) {
        trial.world.start(node);
    }
    watch(trial, &voters, 10)?;
    add(trial, voters[0]);
    watch(trial, &voters, WATCH_SECONDS)?;
    match voters.iter().find(|&&node| !trial.serves(node)) {
        Some(node) => Err(format!("n{node} does not serve after a restart of all")),
        None => Ok(()),
    }
}

fn add(trial: &mut Trial, by: usize) -> Vec<usize> {
    let count = trial.rng.usize(1..5);
    let workers: Vec<_> = (0..count).map(|_| trial.world.add_down()).collect();
    for &worker in &workers {
        trial.world.nodes[worker].voter = false;
        trial.world.start(worker);
        trial.join(worker, by);
    }
    workers
}

fn watch(trial: &mut Trial, voters: &[usize], seconds: u32) -> Result<(), String> {
    for _ in 0..seconds {
        trial.world.run_for(Duration::from_secs(1));
        let nodes = &trial.world.nodes;
        let is_worker = |name| nodes.iter().any(|it| !it.voter && it.name == name);
        for &voter in voters {
            let status = nodes[voter].engine().quorum_status();
            if let Some(name) = status.voters().find(|&name| is_worker(name.clone())) {
                return Err(format!("n{voter} has seated the worker {name}"));
            }
        }
    }
    Ok(())
}
