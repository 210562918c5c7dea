//! Nodes in four regions, with one-way delays of up to 120 ms.

use std::time::Duration;

use convoke_core::sim::Health;
use convoke_core::sim::report::Net;
use convoke_core::{Config, Departure};

use super::{World, ms, s, seeded};

fn worldwide(seed: u64, size: usize, config: Config) -> World {
    let mut world = seeded::empty(seed, config);
    world.network.travel(Net::Wan);
    world.settle_cluster(size);
    world.run_for(s(30));
    world
}

#[test]
fn a_join_and_a_leave_usually_reach_all_regions_within_a_third_of_a_second() {
    for size in [16, 64] {
        let (mut joins, mut leaves) = (Vec::new(), Vec::new());
        for seed in 1..=41 {
            let mut world = worldwide(seed, size, Config::wan());
            let joiner = world.add();
            world.begin_join(joiner, 0);
            joins.push(world.run_until(s(10), World::is_converged));
            world.run_for(s(5));
            let leave = world.tell(joiner, |engine, now| engine.leave(now, Departure::Leave));
            assert_eq!(leave, Ok(()));
            let left = |w: &World| (0..size).all(|n| w.health(n, joiner) == Health::Left);
            leaves.push(world.run_until(s(10), left));
        }
        for mut took in [joins, leaves] {
            took.sort_unstable();
            assert!(took.iter().all(|took| took.is_some_and(|t| t < s(1))));
            assert!(took[took.len() / 2] < Some(ms(333)), "{size}: {took:?}");
        }
    }
}

#[test]
fn regions_find_a_crash_by_the_settings_of_either_profile_and_suspect_nobody_else() {
    for (config, limit) in [(Config::lan(), ms(5000)), (Config::wan(), ms(12_300))] {
        let mut all = Vec::new();
        for seed in 1..=9 {
            let mut world = worldwide(seed, 48, config.clone());
            let since = world.now;
            world.run_for(s(120));
            assert_eq!(world.count("suspected", since), 0);
            world.crash(5);
            all.push(world.run_until(s(30), |w| w.all_hold(5, Health::Failed)));
            assert_eq!(world.wrong_failures(since).len(), 0);
        }
        all.sort_unstable();
        assert!(all[4].is_some_and(|took| took <= limit), "{all:?}");
        let longest = all.iter().max_by_key(|took| took.unwrap_or(Duration::MAX));
        assert!(
            longest.is_some_and(|took| *took <= Some(limit * 3 / 2)),
            "{all:?}"
        );
    }
}

#[test]
fn two_regions_that_were_cut_off_are_back_within_seconds() {
    for (seed, config) in [(4, Config::lan()), (5, Config::wan())] {
        let mut world = worldwide(seed, 32, config);
        let side = |half| (0..32).filter(|n| n % 4 / 2 == half).collect::<Vec<_>>();
        let sides = [side(0), side(1)];
        world.network.cut_into(&sides);
        let apart = world.run_until(s(60), |w| sides.iter().all(|side| w.agree(side)));
        assert!(apart.is_some(), "{}", world.describe());
        world.run_for(s(20));
        world.network.mend();
        let took = world.run_until(s(20), World::is_converged);
        assert!(took.is_some_and(|t| t < s(4)), "{took:?}");
    }
}
