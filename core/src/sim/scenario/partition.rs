//! The network is partitioned, and heals after a while.

use std::time::Duration;

use super::super::protocol::{Health, Protocol};
use super::super::report::{Cut, SideTimes};
use super::super::world::World;
use super::stage::Stage;

const LENGTH: Duration = Duration::from_secs(60);
const LIMIT: Duration = Duration::from_secs(120);
/// The resolution of the times of detection.
const DETECTION_POLL: Duration = Duration::from_millis(10);
/// With [`Cut::Pairs`], the number of nodes per failed link.
const PAIRS_ONE_IN: usize = 16;

pub(super) fn play<P: Protocol>(stage: &mut Stage<'_, P>) {
    let time = stage.params.duration.unwrap_or(LENGTH);
    stage.plan(time + Duration::from_secs(30));
    stage.settle();
    stage.measure();
    let sides = cut(stage);
    stage.watch_sides(&sides);
    time_detection(stage, &sides, time);
    stage.stop_measuring();
    stage.world.network.mend();
    stage.world.network.host_loss.clear();
    stage.mark("network restored");
    stage.world.network.zones.bytes_between = 0;
    let healed = stage.time(LIMIT, World::is_converged);
    stage.outcome.heal_bytes_between_zones =
        healed.map(|_| stage.world.network.zones.bytes_between);
    stage.run.healed.extend(healed);
    stage.pass(Duration::from_secs(20));
    stage.conclude(&stage.world.running(), healed.is_some());
}

/// Lets `time` pass, and records when each side reacted, and when all had.
fn time_detection<P: Protocol>(stage: &mut Stage<'_, P>, sides: &[Vec<usize>], time: Duration) {
    let (began, all) = (stage.world.now, stage.nodes);
    let (mut listed, mut reported) = (None, None);
    let mut times = vec![(SideTimes::default(), false); sides.len()];
    let mut first_failure = None;
    let mut informed = vec![0; all];
    while stage.world.now < began + time {
        stage.pass(DETECTION_POLL.min((began + time).since(stage.world.now)));
        let took = stage.world.now.since(began);
        if first_failure.is_none() && is_a_failure_known(&stage.world, sides, &mut informed) {
            first_failure = Some(took);
        }
        let nodes = &mut stage.world.nodes;
        let mut holds = |side: &[usize], has: fn(&mut P, usize, usize) -> bool| {
            let has = |&n: &usize| {
                let process = nodes[n].process.as_mut();
                process.is_some_and(|it| has(&mut it.engine, side.len(), all - side.len()))
            };
            side.iter().all(has).then_some(took)
        };
        for (side, (times, was_uncertain)) in sides.iter().zip(&mut times) {
            let since = |known: Option<Duration>, now: Option<Duration>| now.and(known.or(now));
            times.lost_quorum = since(times.lost_quorum, holds(side, lacks_quorum));
            times.stopped_answering = since(times.stopped_answering, holds(side, misleads_nobody));
            times.reported = times.reported.or_else(|| holds(side, reports_partition));
            times.listed_itself =
                (times.listed_itself).or_else(|| holds(side, lists_only_its_side));
            // Only a side that is losing quorum has a reason to be uncertain.
            *was_uncertain = *was_uncertain
                || (holds(&side[..1], lacks_quorum).is_some() && holds(side, is_certain).is_none());
        }
        let mut everywhere = |has| {
            let is_done = sides.iter().all(|side| holds(side, has).is_some());
            (!sides.is_empty() && is_done).then_some(took)
        };
        listed = listed.or_else(|| everywhere(lists_only_its_side));
        reported = reported.or_else(|| everywhere(reports_partition));
    }
    stage.record_failures(first_failure, listed);
    stage.run.failed_everywhere.extend(listed);
    stage.run.known_by_all.extend(reported);
    let each = sides.iter().zip(times);
    (stage.outcome.sides).extend(each.map(|(side, (times, was_uncertain))| SideTimes {
        nodes: side.len(),
        stopped_answering: times.stopped_answering.filter(|_| was_uncertain),
        ..times
    }));
}

/// Whether some member is failed at all nodes of the other sides. For each member, `informed` has the
/// number of nodes that earlier calls have passed, so that no node is asked again after it knew.
fn is_a_failure_known<P: Protocol>(
    world: &World<P>,
    sides: &[Vec<usize>],
    informed: &mut [usize],
) -> bool {
    sides.iter().flatten().any(|&member| {
        let is_unaware = |&node: &usize| {
            world.sides.separate(node, member) && world.health(node, member) < Health::Failed
        };
        let unaware = (informed[member]..informed.len()).find(is_unaware);
        informed[member] = unaware.unwrap_or(informed.len());
        unaware.is_none()
    })
}

fn lacks_quorum<P: Protocol>(node: &mut P, _: usize, _: usize) -> bool {
    node.as_engine().is_some_and(|engine| !engine.has_quorum())
}

fn is_certain<P: Protocol>(node: &mut P, _: usize, _: usize) -> bool {
    node.as_engine().is_none_or(|it| it.uncertainty().is_none())
}

fn misleads_nobody<P: Protocol>(node: &mut P, own: usize, lost: usize) -> bool {
    node.size() <= own || !is_certain(node, own, lost)
}

/// An isolated Convoke node declares no failures, so its report counts instead.
fn lists_only_its_side<P: Protocol>(node: &mut P, own: usize, lost: usize) -> bool {
    node.size() == own || (own == 1 && reports_partition(node, own, lost))
}

/// The loss of a single member is a failure, not a partition.
fn reports_partition<P: Protocol>(node: &mut P, own: usize, lost: usize) -> bool {
    node.as_engine()
        .is_some_and(|engine| match engine.partition() {
            Some(partition) => partition.unreachable.len() == lost,
            None => lost == 1 && engine.size() == own,
        })
}

/// Returns the sides, or none if the fault does not separate the nodes.
fn cut<P: Protocol>(stage: &mut Stage<'_, P>) -> Vec<Vec<usize>> {
    let mut nodes = stage.world.running();
    stage.rng.shuffle(&mut nodes);
    if stage.params.cut == Some(Cut::Pairs) {
        let pairs = (nodes.len() / PAIRS_ONE_IN).max(1);
        for &[one, other] in nodes.as_chunks().0.iter().take(pairs) {
            stage.world.network.cut_pair(one, other);
        }
        stage.mark(format!("{pairs} links down"));
        return Vec::new();
    }
    let sides = if stage.setup.loses_zone() {
        let (zone, others) = stage.world.network.zones.first_and_others(&nodes);
        vec![others, zone]
    } else {
        sides(&nodes, stage.params.split.as_deref().unwrap_or(&[1, 1]))
    };
    let sizes: Vec<_> = sides.iter().map(|side| side.len().to_string()).collect();
    let network = &mut stage.world.network;
    match stage.params.cut {
        Some(Cut::OneWay) => network.cut_into_one_way(&sides),
        Some(Cut::Lossy) => {
            for &host in sides.iter().skip(1).flatten() {
                network.host_loss.push((host, 0.8, 0.8));
                // Such a host completes one round trip in 25, so declaring it failed is right.
                stage.world.ledger.unwell.insert(host);
            }
        }
        _ => network.cut_into(&sides),
    }
    stage.mark(format!("partition: {}", sizes.join(" | ")));
    match stage.params.cut {
        Some(Cut::Lossy) => Vec::new(),
        _ => sides,
    }
}

/// Divides all nodes into sides in the proportions of `parts`. No side is empty.
fn sides(nodes: &[usize], parts: &[u32]) -> Vec<Vec<usize>> {
    let total = u64::from(parts.iter().sum::<u32>().max(1));
    let (mut sides, mut begin, mut before) = (Vec::new(), 0, 0_u64);
    for (number, &part) in parts.iter().enumerate() {
        before += u64::from(part);
        let left = parts.len() - number - 1;
        let end = (nodes.len() as u64 * before / total) as usize;
        let end = end.max(begin + 1).min(nodes.len() - left);
        sides.push(nodes[begin..end].to_vec());
        begin = end;
    }
    sides
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sides_are_in_proportion_and_never_empty() {
        let sizes = |count: usize, parts: &[u32]| {
            let nodes: Vec<_> = (0..count).collect();
            let sides = sides(&nodes, parts);
            sides.iter().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(sizes(256, &[1, 1]), [128, 128]);
        assert_eq!(sizes(1000, &[9, 1]), [900, 100]);
        assert_eq!(sizes(256, &[254, 1, 1]), [254, 1, 1]);
        assert_eq!(sizes(4, &[100, 1, 1]), [2, 1, 1]);
        assert_eq!(sizes(100, &[1, 1, 1]), [33, 33, 34]);
    }
}
