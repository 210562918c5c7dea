//! Histories that have failed, mostly as the campaign printed them.

use super::findings::Exception;
use super::history::Discovery::*;
use super::history::Rule::*;
use super::history::Step::*;
use super::history::{History, Setup, on};
use super::keeps_every_promise;
use super::process::play;

const THREE: Setup = Setup {
    voters: 3,
    workers: 0,
    app: 'a',
    has_host_names: false,
    discovery: Static(3),
    expect: None,
    has_founder: false,
    closes_founding: false,
    rule: Majority,
    autoclean_s: 300,
    latency_ms: 0,
    has_writers: false,
    has_candidates: false,
};

#[test]
fn a_readmitted_member_and_its_peer_find_each_other_after_both_have_moved() {
    keeps_every_promise(History {
        seed: 1155,
        setup: Setup {
            voters: 2,
            app: 'n',
            has_host_names: true,
            discovery: Manual,
            ..THREE
        },
        steps: vec![
            Repair,
            Kill(on([1])),
            DamageState(on([0])),
            Repair,
            FailDiscovery(on([0, 1])),
            Move(on([0, 1])),
            Start(on([0, 1])),
            Wait(31_000),
        ],
    });
}

#[test]
fn full_disks_on_its_neighbors_stop_no_writer() {
    keeps_every_promise(History {
        seed: 5304,
        setup: Setup {
            voters: 13,
            app: 's',
            has_host_names: true,
            discovery: Manual,
            ..THREE
        },
        steps: vec![
            Repair,
            Write(on([0])),
            Wait(1000),
            FillDisk(on([7, 9])),
            Wait(6000),
            Write(on(0..13)),
            Wait(6000),
        ],
    });
}

#[test]
fn the_crash_of_the_first_writer_blocks_nobody() {
    // Before its write has failed, and after that.
    for wait in [1600, 8000] {
        keeps_every_promise(History {
            seed: 4286,
            setup: THREE,
            steps: vec![
                Repair,
                BlockRpc(on([1])),
                Write(on([1])),
                Wait(wait),
                PowerOff(on([1])),
                Wait(31_000),
            ],
        });
    }
}

#[test]
fn a_write_that_was_acknowledged_survives_the_disk_of_its_host() {
    keeps_every_promise(History {
        seed: 1,
        setup: THREE,
        steps: vec![
            Repair,
            Write(on([1])),
            Wait(20),
            PowerOff(on([1])),
            Erase(on([1])),
        ],
    });
}

#[test]
fn a_restarted_node_gives_no_old_value() {
    let history = History {
        seed: 1,
        setup: Setup {
            has_writers: true,
            ..THREE
        },
        steps: vec![Repair, Wait(30_000), Stop(on([2])), Wait(60_000)],
    };
    keeps_every_promise(history);
}

#[test]
fn a_removed_node_gives_no_old_value() {
    let history = History {
        seed: 1,
        setup: Setup {
            has_writers: true,
            ..THREE
        },
        steps: vec![Repair, Wait(30_000), Remove(on([2]), 0), Wait(60_000)],
    };
    keeps_every_promise(history);
}

#[test]
fn the_removal_of_a_seed_that_has_just_been_replaced_lasts() {
    let history = History {
        seed: 1,
        setup: Setup {
            voters: 5,
            discovery: Static(2),
            ..THREE
        },
        steps: vec![
            Repair,
            Wait(5000),
            Erase(on([0, 1])),
            Start(on([0, 1])),
            Wait(2500),
            Remove(on([1]), 4),
            Wait(5000),
        ],
    };
    keeps_every_promise(history);
}

#[test]
fn a_rebooted_host_restores_quorum() {
    let history = History {
        seed: 5279,
        setup: THREE,
        steps: vec![
            Repair,
            Stop(on([1])),
            Wait(500),
            PowerOff(on([0])),
            Start(on([1])),
            Wait(31_000),
        ],
    };
    keeps_every_promise(history);
}

#[test]
fn three_of_five_hosts_have_quorum_after_two_outages() {
    let history = History {
        seed: 1,
        setup: Setup {
            voters: 5,
            discovery: Static(5),
            ..THREE
        },
        steps: vec![
            Repair,
            PowerOff(on([0, 1])),
            Wait(12_000),
            PowerOff(on([2, 3])),
            Start(on([0, 1])),
            Wait(31_000),
        ],
    };
    keeps_every_promise(history);
}

#[test]
fn a_single_node_that_is_drawn_into_a_cluster_saves_its_values() {
    let writes = |n| [Write(on([n])), Wait(10)].repeat(8);
    let alone = vec![
        Cut(on([2])),
        EmptyDiscovery(on([2])),
        Erase(on([2])),
        Start(on([2])),
        Wait(15_000),
    ];
    let history = History {
        seed: 1,
        setup: Setup {
            discovery: Dynamic,
            expect: Some(1),
            ..THREE
        },
        steps: [vec![Repair], writes(0), alone, writes(2)].concat(),
    };
    keeps_every_promise(history);
}

#[test]
fn new_nodes_that_have_heard_of_a_lost_voter_set_recover_once_they_are_erased() {
    // The old node loses its disk at some point of the new one's join.
    let history = |wait| History {
        seed: 1,
        setup: Setup {
            voters: 2,
            discovery: Static(2),
            latency_ms: 5,
            ..THREE
        },
        steps: vec![
            Repair,
            Erase(on([0])),
            Start(on([0])),
            Wait(wait),
            Erase(on([1])),
        ],
    };
    let reports = (0..60).step_by(6).map(|wait| play(&history(wait)));
    let findings: Vec<_> = reports.flat_map(|it| it.findings.into_keys()).collect();
    assert!(
        findings.contains(&Exception::VoterSetGone.into()),
        "{findings:?}"
    );
    assert!(!findings.iter().any(|it| it.is_broken()), "{findings:?}");
}

#[test]
fn a_cut_off_node_that_has_probed_only_one_of_two_vouches_for_no_shorter_list() {
    keeps_every_promise(History {
        seed: 347229918,
        setup: Setup {
            app: 'k',
            has_host_names: true,
            has_writers: true,
            has_candidates: true,
            ..THREE
        },
        steps: vec![
            Start(on([0, 1, 2])),
            Wait(2828),
            Wait(3503),
            PowerOff(on([2])),
            Wait(3440),
            Repair,
            Wait(25786),
            Cut(on([2])),
            Wait(9938),
        ],
    });
}
