//! The twelve-node cluster of the network tests and the soak, and assertions on its events.

mod lateness;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use convoke_core::Config;
use convoke_core::voting::NoQuorum;

use crate::{Event, Hosts, Launch, Network, Node, Status, eventually, long, throughout};
use lateness::Lateness;

/// Number of hosts.
pub const HOSTS: u8 = 12;

/// Number of times that a scenario is repeated.
pub fn rounds() -> usize {
    crate::rounds(1, 5)
}

/// The names of the nodes on these hosts, sorted.
pub fn names(hosts: impl IntoIterator<Item = u8>) -> Vec<String> {
    let mut names: Vec<String> = hosts.into_iter().map(Network::name).collect();
    names.sort_unstable();
    names
}

/// Whether these hosts are more than half of all.
pub fn is_majority(side: &Hosts) -> bool {
    side.len() * 2 > usize::from(HOSTS)
}

/// A cluster of twelve nodes, with its network.
#[derive(Debug)]
pub struct Testbed {
    /// The nodes, in the order of their hosts. They are dropped before the network.
    pub nodes: Vec<Node>,
    /// The hosts and their bridge.
    pub network: Network,
    lateness: Lateness,
}

impl Testbed {
    /// Starts the cluster with the default settings.
    #[expect(clippy::new_without_default, reason = "it starts processes")]
    pub fn new() -> Self {
        Self::start_as(|launch| launch)
    }

    /// Starts the cluster, with `change` applied to each node's launch.
    pub fn start_as(change: impl Fn(Launch) -> Launch) -> Self {
        let (network, lateness) = (Network::new(HOSTS), Lateness::measure());
        let nodes = network.start_cluster_as(change);
        Self {
            nodes,
            network,
            lateness,
        }
    }

    /// The node on host `n`.
    pub fn node(&mut self, n: u8) -> &mut Node {
        &mut self.nodes[usize::from(n) - 1]
    }

    /// The nodes on these hosts.
    pub fn on(&self, hosts: &Hosts) -> impl Iterator<Item = &Node> {
        hosts.clone().map(|n| &self.nodes[usize::from(n) - 1])
    }

    /// Waits until all nodes are one cluster again, with quorum and no partition. Returns the time
    /// elapsed since `since`.
    #[track_caller]
    pub fn wait_until_one(&self, since: Instant) -> Duration {
        eventually("the cluster is whole", || self.check_whole());
        since.elapsed()
    }

    /// Checks that all nodes are alive in one cluster, with quorum and no partition.
    pub fn check_whole(&self) -> Result<(), String> {
        let views = Node::check_one(&Vec::from_iter(&self.nodes))?;
        let is_whole = |seen: &Status| seen.cluster.quorum && seen.cluster.partition.is_none();
        match views.iter().find(|seen| !is_whole(seen)) {
            Some(seen) => Err(format!("{seen:#?}")),
            None => Ok(()),
        }
    }

    /// Waits until no node has been slowed by overload for `quorum_overlap_max`. Until then, a node
    /// that was overloaded reports no quorum when several members fail. A boot or a merge can overload
    /// a small machine. On a machine that stays overloaded, the wait ends after twice that time, and
    /// [`Testbed::excusing_overload`] applies.
    #[track_caller]
    pub fn wait_until_not_overloaded(&self) {
        wait_until_not_overloaded(&self.nodes);
        self.lateness
            .forget_older_than(Config::lan().quorum_overlap_max());
    }

    /// The status of a node of the majority, with quorum if the node has cause to withhold it: it
    /// gives overload as the reason, and the machine has been late since `quorum_overlap_max` before
    /// [`Testbed::wait_until_not_overloaded`] returned. Any other loss of quorum remains visible.
    pub fn excusing_overload(&self, mut seen: Status) -> Status {
        let withholds = seen.cluster.voting.reason == Some(NoQuorum::Overloaded.to_string());
        seen.cluster.quorum |= withholds && self.lateness.was_late();
        seen
    }

    /// Waits until `check` has passed for every node of each side. Returns the time from `since` until the
    /// last node passed, and the largest gap between the first and the last node of one side.
    #[track_caller]
    pub fn wait_for_verdicts(
        &self,
        sides: &[Hosts],
        since: Instant,
        check: impl Fn(&Status, &Hosts) -> Result<(), String>,
    ) -> (Duration, Duration) {
        let mut found: BTreeMap<u8, Duration> = BTreeMap::new();
        eventually("every node passes the check", || {
            let mut wrong = Ok(());
            for side in sides {
                for (n, node) in side.clone().zip(self.on(side)) {
                    if found.contains_key(&n) {
                        continue;
                    }
                    match node.status().and_then(|seen| check(&seen, side)) {
                        Ok(()) => drop(found.insert(n, since.elapsed())),
                        Err(reason) => wrong = Err(reason),
                    }
                }
            }
            wrong
        });
        let spread = |side: &Hosts| {
            let times = || side.clone().map(|n| found[&n]);
            let (last, first) = times().max().zip(times().min())?;
            Some(last - first)
        };
        let spread = sides.iter().filter_map(spread).max();
        let last = found.into_values().max();
        (last.unwrap_or_default(), spread.unwrap_or_default())
    }

    /// Asserts `check` on every node of each side for `span`, and at least five seconds. A majority
    /// may withhold quorum as [`Testbed::excusing_overload`] describes.
    #[track_caller]
    pub fn watch_verdicts(
        &self,
        sides: &[Hosts],
        span: Duration,
        check: impl Fn(&Status, &Hosts) -> Result<(), String>,
    ) {
        let span = span.max(Duration::from_secs(5));
        throughout("the check holds during the partition", span, || {
            sides.iter().try_for_each(|side| {
                let mut nodes = self.on(side);
                nodes.try_for_each(|node| match is_majority(side) {
                    true => check(&self.excusing_overload(node.status()?), side),
                    false => check(&node.status()?, side),
                })
            })
        });
    }

    /// Marks the current end of every node's event stream.
    pub fn mark(&self) -> Marks {
        let all = self.each_since(&Marks(vec![0; self.nodes.len()]), &(1..=HOSTS));
        let last = all
            .iter()
            .map(|(_, events)| events.last().map_or(0, |event| event.seq));
        Marks(last.collect())
    }

    /// The events of each host since `marks`, read in parallel because each read waits until its
    /// stream is idle.
    pub fn each_since(&self, marks: &Marks, hosts: &Hosts) -> Vec<(u8, Vec<Event>)> {
        std::thread::scope(|scope| {
            let read = |n| scope.spawn(move || (n, self.since(marks, n)));
            let readers: Vec<_> = hosts.clone().map(read).collect();
            let results = readers.into_iter().map(|reader| reader.join());
            results
                .map(|read| read.expect("the node answers"))
                .collect()
        })
    }

    /// The events of the node on host `n` since `marks`.
    pub fn since(&self, marks: &Marks, n: u8) -> Vec<Event> {
        let place = usize::from(n) - 1;
        self.nodes[place].events_since(marks.0[place])
    }

    /// Asserts that each node on `hosts` reported a partition from all other hosts, and that its last such
    /// report has this `kind`. Each node must also report exactly one heal, with this number of `sides`.
    #[track_caller]
    pub fn expect_healed(&self, hosts: &Hosts, marks: &Marks, kind: &str, sides: usize) {
        let lost = usize::from(HOSTS) - hosts.len();
        // An event is timestamped when it is published, and a busy machine delays publishing.
        let publish_ms_max = if long() { 100 } else { 2000 };
        for (n, mut events) in self.each_since(marks, hosts) {
            let node = &self.nodes[usize::from(n) - 1];
            node.wait_for_log(&["partition detected"]);
            node.wait_for_log(&["partition healed"]);
            // Events give no reason for a loss of quorum; `watch_verdicts` checks that.
            let may_withhold =
                self.lateness.was_late() && events.iter().any(|event| event.event == "quorum_lost");
            events.retain(|event| event.event.starts_with("partition_"));
            let of = |event: &str| {
                let event = event.to_owned();
                events.iter().filter(move |found| found.event == event)
            };
            let detected = of("partition_detected").next_back();
            let healed: Vec<_> = of("partition_healed").collect();
            let right = detected
                .zip(healed.first())
                .is_some_and(|(detected, healed)| {
                    let began = moment(detected.since.as_deref());
                    let stood = moment(Some(&healed.at)) - began;
                    let lasted = healed.lasted_ms.unwrap_or_default();
                    let share = lost as f64 / f64::from(HOSTS);
                    detected.kind.as_deref() == Some(kind)
                        && detected.unreachable.as_ref().map(Vec::len) == Some(lost)
                        && detected
                            .share
                            .is_some_and(|found| (found - share).abs() < 0.01)
                        && (detected.quorum == Some(is_majority(hosts))
                            || (may_withhold && detected.quorum == Some(false)))
                        && began < moment(Some(&detected.at))
                        && (-100..publish_ms_max).contains(&(stood - lasted))
                        && healed.sides == Some(sides)
                });
            let name = Network::name(n);
            assert!(right && healed.len() == 1, "{name} saw {events:#?}");
        }
    }

    /// Waits until no node reports a partition. Asserts that each partition since `marks` healed
    /// before the next began, and listed no member of the node's own side as unreachable.
    #[track_caller]
    pub fn expect_each_healed(&self, sides: &[Hosts], marks: &Marks) {
        for side in sides {
            for (n, node) in side.clone().zip(self.on(side)) {
                let what = format!("{} reports no active partition", node.name);
                let events = eventually(&what, || {
                    let mut events = self.since(marks, n);
                    events.retain(|event| event.event.starts_with("partition_"));
                    let last = events.last().map(|event| event.event.as_str());
                    let healed = last != Some("partition_detected")
                        && node.status()?.cluster.partition.is_none();
                    healed
                        .then_some(events.clone())
                        .ok_or_else(|| format!("{events:#?}"))
                });
                let right = are_healed_in_turn(&events) && take_nobody_of(side, &events);
                assert!(right, "{} saw {events:#?}", node.name);
            }
        }
    }

    /// Asserts that none of these nodes reported a partition since `marks`.
    #[track_caller]
    pub fn expect_no_partition(&self, hosts: &Hosts, marks: &Marks) {
        for (n, mut events) in self.each_since(marks, hosts) {
            events.retain(|event| event.event.starts_with("partition_"));
            assert!(events.is_empty(), "{} saw {events:#?}", Network::name(n));
        }
    }

    /// Waits until each of these nodes has reported one heal and no other partition event. The
    /// isolation of a single member is recognized only when that member returns.
    #[track_caller]
    pub fn expect_isolation_healed(&self, hosts: &Hosts, marks: &Marks) {
        for n in hosts.clone() {
            let what = format!("{} reports a healed isolation", Network::name(n));
            eventually(&what, || {
                let mut events = self.since(marks, n);
                events.retain(|event| event.event.starts_with("partition_"));
                let seen: Vec<_> = events.iter().map(|e| (e.event.as_str(), e.sides)).collect();
                let right = seen == [("partition_healed", Some(2))];
                right.ok_or_else(|| format!("{events:#?}"))
            });
        }
        // An isolation that begins sooner after a heal cannot be told from a pause.
        if rounds() > 1 {
            std::thread::sleep(Config::lan().suspicion_max);
        }
    }

    /// Asserts that no node on `hosts` saw a node on `hosts` as failed, left, removed or reaped.
    #[track_caller]
    pub fn expect_none_failed_among(&self, hosts: &Hosts, marks: &Marks) {
        const ENDS: [&str; 4] = [
            "member_failed",
            "member_left",
            "member_removed",
            "member_forgotten",
        ];
        let own: BTreeSet<String> = hosts.clone().map(Network::name).collect();
        for (n, mut ended) in self.each_since(marks, hosts) {
            ended.retain(|event| ENDS.contains(&event.event.as_str()));
            ended.retain(|event| event.node.as_ref().is_some_and(|name| own.contains(name)));
            assert!(ended.is_empty(), "{} saw {ended:?}", Network::name(n));
        }
    }
}

/// A position in each node's event stream.
#[derive(Debug)]
pub struct Marks(Vec<u64>);

/// Starts a cluster of these nodes, in which the last is the oldest member.
pub fn start_last_first(mut launches: Vec<Launch>) -> Vec<Node> {
    let oldest = launches.pop().expect("there are some").start();
    let mut nodes = Node::start_all(launches.into_iter());
    nodes.push(oldest);
    // The oldest node joins first, so that its policy applies to every voter set even if the nodes
    // have different policies.
    for node in nodes[1..].iter().rev() {
        node.join(&nodes[0].name);
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    Node::wait_until_voters(&nodes);
    nodes
}

/// Whether each partition in these events healed before the next began. Two consecutive detections
/// with the same start time are one partition: the second reports that more members were lost.
fn are_healed_in_turn(events: &[Event]) -> bool {
    let began = |event: &Event| event.since.as_deref().map(|since| moment(Some(since)));
    events.windows(2).all(|pair| {
        let both = began(&pair[0]).zip(began(&pair[1]));
        both.is_none_or(|(one, next)| (one - next).abs() < 100)
    })
}

fn take_nobody_of(side: &Hosts, events: &[Event]) -> bool {
    let own = names(side.clone());
    let mut lost = events.iter().filter_map(|event| event.unreachable.as_ref());
    lost.all(|lost| lost.iter().all(|name| !own.contains(name)))
}

/// Converts an RFC 3339 time to Unix milliseconds.
fn moment(at: Option<&str>) -> i64 {
    let at: jiff::Timestamp = at.expect("a time").parse().expect("RFC 3339");
    at.as_millisecond()
}

/// [`Testbed::wait_until_not_overloaded`] for any nodes.
#[track_caller]
pub fn wait_until_not_overloaded(nodes: &[Node]) {
    let window = Config::lan().quorum_overlap_max();
    let episodes = |node: &Node| node.log().matches("overload detected").count();
    let mut counted = 0;
    let mut since = None;
    let end = Instant::now() + window * 2;
    eventually("no node was overloaded recently", || {
        let began: usize = nodes.iter().map(episodes).sum();
        let slowdown = |node: &Node| node.metric("convoke_overload_slowdown");
        if began > counted || nodes.iter().any(|node| slowdown(node) != Ok(1)) {
            (counted, since) = (began, Some(Instant::now()));
        }
        match since.map(|since| since.elapsed()) {
            Some(calm) if calm < window && Instant::now() < end => {
                Err(format!("a node was overloaded {calm:?} ago"))
            }
            _ => Ok(()),
        }
    });
}
