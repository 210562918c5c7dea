//! Forged ICMP port unreachable messages about running members.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{Ground, HOSTS};
use convoke_tests::{Launch, rounds, throughout};

use super::loss::fails_nobody;

/// Shorter than the tolerated pause of 3 s, but long enough for real refusals to fail a member.
const PAUSE: Duration = Duration::from_secs(2);

/// Zeroes the payload that the refusal quotes, as from an attacker who knows only the addresses.
const UNREAD: &str = "@th,72,128 set 0";

/// Makes every host refuse all port checks, after the `nft` statement `first`. Packets from a
/// gossip port are not port checks, and pass.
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

/// Packet loss causes port checks, and every one of them gets a forged refusal.
#[test]
fn forged_refusals_fail_nobody() {
    // With these refusals, a process that stalls for 0.4 s cannot be told from a crashed one.
    let ground = Ground::start_as(Launch::unhurried);
    forge(&ground, "");
    fails_nobody(&ground, 20);
    expect_forged(&ground);
}

/// A paused member cannot refute, so only the invalid payload of the refusals protects it.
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
