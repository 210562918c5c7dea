//! Prints what a rolling restart of a simulated cluster costs.
//!
//! Usage: `cargo run -p convoke-core --features sim --example rolling_restart [NODES]`

use std::io::Write;
use std::time::Duration;

use convoke_core::Engine;
use convoke_core::sim::{Sent, World};

const NODES_DEFAULT: usize = 128;
/// How long each node stays down, and the pause between its restart and the next node's shutdown.
const INTERVAL: Duration = Duration::from_secs(2);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let nodes = std::env::args().nth(1);
    let nodes = nodes.map_or(Ok(NODES_DEFAULT), |text| text.parse())?;
    let mut world = World::new(1);
    world.settle_cluster(nodes);
    world.run_for(Duration::from_secs(30));
    let epoch = |world: &World<Engine>| world.nodes[0].engine().quorum_status().epoch();
    let (before, began) = (epoch(&world), world.now);
    for node in &mut world.nodes {
        (node.sent, node.vote_writes) = (Sent::default(), 0);
    }
    for node in 0..nodes {
        world.shut_down(node);
        world.run_for(INTERVAL);
        world.start(node);
        world.run_for(INTERVAL);
    }
    world.run_for(Duration::from_secs(30));
    let votes = epoch(&world)
        .zip(before)
        .map_or(0, |(now, then)| now - then);
    let all = || world.nodes.iter();
    let writes: u64 = all().map(|node| node.vote_writes).sum();
    let bytes: u64 = all().map(|node| node.sent.bytes).sum();
    let handshakes = all().map(|node| node.sent.handshakes).max().unwrap_or(0);
    let time = world.now.since(began);
    Ok(writeln!(
        std::io::stdout(),
        "{votes} votes, {writes} writes of the vote record, {bytes} bytes in {time:.0?}; \
         at most {handshakes} handshakes at one node"
    )?)
}
