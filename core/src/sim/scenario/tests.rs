use std::time::Duration;

use super::super::report::{Anomaly, Contender, Cut, Net, Params};
use super::*;
use crate::model::config::Config;

fn setup(scenario: Scenario, nodes: usize, params: Params) -> Setup {
    Setup {
        scenario,
        protocol: Contender::Convoke,
        nodes,
        loss: 0.0,
        net: Net::Lan,
        config: Config::lan(),
        params,
    }
}

fn played(setup: &Setup) -> Run {
    run(setup, 1, &mut |_| {})
}

/// Parameters for a disturbance of this duration.
fn lasting(seconds: u64) -> Params {
    Params {
        duration: Some(Duration::from_secs(seconds)),
        ..Params::default()
    }
}

#[test]
fn a_loss_rate_of_zero_drops_nothing() {
    let lossless = setup(Scenario::Loss, 8, lasting(20));
    let lossy = Setup {
        loss: 0.3,
        ..lossless.clone()
    };
    let run = played(&lossless);
    assert_eq!((run.suspicions, run.converged), (0, true));
    assert!(run.marks.iter().any(|(_, what)| what == "0 % loss"));
    assert_ne!(played(&lossy).trace, run.trace);
}

#[test]
fn the_loss_on_lossy_links_ends_with_the_partition() {
    let params = Params {
        cut: Some(Cut::Lossy),
        ..lasting(20)
    };
    let run = played(&setup(Scenario::Partition, 8, params));
    assert!(run.converged && run.healed.len() == 1, "{:?}", run.healed);
}

#[test]
fn a_suspicion_in_transit_at_the_end_is_not_a_disagreement() {
    let lossy = |seed| {
        let setup = Setup {
            loss: 0.4,
            ..setup(Scenario::Crash, 32, Params::default())
        };
        run(&setup, seed, &mut |_| {})
    };
    let waited = |run: &Run| run.marks.iter().any(|(_, what)| what == "no loss");
    let shows = |seed| {
        let run = lossy(seed);
        assert!(run.converged, "seed {seed}: {:?}", run.differences);
        assert!(run.refutations <= run.suspicions);
        waited(&run)
    };
    assert!((1..=100).any(shows), "no seed had to wait for agreement");
}

#[test]
fn the_load_of_a_crash_covers_the_survivors_and_the_requested_period() {
    let params = Params {
        share: Some(0.25),
        ..lasting(8)
    };
    for protocol in [Contender::Convoke, Contender::Lifeguard] {
        let run = played(&Setup {
            protocol,
            ..setup(Scenario::MassCrash, 16, params.clone())
        });
        // Convoke detects all crashes within the measured period. Lifeguard takes longer.
        let all = run.failed_everywhere.iter().max().unwrap();
        let (soon, asked) = (protocol == Contender::Convoke, Duration::from_secs(8));
        assert_eq!(*all < asked, soon, "{all:?}");
        assert_eq!((run.measured, run.living), (asked, 12));
    }
}

#[test]
fn a_sole_survivor_eventually_declares_the_others_failed() {
    let params = Params {
        share: Some(0.99),
        ..Params::default()
    };
    let run = played(&setup(Scenario::MassCrash, 4, params));
    assert!(run.converged && run.missed == 0, "{:?}", run.differences);
    assert!(run.marks.iter().any(|(_, what)| what == "3 of 4 crash"));
}

#[test]
fn a_run_that_does_not_converge_describes_the_differences() {
    let setup = Setup {
        protocol: Contender::Lifeguard,
        ..setup(Scenario::Partition, 8, lasting(60))
    };
    let run = played(&setup);
    assert!(!run.converged && run.healed.is_empty() && run.missed == 1);
    assert!(
        run.differences[0].contains("which is running, is seen as"),
        "{:?}",
        run.differences
    );
}

#[test]
fn a_fraction_of_the_nodes_can_join_a_settled_cluster() {
    let some = Params {
        share: Some(0.25),
        ..Params::default()
    };
    let run = played(&setup(Scenario::JoinStorm, 16, some));
    assert!(run.converged && run.known_by_all.len() == 1);
    let all = played(&setup(Scenario::JoinStorm, 16, Params::default()));
    assert!(run.bytes * 2 < all.bytes, "{} of {}", run.bytes, all.bytes);
}

#[test]
fn the_load_of_a_short_run_is_all_in_its_bins() {
    let run = played(&setup(Scenario::JoinStorm, 8, Params::default()));
    let sent: u64 = run.load.bins.iter().map(|(_, bytes)| bytes).sum();
    assert_eq!(sent, run.bytes);
    assert_eq!(run.load.length(), run.measured);
}

#[test]
fn the_load_of_a_leave_is_all_that_was_sent() {
    for protocol in [Contender::Convoke, Contender::Lifeguard, Contender::Swim] {
        for (nodes, loss) in [(2, 0.0), (13, 0.0), (13, 0.05), (13, 0.2)] {
            let setup = Setup {
                protocol,
                loss,
                ..setup(Scenario::Leave, nodes, Params::default())
            };
            let run = played(&setup);
            let bins = run.load.bins.iter();
            let sent = bins.fold((0, 0), |sum, bin| (sum.0 + bin.0, sum.1 + bin.1));
            assert_eq!((run.messages, run.bytes), sent, "{setup:?}");
            assert!(run.bytes > 0, "{setup:?}");
        }
    }
}

#[test]
fn operations_converge_under_every_protocol_at_every_share() {
    for protocol in [Contender::Convoke, Contender::Lifeguard, Contender::Swim] {
        for (nodes, share, waves) in [(2, None, 2), (20, None, 10), (20, Some(1.0), 2)] {
            let checks = true;
            let setup = Setup {
                protocol,
                ..setup(
                    Scenario::JoinStorm,
                    nodes,
                    Params {
                        share,
                        checks,
                        ..Params::default()
                    },
                )
            };
            for (operation, samples) in
                [(Operation::RollingRestart, waves), (Operation::ScaleIn, 1)]
            {
                let run = run_operation(&setup, operation, 1, &mut |_| {});
                assert_eq!(
                    run.living, nodes,
                    "the traffic includes that of the nodes that stop"
                );
                let found = (run.converged, run.known_by_all.len(), &run.violations[..]);
                assert_eq!(
                    found,
                    (true, samples, &[][..]),
                    "{protocol:?} {operation:?} {nodes} {share:?}"
                );
            }
        }
    }
}

#[test]
fn an_impaired_member_that_is_declared_failed_counts_as_running() {
    let paused = |anomaly| Params {
        anomalous: Some(1),
        stop: Some(Duration::from_secs(10)),
        run: Some(Duration::from_secs(10)),
        anomaly: Some(anomaly),
        ..lasting(20)
    };
    for (scenario, params, expected) in [
        (Scenario::Anomalies, paused(Anomaly::Freeze), (1, 7)),
        (Scenario::Anomalies, paused(Anomaly::IoBlock), (1, 7)),
        (Scenario::Partition, lasting(30), (8, 32)),
        (Scenario::Crash, Params::default(), (0, 0)),
        (Scenario::Leave, Params::default(), (0, 0)),
        (Scenario::RestartAll, Params::default(), (0, 0)),
    ] {
        let setup = setup(scenario, 8, params);
        let outcome = run_script(&setup, Script::Scenario, None, 1, &mut |_| {});
        let counted = (
            outcome.running_failed_members,
            outcome.running_failed_events,
        );
        assert_eq!(counted, expected, "{setup:?}");
        assert_eq!(outcome.run.false_failed_events, 0, "{setup:?}");
    }
}
