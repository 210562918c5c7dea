//! Links that fail in only one direction.

use convoke::PartitionKind;

use super::splits::{follow, two_way};
use super::testbed::{HOSTS, Hosts, Testbed};

/// Drops the packets from `from` to `to`. The side that receives nothing cannot tell this from a
/// two-way partition.
async fn play(from: Hosts, to: Hosts) {
    let testbed = Testbed::formed(HOSTS, |_| ()).await;
    testbed.cut_one_way(from.clone(), &to);
    let kind_of = |side: &Hosts| match *side == from {
        true => PartitionKind::OneWay,
        false => two_way(side),
    };
    follow(&testbed, &[from.clone(), to], kind_of).await;
}

#[tokio::test(start_paused = true)]
async fn one_node_receives_nothing() {
    play(0..11, 11..12).await;
}

#[tokio::test(start_paused = true)]
async fn one_node_reaches_nobody() {
    play(11..12, 0..11).await;
}

#[tokio::test(start_paused = true)]
async fn a_half_receives_nothing_from_the_other() {
    play(0..6, 6..12).await;
}

#[tokio::test(start_paused = true)]
async fn nine_nodes_receive_nothing_from_three() {
    play(9..12, 0..9).await;
}
