//! DNS on a wildcard address, on a host with several addresses.

use std::process::Command;

use convoke_tests::{Host, Network, eventually, require, run};

use super::PORT;

#[test]
fn a_container_gets_replies_from_the_address_that_it_asked() {
    require("dig");
    let (network, container) = (Network::new(1), Host::new());
    let host = network.host(1);
    host.connect(&container, "docker0");
    host.ip(
        "addr add 172.17.0.1/16 dev docker0\naddr add fd17::1/64 dev docker0 nodad\n\
        addr add fe80::53/64 dev docker0 nodad\naddr add 192.168.255.53/32 dev lo\n",
    );
    container.ip(
        "addr add 172.17.0.2/16 dev docker0\naddr add fd17::2/64 dev docker0 nodad\n\
        addr add fe80::2/64 dev docker0 nodad\n\
        route add default via 172.17.0.1\nroute add default via fd17::1\n",
    );
    let ipv4 = ["172.17.0.1", "10.77.0.1", "192.168.255.53"];
    let ipv6 = ["fd17::1", "fd77::1", "fe80::53%docker0"];
    for (listen, addresses) in [("0.0.0.0", ipv4.to_vec()), ("::", [ipv4, ipv6].concat())] {
        let _node = network.launch(1).env("CONVOKE_DNS_LISTEN", listen).start();
        for address in addresses {
            let mut dig = Command::new("dig");
            dig.args(["-r", &format!("@{address}"), "-p", &PORT.to_string()])
                .args(["+short", "+notcp", "+tries=1", "+time=1", "members.convoke"])
                .env("PATH", std::env::var_os("PATH").unwrap_or_default());
            eventually(&format!("{listen} replies at {address}"), || {
                let output = run(&mut container.wrap(&dig)).stdout;
                (output == "10.77.0.1\n").ok_or(output)
            });
        }
    }
}
