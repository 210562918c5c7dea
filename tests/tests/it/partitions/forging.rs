//! Forged ICMP port unreachable messages about running members.

use std::time::{Duration, Instant};

use convoke_core::dial_policy::port_check;
use convoke_tests::cluster::{HOSTS, Testbed};
use convoke_tests::{Launch, rounds, throughout};

use super::loss::fails_nobody;

/// How long a member stays paused once it is suspected: enough for real refusals to fail it.
const PAUSE: Duration = Duration::from_secs(2);

const UDP_HEADER_BYTES: usize = 8;

/// Zeroes the payload that the refusal quotes. This models an attacker who knows only the addresses.
const UNREAD: &str = "@th,72,128 set 0";

/// Makes every host refuse all port checks. The `nft` statement `first` is applied to each packet
/// before it is refused. Packets from a gossip port are not port checks, and pass.
fn forge(testbed: &Testbed, first: &str) {
    for n in 1..=HOSTS {
        testbed.network.host(n).firewall(&format!(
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

fn expect_forged(testbed: &Testbed) {
    let refused = (1..=HOSTS).any(|n| {
        let host = testbed.network.host(n);
        let listed = host.firewall("list counters table inet forger\n");
        !listed.contains("packets 0 ")
    });
    assert!(refused, "at least one port check was refused");
}

/// Packet loss causes port checks, and every one of them gets a forged refusal.
#[test]
fn forged_refusals_fail_nobody() {
    // These refusals are valid, so a process that stalls for half of the probe timeout can look like a
    // killed one. With 6 s, it survives the same stall as in the tests without refusals. The simulator
    // tests the default timers.
    let testbed = Testbed::start_as(|launch| {
        launch
            .env("CONVOKE_DETECTOR_PROBE_INTERVAL", "6s")
            .env("CONVOKE_DETECTOR_PROBE_TIMEOUT_MIN", "6s")
            .env("CONVOKE_DETECTOR_PROBE_TIMEOUT_MAX", "6s")
            .env("CONVOKE_DETECTOR_SILENCE_MIN", "9s")
    });
    forge(&testbed, "");
    fails_nobody(&testbed, 20);
    expect_forged(&testbed);
}

/// A paused member cannot refute, so only the invalid payload of the refusals protects it. Silence
/// alone fails nobody here, but a valid refusal would.
#[test]
fn forged_refusals_do_not_fail_a_paused_node() {
    let testbed = Testbed::start_as(Launch::tolerating_silence);
    // Refusing reset probes too would make dials fail. With these timers, the suspicion that such
    // a failure causes lasts for minutes.
    let udp_length = UDP_HEADER_BYTES + port_check::PACKET_BYTES;
    forge(&testbed, &format!("udp length {udp_length} {UNREAD}"));
    let marks = testbed.mark();
    for round in 0..rounds(3, 10) {
        let (still, others) = testbed.nodes.split_last().expect("there are twelve");
        still.freeze();
        still.wait_until_suspected(others);
        throughout("nobody is failed", PAUSE, || {
            others.iter().try_for_each(|node| {
                let seen = node.status()?;
                let none = seen.stopped_nodes.is_empty();
                none.ok_or_else(|| format!("round {round}: {seen:#?}"))
            })
        });
        still.thaw();
        testbed.wait_until_one(Instant::now());
    }
    testbed.expect_none_failed_among(&(1..=HOSTS), &marks);
    expect_forged(&testbed);
}
