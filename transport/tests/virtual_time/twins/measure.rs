//! A measurement reports the delays of the network, whatever the members' clocks show.

use std::time::Duration;

use convoke::measure::MeasureOptions;

use crate::common::{address, hosts, ms, secs, within};

const DELAY: Duration = ms(200);
/// Covers the latency of the network itself, and the allowance for clock drift.
const TOLERANCE: Duration = ms(10);
const YEAR: Duration = secs(365 * 24 * 3600);

/// Host 1 has no added delay, and host 2 has it on all ports. This network delays no single direction, so
/// host 3 has it only on its gossip port: its markers are late, and its round trips are not.
#[tokio::test(start_paused = true)]
async fn a_known_delay_is_reported_within_the_stated_error_despite_skewed_clocks() {
    let cluster = hosts(4);
    cluster.configure(|options| {
        options.engine.probe_timeout_min = secs(1);
        options.engine.probe_timeout_max = secs(1);
    });
    let now = cluster[0].wall_clock();
    for (n, wall) in [(1, now + secs(7)), (2, now + YEAR), (3, now - YEAR)] {
        cluster[n].set_wall_clock(wall);
    }
    cluster.start().await.unwrap();
    for slow in [cluster[2].address(), cluster[3].node().gossip_address()] {
        cluster.faults().set_delay_at(slow, DELAY);
    }
    let origin = cluster[0].node();
    for node in &cluster.nodes()[1..] {
        node.join(&address(&origin)).await.unwrap();
    }
    cluster.converged(secs(15)).await.unwrap();

    let measuring = origin.measure(MeasureOptions::default(), |_| ()).unwrap();
    let members = within(secs(10), measuring).await.unwrap().members;
    // Each host, its true delay, and half of its round trip.
    let paths = [(1, ms(0), ms(0)), (2, DELAY, DELAY), (3, DELAY, ms(0))];
    for (n, delay, half_trip) in paths {
        let name = cluster[n].name();
        let times = members.iter().find(|it| it.member.name == name).unwrap();
        assert_eq!(times.problem, None);
        let arrivals = || times.arrivals.iter().map(|it| it.unwrap());
        for arrival in arrivals() {
            assert!(arrival.after + arrival.error >= delay, "{times:?}");
            assert!(arrival.error.abs_diff(half_trip) < TOLERANCE, "{times:?}");
        }
        let fastest = arrivals().map(|it| it.after).min().unwrap();
        assert!(fastest.abs_diff(delay) < TOLERANCE, "{times:?}");
    }
}
