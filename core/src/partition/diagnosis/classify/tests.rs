//! Tests of the classifier, on a node with nine other members.

use std::assert_matches;

use super::*;

fn at(secs: u64) -> Instant {
    Instant::ORIGIN + Duration::from_secs(secs)
}

const CONNECTED: Connectivity = Connectivity {
    silence: Duration::ZERO,
    unanswered: Duration::ZERO,
    suspected: Duration::ZERO,
    agreed: true,
};
const BACK: Return = Return::SameProcess(Some(NodeId(1)));

#[derive(Default)]
struct Watch(Classifier);

impl Watch {
    fn falls_silent(&mut self, id: u64, secs: u64) {
        let (config, at) = (Config::lan(), at(secs));
        self.0.on_silent(NodeId(id), &config, at, Duration::ZERO);
    }

    fn returns(&mut self, id: u64, how: Return) {
        self.0.on_returned(NodeId(id), how, &Config::lan(), at(0));
    }

    fn look(&mut self, connectivity: Connectivity, secs: u64) -> Transition {
        self.0.assess(&Config::lan(), connectivity, 10, 9, at(secs))
    }

    /// The node hears someone again, and most members answer.
    fn wakes(&mut self, secs: u64) -> Transition {
        assert_eq!(self.look(CONNECTED, secs), Transition::Same);
        assert!(self.0.is_checking_reach() && self.0.is_isolated());
        (2..=6).for_each(|id| self.0.on_answered(NodeId(id)));
        self.look(CONNECTED, secs)
    }

    fn say(&mut self, secs: u64) -> Option<NodeId> {
        let age_max = Config::lan().suspicion_max;
        self.0.take_side(age_max, at(secs))
    }

    fn lost(&self) -> Vec<u64> {
        self.0.lost().iter().map(|id| id.0).collect()
    }

    fn kind(&self) -> Option<PartitionKind> {
        self.0.active().map(|open| open.kind)
    }
}

#[test]
fn one_silent_member_is_a_failure_and_two_together_are_a_cut() {
    let mut watch = Watch::default();
    watch.falls_silent(1, 10);
    assert_eq!(watch.look(CONNECTED, 10), Transition::Same);
    watch.falls_silent(2, 12);
    assert_eq!(watch.look(CONNECTED, 12), Transition::Detected);
    assert_eq!(watch.kind(), Some(PartitionKind::Cut));
    assert_eq!(watch.0.active().unwrap().since, at(10));
    assert_eq!(watch.look(CONNECTED, 13), Transition::Same);
}

#[test]
fn a_joiner_finds_the_same_partition_in_any_order_of_failures() {
    // Members 1 to 4 are behind the partition; 0 and 5 crashed long before and after.
    let ages = [90, 58, 50, 50, 43, 0];
    let mut order = [0, 1, 2, 3, 4, 5];
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..500 {
        rng.shuffle(&mut order);
        let mut watch = Watch::default();
        for n in order {
            let (id, age) = (NodeId(n as u64), Duration::from_secs(ages[n]));
            watch.0.on_silent(id, &Config::lan(), at(100), age);
        }
        assert_eq!(watch.lost(), [1, 2, 3, 4], "learned in the order {order:?}");
    }
}

#[test]
fn a_late_declaration_joins_the_partition() {
    let mut watch = Watch::default();
    watch.falls_silent(9, 0);
    watch.falls_silent(1, 10);
    watch.falls_silent(2, 11);
    watch.look(CONNECTED, 11);
    watch.falls_silent(3, 28);
    assert_eq!(watch.look(CONNECTED, 28), Transition::Detected);
    assert_eq!(watch.lost(), [1, 2, 3, 9]);
    assert_eq!(watch.0.active().unwrap().changed, at(28));
    watch.falls_silent(4, 60);
    assert_eq!(watch.look(CONNECTED, 60), Transition::Same);
    assert_eq!(watch.lost(), [1, 2, 3, 9]);
}

#[test]
fn an_early_declaration_joins_the_partition() {
    let mut watch = Watch::default();
    watch.falls_silent(8, 0);
    watch.falls_silent(9, 11);
    assert_eq!(
        watch.look(CONNECTED, 11),
        Transition::Same,
        "single failures so far"
    );
    watch.falls_silent(1, 19);
    watch.falls_silent(2, 20);
    watch.look(CONNECTED, 20);
    assert_eq!(watch.lost(), [1, 2, 9]);
}

#[test]
fn growth_is_reported_once_peers_agree() {
    let alone_in_it = Connectivity {
        agreed: false,
        ..CONNECTED
    };
    let mut watch = Watch::default();
    (1..=2).for_each(|id| watch.falls_silent(id, 10));
    assert_eq!(watch.look(alone_in_it, 10), Transition::Detected);
    watch.falls_silent(3, 11);
    assert_eq!(watch.look(alone_in_it, 11), Transition::Growing);
    assert_eq!(watch.lost(), [1, 2, 3], "the new member is already listed");
    assert_eq!(watch.look(CONNECTED, 12), Transition::Detected);
    assert_eq!(watch.look(CONNECTED, 13), Transition::Same);
    watch.falls_silent(4, 14);
    assert_eq!(watch.look(alone_in_it, 25), Transition::Growing);
    assert_eq!(
        watch.look(alone_in_it, 26),
        Transition::Detected,
        "the wait for agreement is limited"
    );
}

#[test]
fn failures_far_apart_stay_separate_however_late_they_are_learned() {
    let mut watch = Watch::default();
    watch.falls_silent(1, 10);
    watch.falls_silent(2, 100);
    assert_eq!(watch.look(CONNECTED, 100), Transition::Same);
    let (config, mut watch) = (Config::lan(), Watch::default());
    for (id, ago) in [(1, 300), (2, 100), (3, 104)] {
        let ago = Duration::from_secs(ago);
        watch.0.on_silent(NodeId(id), &config, at(500), ago);
    }
    assert_eq!(watch.look(CONNECTED, 500), Transition::Detected);
    assert_eq!(watch.lost(), [2, 3]);
}

#[test]
fn a_partition_is_healed_when_its_last_member_returns() {
    let mut watch = Watch::default();
    for id in 1..=3 {
        watch.falls_silent(id, 10);
    }
    watch.look(CONNECTED, 10);
    watch.returns(1, BACK);
    watch.returns(2, BACK);
    assert_eq!(watch.look(CONNECTED, 60), Transition::Same);
    assert_eq!(watch.0.active().unwrap().changed, at(60));
    watch.returns(3, BACK);
    let lasted = Duration::from_secs(60);
    let healed = Transition::Healed { lasted, sides: 2 };
    assert_eq!(watch.look(CONNECTED, 70), healed);
    assert_eq!(watch.kind(), None);
}

#[test]
fn the_side_count_comes_from_returning_members() {
    let sides = |returns: &[Return]| {
        let mut watch = Watch::default();
        (1..=returns.len()).for_each(|id| watch.falls_silent(id as u64, 10));
        watch.look(CONNECTED, 10);
        for (id, how) in (1..).zip(returns) {
            watch.returns(id, *how);
        }
        match watch.look(CONNECTED, 20) {
            Transition::Healed { sides, .. } => sides,
            other => panic!("{other:?}"),
        }
    };
    let (one, two) = (BACK, Return::SameProcess(Some(NodeId(2))));
    assert_eq!(sides(&[one, one, two]), 3);
    assert_eq!(sides(&[one, Return::SameProcess(None)]), 2);
    assert_eq!(sides(&[Return::SameProcess(None), Return::Restarted]), 2);
    assert_eq!(sides(&[Return::Restarted, Return::Restarted]), 2);
    let unlost = Return::SameProcess(Some(NodeId(77)));
    assert_eq!(sides(&[unlost, one]), 2, "an unaffected id is no side");
}

#[test]
fn a_single_member_that_names_its_side_was_cut_off() {
    let back = |how| {
        let mut watch = Watch::default();
        watch.falls_silent(7, 10);
        assert_eq!(watch.look(CONNECTED, 10), Transition::Same);
        watch.returns(7, how);
        let seen = watch.look(CONNECTED, 30);
        assert_eq!(
            watch.look(CONNECTED, 31),
            Transition::Same,
            "the change is reported only once"
        );
        seen
    };
    let lasted = Duration::from_secs(20);
    let healed = Transition::Healed { lasted, sides: 2 };
    assert_eq!(back(Return::SameProcess(Some(NodeId(7)))), healed);
    assert_eq!(
        back(BACK),
        Transition::Same,
        "a local member is no other side"
    );
    assert_eq!(
        back(Return::SameProcess(None)),
        Transition::Same,
        "a member that names no side was only paused"
    );
    assert_eq!(back(Return::Restarted), Transition::Same);
}

#[test]
fn the_return_of_an_earlier_failure_heals_nothing() {
    let mut watch = Watch::default();
    watch.falls_silent(9, 0);
    (1..=2).for_each(|id| watch.falls_silent(id, 30));
    watch.look(CONNECTED, 30);
    watch.returns(9, Return::SameProcess(Some(NodeId(9))));
    assert_eq!(watch.look(CONNECTED, 40), Transition::Same);
    let held = watch.0.retains_lost(Duration::ZERO, at(0));
    assert!(held, "nobody of that partition is back");
    (1..=2).for_each(|id| watch.returns(id, BACK));
    let lasted = Duration::from_secs(20);
    let healed = Transition::Healed { lasted, sides: 2 };
    assert_eq!(watch.look(CONNECTED, 50), healed);
}

#[test]
fn a_side_is_announced_once_after_the_end() {
    let announced = |during: bool| {
        let mut watch = Watch::default();
        (1..=2).for_each(|id| watch.falls_silent(id, 10));
        watch.look(CONNECTED, 10);
        watch.0.set_side(Some(NodeId(5)));
        let during = during.then(|| watch.say(15));
        (1..=2).for_each(|id| watch.returns(id, BACK));
        watch.look(CONNECTED, 20);
        (during, watch.say(21), watch.say(22))
    };
    let side = Some(NodeId(5));
    assert_eq!(announced(false), (None, side, None));
    assert_eq!(announced(true), (Some(side), None, None));
}

#[test]
fn a_straggler_is_not_another_partition() {
    let mut watch = Watch::default();
    watch.falls_silent(9, 0);
    (1..=2).for_each(|id| watch.falls_silent(id, 30));
    watch.look(CONNECTED, 30);
    (1..=2).for_each(|id| watch.returns(id, BACK));
    assert_matches!(watch.look(CONNECTED, 40), Transition::Healed { .. });
    watch.returns(9, BACK);
    assert_eq!(watch.look(CONNECTED, 41), Transition::Same);
}

#[test]
fn a_pause_soon_after_a_partition_is_not_another_one() {
    let mut watch = Watch::default();
    for (silent, back, told) in [(10, 30, true), (33, 40, false), (60, 70, true)] {
        watch.falls_silent(7, silent);
        watch.returns(7, Return::SameProcess(Some(NodeId(7))));
        let healed = matches!(watch.look(CONNECTED, back), Transition::Healed { .. });
        assert_eq!(healed, told, "silent at {silent} s");
    }
}

#[test]
fn a_partition_whose_lost_members_were_all_removed_was_not_healed() {
    let mut watch = Watch::default();
    watch.falls_silent(1, 10);
    watch.falls_silent(2, 10);
    watch.look(CONNECTED, 10);
    watch.0.on_gone(NodeId(1));
    watch.0.on_gone(NodeId(2));
    assert_matches!(watch.look(CONNECTED, 20), Transition::Over { .. });
}

#[test]
fn a_brief_return_does_not_end_retention() {
    let held = |watch: &Watch| watch.0.retains_lost(Duration::ZERO, at(60));
    let mut watch = Watch::default();
    (1..=3).for_each(|id| watch.falls_silent(id, 10));
    watch.look(CONNECTED, 10);
    watch.returns(1, BACK);
    assert!(!held(&watch), "the others may be dead");
    watch.falls_silent(1, 12);
    assert!(held(&watch), "nobody is back");
    watch.returns(1, BACK);
    (2..=3).for_each(|id| watch.0.on_gone(NodeId(id)));
    let seen = watch.look(CONNECTED, 70);
    assert_matches!(seen, Transition::Over { .. }, "one of three is back");
}

#[test]
fn a_node_that_receives_nothing_is_isolated() {
    let hears_nothing = Connectivity {
        silence: Duration::from_secs(5),
        unanswered: Duration::from_secs(50),
        ..CONNECTED
    };
    let mut watch = Watch::default();
    assert_eq!(watch.look(hears_nothing, 10), Transition::Detected);
    assert_eq!(watch.kind(), Some(PartitionKind::Isolated));
    assert_eq!(watch.0.active().unwrap().since, at(5));
    assert!(watch.0.is_isolated());
    let lasted = Duration::from_secs(15);
    let healed = Transition::Healed { lasted, sides: 2 };
    assert_eq!(watch.wakes(20), healed);
    let mut alone = Classifier::default();
    assert_eq!(
        alone.assess(&Config::lan(), hears_nothing, 1, 0, at(500)),
        Transition::Same
    );
}

#[test]
fn hearing_one_member_does_not_end_isolation() {
    let hears_nothing = Connectivity {
        silence: Duration::from_secs(5),
        ..CONNECTED
    };
    let mut watch = Watch::default();
    assert_eq!(watch.look(hears_nothing, 10), Transition::Detected);
    let wait = Config::lan().suspicion_max.as_secs() * 2;
    for secs in [20, 21, 19 + wait] {
        assert_eq!(watch.look(CONNECTED, secs), Transition::Same);
        watch.0.on_answered(NodeId(2));
        assert!(watch.0.is_isolated());
    }
    let healed = watch.look(CONNECTED, 20 + wait);
    assert_matches!(healed, Transition::Healed { .. });
    let mut pair = Classifier::default();
    let mut look = |connectivity, awaited, secs| {
        let transition = pair.assess(&Config::lan(), connectivity, awaited, 9, at(secs));
        pair.on_answered(NodeId(2));
        (transition, pair.is_isolated())
    };
    assert_eq!(look(hears_nothing, 10, 10), (Transition::Detected, true));
    assert_eq!(look(CONNECTED, 10, 20), (Transition::Same, true));
    assert_eq!(look(CONNECTED, 3, 21), (Transition::Same, true));
    assert!(!look(CONNECTED, 2, 22).1);
}

#[test]
fn after_isolation_the_assessment_waits_for_other_returns() {
    let hears_nothing = Connectivity {
        silence: Duration::from_secs(5),
        ..CONNECTED
    };
    let alone = || {
        let mut watch = Watch::default();
        (1..=3).for_each(|id| watch.falls_silent(id, 10));
        assert_eq!(watch.look(hears_nothing, 12), Transition::Detected);
        watch.returns(1, BACK);
        assert_eq!(watch.wakes(30), Transition::Same);
        assert!(watch.0.is_dirty(), "another assessment is due");
        watch
    };
    let mut back = alone();
    (2..=3).for_each(|id| back.returns(id, BACK));
    assert_matches!(back.look(CONNECTED, 31), Transition::Healed { .. });
    let mut parted = alone();
    assert_eq!(parted.look(CONNECTED, 31), Transition::Detected);
    assert_eq!(parted.kind(), Some(PartitionKind::Cut));
}

#[test]
fn a_partition_is_one_way_if_a_quarter_is_heard() {
    let mut watch = Watch::default();
    (1..=8).for_each(|id| watch.falls_silent(id, 10));
    watch.look(CONNECTED, 10);
    watch.0.on_packet(NodeId(1), at(11));
    watch.0.on_packet(NodeId(9), at(11));
    assert_eq!(watch.0.take_heard(at(12)), []);
    assert_eq!(watch.0.take_heard(at(13)), [NodeId(1)]);
    watch.0.on_heard(NodeId(1));
    assert_eq!(watch.look(CONNECTED, 14), Transition::Same);
    watch.0.on_heard(NodeId(2));
    assert_eq!(watch.look(CONNECTED, 15), Transition::Detected);
    assert_eq!(watch.kind(), Some(PartitionKind::OneWay));
    assert!(!watch.0.is_isolated());
    watch.0.on_packet(NodeId(3), at(16));
    assert_eq!(
        watch.0.take_heard(at(18)),
        [NodeId(3)],
        "other nodes may not know of enough heard members yet"
    );
    (3..=4).for_each(|id| watch.0.on_heard(NodeId(id)));
    assert_eq!(watch.look(CONNECTED, 19), Transition::Same);
    watch.0.on_packet(NodeId(5), at(20));
    assert_eq!(watch.0.take_heard(at(30)), [], "half are known to be heard");
    (1..=8).for_each(|id| watch.returns(id, BACK));
    assert_matches!(watch.look(CONNECTED, 40), Transition::Healed { .. });
}

#[test]
fn the_kind_is_kept_while_members_return() {
    let (cut, one_way) = (PartitionKind::Cut, PartitionKind::OneWay);
    for (heard, kind, later) in [(1, one_way, cut), (8, cut, one_way)] {
        let mut watch = Watch::default();
        (1..=8).for_each(|id| watch.falls_silent(id, 10));
        (heard..=heard + 1).for_each(|id| watch.0.on_heard(NodeId(id)));
        assert_eq!(watch.look(CONNECTED, 10), Transition::Detected);
        for id in 1..=7 {
            watch
                .0
                .on_returned(NodeId(id), BACK, &Config::lan(), at(30));
        }
        assert_eq!(watch.look(CONNECTED, 41), Transition::Same);
        assert_eq!(watch.kind(), Some(kind));
        assert_eq!(
            watch.look(CONNECTED, 42),
            Transition::Detected,
            "no member has returned for suspicion_max"
        );
        assert_eq!(watch.kind(), Some(later));
    }
}

#[test]
fn a_member_that_closed_its_connection_counts_as_heard() {
    let config = Config::lan();
    let mut watch = Watch::default();
    watch.0.on_closed(NodeId(1), &config, at(8));
    watch.0.on_closed(NodeId(2), &config, at(8));
    watch.0.on_ack(NodeId(2));
    watch.0.on_closed(NodeId(3), &config, at(0));
    (1..=8).for_each(|id| watch.falls_silent(id, 15));
    watch.0.on_closed(NodeId(4), &config, at(16));
    watch.look(CONNECTED, 16);
    assert_eq!(watch.0.take_heard(at(16)), [NodeId(1), NodeId(4)]);
}

#[test]
fn unanswered_pings_mean_a_one_way_partition() {
    let unheard = |secs| Connectivity {
        unanswered: Duration::from_secs(secs),
        ..CONNECTED
    };
    let mut watch = Watch::default();
    assert_eq!(watch.look(unheard(8), 20), Transition::Same);
    assert_eq!(watch.look(unheard(9), 21), Transition::Detected);
    assert_eq!(watch.kind(), Some(PartitionKind::OneWay));
    assert!(watch.0.is_isolated());
}

#[test]
fn being_suspected_shortens_that_wait() {
    let told = |unanswered, suspected, silence| Connectivity {
        agreed: true,
        silence: Duration::from_secs(silence),
        unanswered: Duration::from_secs(unanswered),
        suspected: Duration::from_millis(suspected),
    };
    let mut watch = Watch::default();
    assert_eq!(watch.look(told(5, 1000, 0), 20), Transition::Same);
    assert_eq!(watch.look(told(4, 2000, 0), 20), Transition::Same);
    assert_eq!(watch.look(told(5, 2000, 0), 21), Transition::Detected);
    assert_eq!(watch.kind(), Some(PartitionKind::OneWay));
    let quiet = watch.look(told(14, 11_000, 9), 30);
    assert_eq!(
        quiet,
        Transition::Same,
        "peers stop sending to a failed node"
    );
    assert_eq!(watch.kind(), Some(PartitionKind::OneWay));
    assert_matches!(watch.wakes(40), Transition::Healed { .. });
}

#[test]
fn a_suspect_that_kept_sending_counts_as_heard() {
    let mut watch = Watch::default();
    watch.0.on_spoken(NodeId(1), at(9));
    (1..=2).for_each(|id| watch.falls_silent(id, 10));
    assert_eq!(
        watch.0.take_heard(at(10)),
        [],
        "the member had not failed yet"
    );
    watch.0.on_spoken(NodeId(2), at(10));
    assert_eq!(watch.0.take_heard(at(10)), [NodeId(2)]);
}
