//! A campaign of one intended cluster, which must recover from ordinary events by itself.
//!
//! A history is a first start and up to two outages. Hosts lose their disks or are replaced, their networks
//! come late, their discovery fails or is stale, and their applications write as soon as they are ready.
//! After the last fault there must be one ready cluster, and no node may have lost its keys. [`verdict`]
//! has the exceptions, in which a node must name a remedy that works.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

mod cases;
mod discovery;
mod fleet;
mod history;
mod verdict;

use std::collections::BTreeMap;

use self::history::Plan;

#[test]
#[expect(clippy::print_stdout, reason = "the shares are a result")]
fn the_one_cluster_campaign_passes() {
    // Rare seeds, which cover: a young cluster whose nodes move at passes a minute apart, a successor whose
    // seed has not heard of its predecessor, and new nodes that fail before the first vote.
    let rare = [72, 9340, 14230, 8297];
    let mut histories = BTreeMap::<_, u32>::new();
    for seed in (0..super::chaos::seeds()).chain(rare) {
        match verdict::judge(&mut Plan::play(seed, false)) {
            Ok(exception) => *histories.entry(exception).or_default() += 1,
            Err(violation) => {
                let mut fleet = Plan::play(seed, true);
                _ = verdict::judge(&mut fleet);
                panic!("seed {seed}: {violation}\n{}", fleet.describe());
            }
        }
    }
    println!("histories by the reason why they needed an operator: {histories:?}");
}
