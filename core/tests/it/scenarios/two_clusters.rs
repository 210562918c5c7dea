//! A campaign of two clusters with one name and one secret, whose hosts are reused at random.

use std::collections::BTreeSet;

use convoke_core::output::Keys;
use convoke_core::{Config, Departure, Identity, NodeName, Target};

use super::identity::Fleet;
use super::{group, ms, seeded};

/// The nodes that nothing moves. They are the seeds, and a majority of their cluster's members.
const ANCHORS: [[usize; 4]; 2] = [[0, 1, 2, 3], [5, 6, 7, 8]];
const ROAMERS: [usize; 2] = [4, 9];
const NODES: usize = 10;

struct Trial {
    fleet: Fleet,
    identities: [Identity; 2],
    log: Vec<String>,
}

impl Trial {
    fn new(seed: u64) -> Self {
        let mut fleet = Fleet::new(seed, Config::lan());
        let clusters = [fleet.form(5), fleet.form(5)];
        for cluster in &clusters {
            fleet.store_key(cluster[0]);
        }
        fleet.run(1);
        Self {
            identities: clusters.map(|it| fleet.identity(it[0]).expect("it has formed")),
            fleet,
            log: Vec::new(),
        }
    }

    /// Does one thing to a host, and returns whether that may change its identity.
    fn act(&mut self, node: usize) -> bool {
        let fleet = &mut self.fleet;
        let side = ANCHORS[fleet.rng.usize(..2)];
        let action = [
            "reseed", "reimage", "restart", "join", "remove", "leave", "cut", "mend",
        ];
        let action = action[fleet.rng.usize(..action.len())];
        self.log.push(format!("{action} n{node} with {side:?}"));
        let name = fleet.world.nodes[node].name.clone();
        let target = Target::Node(fleet.world.nodes[side[1]].contact());
        match action {
            "reseed" => {
                let mut seeds = side.to_vec();
                seeds.extend(fleet.rng.bool().then(|| fleet.rng.usize(..NODES)));
                let listers = [node, fleet.rng.usize(..NODES)];
                fleet.list(&listers, &seeds);
            }
            "reimage" => {
                fleet.reimage(node, &side);
                fleet.pass(node);
            }
            "restart" => {
                let any = fleet.rng.usize(1..5) + 5 * fleet.rng.usize(..2);
                fleet.world.kill(any);
                fleet.world.start(any);
                // A member has its cluster's keys on disk.
                if fleet.identity(any).is_some() {
                    fleet.store_key(any);
                }
            }
            "join" => _ = fleet.world.tell(node, |it, now| it.join(now, target)),
            "remove" => _ = fleet.world.remove(side[2], &name),
            "leave" => _ = (fleet.world).tell(node, |it, now| it.leave(now, Departure::Leave)),
            "cut" => {
                let mut nodes = group(0, NODES);
                fleet.rng.shuffle(&mut nodes);
                let rest = nodes.split_off(fleet.rng.usize(1..NODES));
                fleet.world.network.cut_into(&[nodes, rest]);
            }
            _ => fleet.world.network.mend(),
        }
        matches!(action, "reimage" | "join" | "remove" | "leave")
    }

    /// No anchor has another identity or has lost its keys, and none lists an anchor of the other cluster.
    fn check(&self) -> Result<(), String> {
        let nodes = &self.fleet.world.nodes;
        for (side, anchors) in ANCHORS.iter().enumerate() {
            for &node in anchors {
                let is_listed =
                    |&other: &usize| nodes[node].engine().member(nodes[other].id()).is_some();
                if self.fleet.identity(node) != Some(self.identities[side])
                    || self.fleet.entries(node).contains(&Keys::Replaced)
                    || ANCHORS[1 - side].iter().any(is_listed)
                {
                    return Err(format!("n{node} has met the other cluster"));
                }
            }
        }
        Ok(())
    }

    /// Voters that are cut off lose their seats, so the roamers can hold half of them or more. If those then
    /// go for good, this runs the `force-leave` that the status advises.
    fn remove_lost_voters(&mut self, members: &[usize]) {
        let nodes = &self.fleet.world.nodes;
        let status = nodes[members[0]].engine().quorum_status();
        let is_member = |name: &&NodeName| members.iter().any(|&node| nodes[node].name == **name);
        let seated = status.voters().filter(is_member).count();
        self.log.push(format!("n{} has {status:?}", members[0]));
        if 2 * seated > status.voters().count() {
            return;
        }
        for name in status.unreachable() {
            _ = self.fleet.world.remove_without_quorum(members[0], &name);
        }
        self.fleet.run(8);
    }

    fn run(&mut self) -> Result<(), String> {
        let mut commanded = BTreeSet::new();
        for _ in 0..10 {
            let node = ROAMERS[self.fleet.rng.usize(..2)];
            if self.act(node) {
                commanded.insert(node);
            }
            let passes = self.fleet.rng.u32(..4);
            let rest = self.fleet.rng.u64(..2000);
            self.fleet.run(passes);
            self.fleet.world.run_for(ms(rest));
            self.check()?;
        }
        self.fleet.world.network.mend();
        self.fleet.run(8);
        self.check()?;
        for (side, identity) in self.identities.into_iter().enumerate() {
            let has_identity = |&node: &usize| self.fleet.identity(node) == Some(identity);
            let members: Vec<_> = (0..NODES).filter(has_identity).collect();
            if !self.fleet.is_cluster(&members) {
                self.remove_lost_voters(&members);
                self.check()?;
            }
            if !self.fleet.is_cluster(&members) {
                return Err(format!("{members:?} have one identity, but are no cluster"));
            }
            let roamer = ROAMERS[side];
            if !commanded.contains(&roamer) && !members.contains(&roamer) {
                return Err(format!("n{roamer} has moved without a command"));
            }
        }
        Ok(())
    }
}

#[test]
fn the_two_clusters_campaign_passes() {
    // In this rare seed, the roamers take quorum with them.
    for seed in seeded::first(super::chaos::seeds()).chain([8982]) {
        let mut trial = Trial::new(seed);
        if let Err(violation) = trial.run() {
            let log = trial.log.join("\n");
            let world = trial.fleet.world.describe();
            panic!("seed {seed}: {violation}\n{log}\n{world}");
        }
    }
}
