//! `convoke_core::sim`: scenarios and reports.

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use convoke_core::config::Config;
use convoke_core::sim::protocol::Health;
use convoke_core::sim::report::{
    Anomaly, Contender, Cut, Load, Net, Note, Params, Progress, Run, Scenario, Setup,
};
use convoke_core::time::Instant;

use super::is;

fn uses_setup(value: Setup)
where
    Setup: Send + Sync + Clone + Debug,
{
    let _ = Setup {
        scenario: is::<Scenario>(value.scenario),
        protocol: is::<Contender>(value.protocol),
        nodes: is::<usize>(value.nodes),
        loss: is::<f64>(value.loss),
        net: is::<Net>(value.net),
        config: is::<Config>(value.config),
        params: is::<Params>(value.params),
    };
}

fn uses_scenario(value: Scenario)
where
    Scenario: Send + Sync + Copy + Debug + Ord + Hash,
{
    match value {
        Scenario::Leave => {}
        Scenario::JoinStorm => {}
        Scenario::Crash => {}
        Scenario::MassCrash => {}
        Scenario::Anomalies => {}
        Scenario::Loss => {}
        Scenario::Partition => {}
        Scenario::Asymmetric => {}
        Scenario::Churn => {}
        Scenario::Steady => {}
        Scenario::Flapping => {}
        Scenario::RestartAll => {}
    }
}

fn uses_contender(value: Contender)
where
    Contender: Send + Sync + Copy + Debug + Ord + Hash,
{
    match value {
        Contender::Convoke => {}
        Contender::Lifeguard => {}
        Contender::Swim => {}
    }
}

fn uses_net(value: Net)
where
    Net: Send + Sync + Copy + Debug + Ord + Hash,
{
    match value {
        Net::Lan => {}
        Net::Wan => {}
        Net::Tail => {}
    }
}

fn uses_params(value: Params)
where
    Params: Send + Sync + Clone + Debug + Default + PartialEq,
{
    let _ = Params {
        duration: is::<Option<Duration>>(value.duration),
        share: is::<Option<f64>>(value.share),
        split: is::<Option<Vec<u32>>>(value.split),
        cut: is::<Option<Cut>>(value.cut),
        anomalous: is::<Option<usize>>(value.anomalous),
        stop: is::<Option<Duration>>(value.stop),
        run: is::<Option<Duration>>(value.run),
        anomaly: is::<Option<Anomaly>>(value.anomaly),
        refused: is::<bool>(value.refused),
        cpu: is::<Option<bool>>(value.cpu),
        checks: is::<bool>(value.checks),
    };
}

fn uses_cut(value: Cut)
where
    Cut: Send + Sync + Copy + Debug + Ord + Hash,
{
    match value {
        Cut::Both => {}
        Cut::OneWay => {}
        Cut::Pairs => {}
        Cut::Lossy => {}
    }
}

fn uses_anomaly(value: Anomaly)
where
    Anomaly: Send + Sync + Copy + Debug + Ord + Hash,
{
    match value {
        Anomaly::IoBlock => {}
        Anomaly::Freeze => {}
    }
}

fn uses_run(value: Run)
where
    Run: Send + Sync + Clone + Debug + Default,
{
    let _ = Run {
        seed: is::<u64>(value.seed),
        trace: is::<u64>(value.trace),
        known_by_all: is::<Vec<Duration>>(value.known_by_all),
        known: is::<Vec<Duration>>(value.known),
        first_suspected: is::<Vec<Duration>>(value.first_suspected),
        first_failed: is::<Vec<Duration>>(value.first_failed),
        failed_everywhere: is::<Vec<Duration>>(value.failed_everywhere),
        healed: is::<Vec<Duration>>(value.healed),
        false_failed_events: is::<u64>(value.false_failed_events),
        false_failed_members: is::<u64>(value.false_failed_members),
        false_failed_at_well: is::<u64>(value.false_failed_at_well),
        missed: is::<u64>(value.missed),
        suspicions: is::<u64>(value.suspicions),
        refutations: is::<u64>(value.refutations),
        messages: is::<u64>(value.messages),
        bytes: is::<u64>(value.bytes),
        bytes_of_busiest: is::<u64>(value.bytes_of_busiest),
        measured: is::<Duration>(value.measured),
        living: is::<usize>(value.living),
        converged: is::<bool>(value.converged),
        differences: is::<Vec<String>>(value.differences),
        violations: is::<Vec<String>>(value.violations),
        load: is::<Load>(value.load),
        notes: is::<Vec<Note>>(value.notes),
        marks: is::<Vec<(Instant, String)>>(value.marks),
        began: is::<Instant>(value.began),
        ended: is::<Instant>(value.ended),
    };
    let _: usize = Run::NOTES_MAX;
}

fn uses_load(value: Load)
where
    Load: Send + Sync + Clone + Debug + Default,
{
    let _ = Load {
        width: is::<Duration>(value.width),
        last: is::<Option<Duration>>(value.last),
        bins: is::<Vec<(u64, u64)>>(value.bins),
    };
    let _: fn(&Load) -> Duration = Load::length;
}

fn uses_note(value: Note)
where
    Note: Send + Sync + Copy + Debug + Eq,
{
    let _ = Note {
        at: is::<Instant>(value.at),
        observer: is::<u32>(value.observer),
        subject: is::<u32>(value.subject),
        health: is::<Health>(value.health),
    };
}

fn uses_progress(value: Progress)
where
    Progress: Send + Sync + Copy + Debug + PartialEq,
{
    let _ = Progress {
        share: is::<f64>(value.share),
    };
}
