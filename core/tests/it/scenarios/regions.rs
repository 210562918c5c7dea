//! Clusters across regions, with round trips of up to 250 ms.

use convoke_core::Config;
use convoke_core::sim::report::Net;

use super::{World, s, seeded};

/// A settled cluster in four regions.
fn across_regions(seed: u64, size: usize) -> World {
    let mut world = seeded::new(seed);
    world.config = Config::wan();
    world.network.travel(Net::Wan);
    world.settle_cluster(size);
    world.run_for(s(20));
    world
}

#[test]
fn a_crash_is_known_in_all_regions_in_the_time_that_the_profile_promises() {
    let mut took = Vec::new();
    for seed in 0..9 {
        let mut world = across_regions(seed, 32);
        let since = world.now;
        world.crash(5);
        let others: Vec<_> = (0..32).filter(|&n| n != 5).collect();
        let known = world.run_until(s(30), |w| w.agree(&others));
        took.push(known.expect("a crash becomes known"));
        assert_eq!(
            world.count("failed", since),
            31,
            "only the crashed node fails"
        );
    }
    took.sort();
    assert!(took[4] <= Config::wan().detect_within(), "{took:?}");
    assert!(took[8] < s(17), "{took:?}");
}

#[test]
fn packet_loss_between_regions_fails_no_member() {
    let suspicions: [_; 21] = std::array::from_fn(|seed| {
        let mut world = across_regions(seed as u64, 32);
        let since = world.now;
        world.network.loss = 0.05;
        world.run_for(s(120));
        assert_eq!(world.count("failed", since), 0, "{}", world.describe());
        assert!(world.is_converged(), "{}", world.describe());
        world.count("suspected", since)
    });
    // Over 150 seeds, 58% of the runs have no suspicion event, and the mean is 1.4 (deviation 1.9).
    // The limit is four standard errors above that.
    let mean = suspicions.iter().sum::<usize>() as f64 / suspicions.len() as f64;
    assert!(mean < 3.1, "{suspicions:?}");
}
