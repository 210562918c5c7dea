use std::fs;
use std::path::Path;

use convoke::seeds::Target;
use convoke::{Hazard, NoQuorum, PartitionKind};

use super::examples::{cause, healthy};
use super::*;

/// Set this variable to rewrite `examples.json`.
const UPDATE: &str = "UPDATE_EXAMPLES";

fn ids(status: &Status, facts: &Facts) -> Vec<String> {
    list(status, facts).into_iter().map(|it| it.id).collect()
}

#[test]
fn the_catalogue_is_in_order_and_has_every_hazard() {
    let kinds = Vec::from_iter(Kind::all());
    for (index, &kind) in kinds.iter().enumerate() {
        assert_eq!((kind as usize, Kind::named(kind.id())), (index, Some(kind)));
    }
    assert!(kinds.is_sorted_by_key(|kind| kind.severity()));
    for id in Hazard::KINDS {
        assert!(Kind::named(id).is_some(), "{id}");
    }
}

/// The tests of the dashboard and the alerts read this file.
#[test]
fn the_recorded_examples_are_up_to_date() {
    convoke::setting_names::use_agent_keys();
    let examples = Kind::all().map(cause);
    let all = Vec::from_iter(examples.flat_map(|(status, facts)| list(&status, &facts)));
    let lines = Vec::from_iter(all.iter().map(|it| serde_json::to_string(it).unwrap()));
    let expected = format!("[\n{}\n]\n", lines.join(",\n"));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/agent/conditions/examples.json");
    if std::env::var_os(UPDATE).is_some() {
        fs::write(&path, &expected).unwrap();
    }
    let found = fs::read_to_string(path).unwrap();
    assert_eq!(found, expected, "run this test with {UPDATE}=1");
}

#[test]
fn the_most_severe_condition_comes_first() {
    let (mut status, facts) = cause(Kind::StartupWarning);
    status.maintenance = cause(Kind::Maintenance).0.maintenance;
    status.cluster = cause(Kind::NoQuorum).0.cluster;
    assert_eq!(
        ids(&status, &facts),
        ["no_quorum", "startup_warning", "maintenance"]
    );
}

#[test]
fn a_condition_ends_with_its_cause_although_a_trace_remains() {
    assert_eq!(list(&healthy(), &Facts::default()), []);
    let (status, mut facts) = cause(Kind::LogBlocked);
    facts.is_log_blocked = false;
    assert_eq!(list(&status, &facts), []);
    let (status, mut facts) = cause(Kind::DiscoveryFailing);
    facts.discovery.as_mut().unwrap().enabled = false;
    assert_eq!(list(&status, &facts), []);
}

#[test]
fn no_remedy_removes_the_members_beyond_a_partition() {
    let (mut status, facts) = cause(Kind::Partition);
    status.stopped_nodes = cause(Kind::MembersFailed).0.stopped_nodes;
    assert_eq!(ids(&status, &facts), ["partition", "members_failed"]);
    for condition in list(&status, &facts) {
        assert!(!condition.remedy.contains("force-leave"), "{condition:?}");
    }
}

#[test]
fn a_node_that_its_seeds_refuse_is_promised_no_merge() {
    let (mut status, mut facts) = cause(Kind::Partition);
    status.cluster.quorum = false;
    assert!(remedy::of_partition(&status, &facts).contains("merge by themselves"));
    (facts.mismatched_seeds).push("192.0.2.1:4370".parse().unwrap());
    let text = remedy::of_partition(&status, &facts);
    assert!(text.starts_with("See no_quorum first"), "{text}");
}

#[test]
fn the_size_is_judged_against_what_the_cluster_is_meant_to_be() {
    use Expected::{Seeds, Stated, Unknown};
    let (none, margin, missing): (&[&str], &[&str], &[&str]) =
        (&[], &["no_margin"], &["members_missing"]);
    let both: &[&str] = &["no_margin", "members_missing"];
    // The expected size, the running members, the voters, and the members that were never removed.
    for (expected, running, voters, absent, wanted) in [
        (Unknown, 1, 1, 0, none),
        (Unknown, 2, 2, 0, none),
        (Seeds(2), 2, 2, 0, none),
        (Stated(1), 1, 1, 0, none),
        (Stated(3), 3, 3, 9, none),
        (Seeds(3), 5, 5, 0, none),
        (Stated(2), 1, 1, 1, missing),
        (Stated(5), 4, 4, 1, missing),
        // One of three is gone: first as a voter, then after autoclean or a graceful stop.
        (Unknown, 2, 3, 1, margin),
        (Unknown, 2, 2, 1, margin),
        (Seeds(1), 2, 2, 1, margin),
        (Stated(1), 2, 2, 1, margin),
        (Seeds(3), 2, 2, 1, both),
        (Stated(3), 1, 1, 2, both),
        // The third has never started, or was removed but is still configured.
        (Seeds(3), 2, 2, 0, both),
        // The operator has stated that two are enough.
        (Stated(2), 2, 2, 1, none),
    ] {
        let mut status = healthy();
        let voting = &mut status.cluster.voting;
        (status.cluster.size, voting.voters) = (running, voters);
        voting.margin = Some(running - (voters / 2 + 1));
        let mut facts = Facts {
            expected,
            ..Facts::default()
        };
        if needs_absent_members(&status.cluster, &facts) {
            facts.absent = Vec::from_iter((0..absent).map(|n| format!("n{n}@h").parse().unwrap()));
        }
        let case = (expected, running, voters, absent);
        assert_eq!(ids(&status, &facts), wanted, "{case:?}");
    }
}

#[test]
fn added_hosts_do_not_make_up_for_a_seed_unless_the_stated_size_is_met() {
    let (status, mut facts) = (healthy(), Facts::default());
    facts.missing_seeds = vec!["c@h".parse().unwrap()];
    facts.expected = Expected::Seeds(3);
    assert_eq!(ids(&status, &facts), ["members_missing"]);
    facts.expected = Expected::Stated(5);
    assert_eq!(list(&status, &facts), []);
}

#[test]
fn a_check_that_fails_during_maintenance_is_no_condition() {
    let (mut status, facts) = cause(Kind::CheckFailing);
    status.maintenance = cause(Kind::Maintenance).0.maintenance;
    assert_eq!(ids(&status, &facts), ["maintenance"]);
}

#[test]
fn a_remedy_fits_its_cause() {
    convoke::setting_names::use_agent_keys();
    let remedy = |(status, facts): &(Status, Facts)| list(status, facts).remove(0).remedy;
    let mut unreachable = cause(Kind::NoQuorum);
    assert!(remedy(&unreachable).contains("`convoke cluster force-leave --without-quorum c@h`"));
    (unreachable.1.mismatched_seeds).push("192.0.2.1:4370".parse().unwrap());
    let refused = remedy(&unreachable);
    assert!(refused.contains("another secret") && !refused.contains("force-leave"));

    let mut only_seed = cause(Kind::NoQuorum);
    only_seed.1.wait = Some(NoQuorum::OnlySeed);
    assert!(remedy(&only_seed).starts_with("Wait"));

    for kind in [Kind::Partition, Kind::Downed] {
        let mut apart = cause(kind);
        assert!(remedy(&apart).contains("by themselves"));
        apart.1.is_autoheal_off = true;
        let manual = remedy(&apart);
        assert!(manual.contains("`convoke cluster join a@h`") && !manual.contains("by themselves"));
    }
}

#[test]
fn no_remedy_starts_or_removes_a_member_that_runs_in_another_cluster() {
    convoke::setting_names::use_agent_keys();
    for has_quorum in [true, false] {
        let (mut status, mut facts) = cut_off(0, &["c@h", "d@h"]);
        facts.hazards = cause(Kind::ForeignSeed).1.hazards;
        if !has_quorum {
            status.cluster.quorum = false;
            status.cluster.down = cause(Kind::Downed).0.cluster.down;
            facts.wait = cause(Kind::NoQuorum).1.wait;
        }
        for condition in list(&status, &facts) {
            let remedy = &condition.remedy;
            let has_join = remedy.contains("`convoke cluster join c@h`");
            assert!(
                has_join || remedy.starts_with("See foreign_seed"),
                "{condition:?}"
            );
        }
    }
}

#[test]
fn under_a_static_quorum_of_all_members_the_margin_needs_a_lower_one() {
    convoke::setting_names::use_agent_keys();
    let (mut status, mut facts) = cause(Kind::NoMargin);
    (status.cluster.size, facts.quorum_rule) = (3, Some(QuorumRule::Static(3)));
    let remedy = list(&status, &facts).remove(0).remedy;
    assert!(remedy.contains("\"static:2\"") && !remedy.contains("force-leave"));
}

#[test]
fn a_node_outside_a_working_cluster_does_not_judge_its_size() {
    for kind in [Kind::NoQuorum, Kind::NotReached, Kind::Withdrawn] {
        let (status, mut facts) = cause(kind);
        facts.expected = Expected::Stated(9);
        assert_eq!(ids(&status, &facts), [kind.id()]);
    }
}

#[test]
fn a_stated_size_that_the_cluster_has_outgrown_excuses_no_absent_member() {
    for (stated, running) in [(2, 2), (1, 2), (1, 1)] {
        let (mut status, mut facts) = cause(Kind::NoMargin);
        status.cluster.size = running;
        facts
            .absent
            .extend((running == 1).then(|| "b@h".parse().unwrap()));
        (facts.expected, facts.is_outgrown) = (Expected::Stated(stated), true);
        assert_eq!(ids(&status, &facts), ["no_margin"]);
        facts.absent.clear();
        assert_eq!(list(&status, &facts), []);
    }
}

/// A side with quorum that misses these many workers, and the `others`.
fn cut_off(workers: usize, others: &[&str]) -> (Status, Facts) {
    let (mut status, mut facts) = cause(Kind::Partition);
    let mut lost: Vec<NodeName> = (0..workers)
        .map(|n| format!("b{n:03}@h").parse().unwrap())
        .collect();
    facts.failed_workers = lost.iter().map(NodeName::id).collect();
    lost.extend(others.iter().map(|name| name.parse::<NodeName>().unwrap()));
    status.stopped_nodes.clone_from(&lost);
    status.cluster.partition.as_mut().unwrap().unreachable = lost;
    (status, facts)
}

#[test]
fn a_few_silent_workers_are_no_partition_but_a_rack_or_a_member_that_may_vote_is() {
    // None of the others has a seat any more.
    for (running, workers, others, is_partition) in [
        (5, 2, &[][..], false),
        (20, 4, &[], false),
        (20, 5, &[], true),
        (2000, 39, &[], false),
        (2000, 40, &[], true),
        (2000, 1, &["c@h"], true),
        (5, 0, &["c@h", "d@h"], true),
    ] {
        let (mut status, facts) = cut_off(workers, others);
        status.cluster.size = running;
        let wanted = &["partition", "members_failed"][usize::from(!is_partition)..];
        assert_eq!(ids(&status, &facts), wanted, "{workers} beside {running}");
        assert!(!format!("{:?}", list(&status, &facts)).contains("force-leave"));
        status.cluster.quorum = false;
        assert_eq!(ids(&status, &facts)[1], "partition");
    }
}

#[test]
fn the_last_member_of_a_cut_is_a_failure_at_a_node_that_serves() {
    let (status, facts) = cut_off(0, &["c@h"]);
    assert_eq!(ids(&status, &facts), ["members_failed"]);
    assert!(!list(&status, &facts)[0].remedy.contains("partition"));

    let exceptions: [fn(&mut Status); 4] = [
        |status| status.cluster.quorum = false,
        |status| status.cluster.down = cause(Kind::Downed).0.cluster.down,
        |status| status.cluster.partition.as_mut().unwrap().kind = PartitionKind::OneWay.into(),
        |status| status.cluster.partition.as_mut().unwrap().kind = PartitionKind::Isolated.into(),
    ];
    for exception in exceptions {
        let (mut status, facts) = cut_off(0, &["c@h"]);
        exception(&mut status);
        let ids = ids(&status, &facts);
        assert!(ids.iter().any(|id| id == "partition"), "{ids:?}");
    }
}

/// A side with quorum that misses these members, of which the first `planned` were in maintenance.
fn switched_off(planned: usize, lost: &[&str]) -> (Status, Facts) {
    let (status, mut facts) = cut_off(0, lost);
    for name in &status.stopped_nodes[..planned] {
        facts.in_maintenance.insert(name.id());
        facts
            .stopped_in_maintenance
            .push((name.clone(), "new switch".into()));
    }
    (status, facts)
}

#[test]
fn hosts_that_were_in_maintenance_are_no_loss_but_hide_no_other() {
    let lost = ["c@h", "d@h", "e@h", "f@h"];
    let (status, facts) = switched_off(4, &lost);
    assert_eq!(ids(&status, &facts), ["members_in_maintenance"]);
    assert_eq!(list(&status, &facts)[0].details, ["reason: new switch"]);

    let (status, mut facts) = switched_off(3, &lost);
    facts.stopped_in_maintenance[0].1.clear();
    let conditions = list(&status, &facts);
    assert_eq!(conditions[0].message, "declared failed: f@h");
    assert_eq!(conditions[1].details, ["reason of d@h, e@h: new switch"]);

    let (status, facts) = switched_off(2, &lost);
    assert_eq!(ids(&status, &facts)[0], "partition");
}

#[test]
fn maintenance_explains_a_partition_only_on_a_side_with_a_majority() {
    let is_partition = |change: fn(&mut Status, &mut Facts)| {
        let (mut status, mut facts) = switched_off(2, &["c@h", "d@h"]);
        change(&mut status, &mut facts);
        ids(&status, &facts).contains(&"partition".into())
    };
    assert!(is_partition(|status, _| status.cluster.quorum = false));
    assert!(is_partition(
        |status, _| status.cluster.down = cause(Kind::Downed).0.cluster.down
    ));
    assert!(is_partition(|status, _| {
        status.cluster.partition.as_mut().unwrap().kind = PartitionKind::OneWay.into();
    }));
    assert!(!is_partition(|status, facts| {
        status.cluster.quorum = false;
        facts.wait = Some(NoQuorum::Overloaded);
    }));
}

#[test]
fn a_partial_sort_shows_the_same_names_as_a_full_one() {
    for count in [0, 8, 9, 100] {
        let name = |n| format!("n{}@h", n * 37 % 101).parse().unwrap();
        let mut names: Vec<NodeName> = (0..count).map(name).collect();
        sort_named(&mut names);
        let shown = name_some(&names);
        names.sort_unstable();
        assert_eq!(shown, name_some(&names));
    }
}

#[test]
fn an_ipv6_target_is_quoted_for_the_shell() {
    convoke::setting_names::use_agent_keys();
    let seed = "[fd00::1]:4370".parse().unwrap();
    let facts = Facts {
        missing_seeds: vec![Target::Peer(convoke::Peer::Address(seed))],
        ..Facts::default()
    };
    for text in [
        remedy::of_missing_seeds(&facts),
        convoke_core::remedy::of_mismatched_seed(seed),
    ] {
        assert!(
            text.contains("`convoke diagnose '[fd00::1]:4370'`"),
            "{text}"
        );
    }
}

#[test]
fn lost_voters_are_named_before_other_members() {
    convoke::setting_names::use_agent_keys();
    let (mut status, facts) = cut_off(20, &["c@h", "d@h"]);
    status.cluster.voting.unreachable = vec!["d@h".parse().unwrap()];
    let conditions = list(&status, &facts);
    for condition in &conditions {
        assert!(
            condition.message.contains(": d@h, c@h, b000@h"),
            "{condition:?}"
        );
    }
    assert!(conditions[0].remedy.contains("`convoke diagnose d@h`"));
}

#[test]
fn a_lost_quorum_names_the_voters_to_start_and_the_members_that_cannot_help() {
    convoke::setting_names::use_agent_keys();
    let (mut status, mut facts) = cause(Kind::NoQuorum);
    status.stopped_nodes = ["b@h", "c@h"].map(|name| name.parse().unwrap()).into();
    status.cluster.voting.unreachable = status.stopped_nodes[1..].to_vec();
    facts.standbys.push(status.local.clone());
    let conditions = list(&status, &facts);
    assert!(conditions[0].details[0].ends_with("cannot restore quorum: a@h"));
    assert!(
        conditions[0]
            .remedy
            .contains("force-leave --without-quorum c@h")
    );
    assert!(conditions[1].remedy.starts_with("See no_quorum"));
}

#[test]
fn workers_neither_hide_a_lost_voter_nor_ask_for_a_margin() {
    for expected in [Expected::Unknown, Expected::Seeds(2)] {
        let (mut status, mut facts) = cause(Kind::NoMargin);
        (status.cluster.size, facts.workers, facts.expected) = (5002, 5000, expected);
        assert!(needs_absent_members(&status.cluster, &facts));
        assert_eq!(
            list(&status, &facts)[0].details,
            ["stopped, failed or left: c@h"]
        );
        facts.absent.clear();
        assert_eq!(list(&status, &facts), []);
    }
}

#[test]
fn a_remedy_removes_several_members_with_one_command() {
    convoke::setting_names::use_agent_keys();
    let lost: Vec<NodeName> = ["c@h", "d@h"].map(|name| name.parse().unwrap()).into();
    let (mut status, mut facts) = cause(Kind::NoQuorum);
    status.stopped_nodes.clone_from(&lost);
    facts.wait = Some(NoQuorum::VotersUnreachable(lost.clone()));
    facts.missing_seeds = lost
        .iter()
        .cloned()
        .map(|it| Target::Peer(it.into()))
        .collect();
    facts.absent = lost;
    let remedies = [
        list(&status, &facts).remove(0).remedy,
        remedy::of_failed(&facts.absent, &healthy(), &facts),
        remedy::of_down(&status, &facts),
        remedy::of_missing_seeds(&facts),
        remedy::of_no_margin(2, &facts).unwrap(),
    ];
    for text in remedies {
        // Only the remedies for a node without quorum make the assertion.
        let flag = if text.contains("runs nowhere else") {
            " --without-quorum"
        } else {
            ""
        };
        assert!(
            text.contains(&format!("force-leave{flag} c@h d@h`")),
            "{text}"
        );
    }

    let rack: Vec<NodeName> = (100..300)
        .map(|n| format!("w@h{n}").parse().unwrap())
        .collect();
    let text = remedy::of_failed(&rack, &healthy(), &facts);
    assert!(text.contains("w@h190` with the other 109 added"), "{text}");
    assert_eq!(crate::text::escape::message(&text), text);
}

#[test]
fn no_restart_is_advised_that_would_fail_or_rename_the_node() {
    for kind in [Kind::ReloadRefused, Kind::HostRenamed] {
        let (status, mut facts) = cause(kind);
        facts.pending_keys.push("dns.ttl");
        let remedy = list(&status, &facts).remove(1).remedy;
        assert!(
            remedy.starts_with(&format!("See {}", kind.id())),
            "{remedy}"
        );
    }
}

#[test]
fn a_removed_seed_is_named_and_is_not_to_be_started() {
    let (status, mut facts) = cause(Kind::MembersMissing);
    facts.removed_seeds = vec!["c@h".parse().unwrap()];
    assert_eq!(list(&status, &facts)[0].details, ["removed seeds: c@h"]);
    facts.expected = Expected::Seeds(6);
    assert!(
        list(&status, &facts)[0]
            .remedy
            .starts_with("Delete c@h from")
    );
}
