//! Agents that are starved of CPU or bandwidth slow down, and then recover by themselves.

use std::thread::sleep;
use std::time::{Duration, Instant};

use convoke_tests::{Fleet, Network, Node, eventually};

const AGENTS: u8 = 12;
const STARVATION: Duration = Duration::from_secs(30);
/// How long an agent runs before the next one gets the CPU.
const TIME_SLICE: Duration = Duration::from_millis(100);
/// The whole cluster's packets are counted over a window of this many probes.
const PROBES: f64 = 60.0;
/// An idle cluster sends a ping and an ack per probe.
const IDLE_PACKETS_PER_PROBE_MAX: f64 = 3.0;

#[test]
fn a_cluster_recovers_from_cpu_starvation() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(AGENTS);
    Node::wait_until_voters(&nodes);
    nodes.iter().for_each(Node::freeze);
    let began = Instant::now();
    while began.elapsed() < STARVATION {
        for node in &nodes {
            node.thaw();
            sleep(TIME_SLICE);
            node.freeze();
        }
    }
    nodes.iter().for_each(Node::thaw);
    for node in &nodes {
        node.wait_for_log(&["overload detected"]);
    }
    expect_recovery(&nodes);
    for node in &nodes {
        assert!(!node.log().contains("member failed"), "{}", node.log());
    }
}

#[test]
fn late_timers_show_in_the_status_and_a_metric() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(2);
    let node = &nodes[0];
    eventually("the node reports the lateness", || {
        node.freeze();
        sleep(Duration::from_secs(1));
        node.thaw();
        let status = node.convoke(&["cluster", "status"]).stdout;
        let seconds = metric(node, "convoke_timer_lateness_seconds")?;
        (status.contains("ms late on average") && seconds >= 0.01)
            .ok_or(format!("{seconds} s, {status}"))
    });
}

#[test]
fn a_cluster_slows_down_on_congested_links_and_recovers() {
    let network = Network::new(AGENTS);
    let nodes = network.start_cluster();
    network.congested(|| {
        sleep(STARVATION);
        eventually("most agents slow down", || {
            let is_slowed = |node: &&Node| node.log().contains("overload detected");
            let slowed = nodes.iter().filter(is_slowed).count();
            (slowed * 2 > nodes.len()).ok_or(format!("{slowed} did"))
        });
    });
    expect_recovery(&nodes);
}

/// So few packets arrive that this looks like a partition rather than overload.
#[test]
fn a_cluster_recovers_from_bandwidth_starvation() {
    let network = Network::new(AGENTS);
    let nodes = network.start_cluster();
    // Limit the traffic to half of what an idle cluster sends.
    network.throttle(Some(90 * u32::from(AGENTS)));
    sleep(STARVATION);
    network.throttle(None);
    assert!(network.dropped() > 100, "the link was saturated");
    expect_recovery(&nodes);
}

fn expect_recovery(nodes: &[Node]) {
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    for node in nodes {
        eventually("the node is ready, at full speed", || {
            node.ready()?;
            let slowdown = metric(node, "convoke_overload_slowdown")?;
            (slowdown == 1.0).ok_or(format!("slowdown {slowdown}"))
        });
    }
    let total = |name| {
        nodes
            .iter()
            .map(|node| metric(node, name))
            .sum::<Result<f64, _>>()
    };
    let counts = || {
        Ok::<_, String>((
            total("convoke_probes_total")?,
            total("convoke_sent_packets_total")?,
        ))
    };
    let mut before = eventually("the metrics are served", counts);
    eventually("the cluster sends almost only probes", || {
        let now = counts()?;
        let (probes, packets) = (now.0 - before.0, now.1 - before.1);
        if probes >= PROBES {
            before = now;
        }
        (probes >= PROBES && packets <= probes * IDLE_PACKETS_PER_PROBE_MAX)
            .ok_or(format!("{packets} packets for {probes} probes"))
    });
}

/// The sum of a metric over its labels.
fn metric(node: &Node, name: &str) -> Result<f64, String> {
    let text = node.api().get("/metrics")?;
    let samples = text
        .lines()
        .filter(|line| line.split([' ', '{']).next() == Some(name));
    let values = samples.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
    values.reduce(|sum, value| sum + value).ok_or(text)
}
