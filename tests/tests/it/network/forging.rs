//! Hosts that refuse on behalf of members that live.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{Ground, HOSTS};
use convoke_tests::{Launch, rounds, throughout};

use super::loss::fails_nobody;

/// Shorter than the pauses that are tolerated, 3 s, and longer than it takes to be failed by refusals.
const PAUSE: Duration = Duration::from_secs(2);

/// What a forger does to a knock before it refuses it: it knows the addresses, and not what was sent.
const UNREAD: &str = "@th,72,128 set 0";

/// Has every host refuse each knock at a member, whatever the member does. What comes from a node's own
/// port is no knock.
fn forge(ground: &Ground, first: &str) {
    for n in 1..=HOSTS {
        ground.network.host(n).firewall(&format!(
            "table inet forger {{
                counter refused {{}}
                chain input {{
                    type filter hook input priority 0; policy accept;
                    udp dport 4370-4399 udp sport != 4370-4399 {first} counter name refused reject with icmp port-unreachable
                }}
            }}\n",
        ));
    }
}

fn expect_forged(ground: &Ground) {
    let refused = (1..=HOSTS).any(|n| {
        let host = ground.network.host(n);
        let listed = host.firewall("list counters table inet forger\n");
        !listed.contains("packets 0 ")
    });
    assert!(refused, "somebody knocked");
}

/// Whoever misses an answer knocks at the port, and hears that nobody listens there: a forger says so
/// of everybody. The loss makes them knock.
#[test]
fn forged_refusals_fail_nobody() {
    // With these refusals, a process that stalls for 0.4 s cannot be told from a crashed one.
    let ground = Ground::start_as(Launch::unhurried);
    forge(&ground, "");
    fails_nobody(&ground, 20);
    expect_forged(&ground);
}

/// It answers nobody, and so only what is wrong with the refusals speaks for it.
#[test]
fn forged_refusals_do_not_fail_one_that_stands_still() {
    let ground = Ground::new();
    forge(&ground, UNREAD);
    let marks = ground.mark();
    for round in 0..rounds(3, 10) {
        let (still, others) = ground.nodes.split_last().expect("there are twelve");
        still.freeze();
        throughout("nobody is failed", PAUSE, || {
            others.iter().try_for_each(|node| {
                let seen = node.status()?;
                let none = seen.stopped_nodes.is_empty();
                none.then_some(())
                    .ok_or_else(|| format!("round {round}: {seen:#?}"))
            })
        });
        still.thaw();
        ground.wait_until_one(Instant::now());
    }
    ground.expect_none_failed_among(&(1..=HOSTS), &marks);
    expect_forged(&ground);
}
