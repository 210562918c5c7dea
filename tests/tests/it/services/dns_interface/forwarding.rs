//! The manual's recipes for resolvers, tested with DNS rebinding protection and DNSSEC validation enabled.

use std::process::Command;

use convoke_tests::server::{Dnsmasq, Process};
use convoke_tests::{Fleet, eventually, run};

use super::{PORT, recipe, server, web_server};

const DNSMASQ_PORT: u16 = 5301;
const UNBOUND_PORT: u16 = 5302;
/// The root zone's key of 2017, so that Unbound validates.
const TRUST_ANCHOR: &str =
    ". DS 20326 8 2 E06D44B80B8F1D39A95C0B0D7C65D08458E880409BBC683457104237C7F8EC8D";

#[test]
fn dnsmasq_and_unbound_forward_the_zone_and_follow_its_changes() {
    let fleet = Fleet::new();
    let (_agent, ip) = (server(&fleet).start(), fleet.address(1));
    let recipe = |resolver| {
        let recipe = recipe(resolver).replace("127.0.0.1", &ip.to_string());
        recipe.replace("8600", &PORT.to_string())
    };
    let _dnsmasq = Dnsmasq::start(
        ip,
        DNSMASQ_PORT,
        &["stop-dns-rebind".into(), recipe("dnsmasq")],
    );
    // Unbound forwards all other zones to the agent, which refuses them, so no query leaves this host.
    let config = format!(
        "server:\ninterface: {ip}@{UNBOUND_PORT}\nusername: \"\"\nchroot: \"\"\npidfile: \"\"\n\
         private-address: 127.0.0.0/8\ntrust-anchor: \"{TRUST_ANCHOR}\"\n\
         forward-zone:\nname: \".\"\nforward-addr: {ip}@{PORT}\n{}",
        recipe("unbound")
    );
    let file = fleet.folder().join("unbound.conf");
    std::fs::write(&file, config).unwrap();
    convoke_tests::require("unbound");
    convoke_tests::require("dig");
    let mut unbound = Command::new("unbound");
    let _unbound = Process::start(
        unbound.args(["-dd", "-c"]).arg(file),
        &fleet.folder().join("log"),
    );

    let expect = |question: &str, answer: &str| {
        for port in [DNSMASQ_PORT, UNBOUND_PORT] {
            eventually(
                &format!("port {port} answers {question} with {answer}"),
                || {
                    let arguments = format!("-r @{ip} -p {port} {question}");
                    let output = run(Command::new("dig").args(arguments.split(' '))).stdout;
                    output.contains(answer).then_some(()).ok_or(output)
                },
            );
        }
    };
    expect("web.role.tag.convoke", "NXDOMAIN");
    let mut web = web_server(&fleet, 2);
    expect(
        "+short web.role.tag.convoke",
        &format!("{}\n", fleet.address(2)),
    );
    expect(
        "+short _http._tcp.convoke SRV",
        &format!("convoke2.{}.node.convoke.", fleet.address(2)),
    );
    web.terminate();
    expect("web.role.tag.convoke", "NXDOMAIN");
}
