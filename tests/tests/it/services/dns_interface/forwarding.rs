//! The manual's recipes for resolvers. dnsmasq and Unbound have DNS rebinding protection, and Unbound
//! validates DNSSEC.

use std::process::Command;
use std::time::{Duration, Instant};

use convoke_tests::server::{Dnsmasq, Process};
use convoke_tests::{Fleet, Network, eventually, require, run, throughout};

use super::{PORT, recipe, server, web_server};

const DNSMASQ_PORT: u16 = 5301;
const UNBOUND_PORT: u16 = 5302;
/// The root zone's key of 2017, so that Unbound validates.
const TRUST_ANCHOR: &str =
    ". DS 20326 8 2 E06D44B80B8F1D39A95C0B0D7C65D08458E880409BBC683457104237C7F8EC8D";

/// The manual's recipe, with the address of the fleet's DNS server.
fn recipe_for(fleet: &Fleet, resolver: &str) -> String {
    let recipe = recipe(resolver).replace("127.0.0.1", &fleet.address(1).to_string());
    recipe.replace("8600", &PORT.to_string())
}

fn start_unbound(fleet: &Fleet) -> Process {
    let ip = fleet.address(1);
    // Unbound forwards all other zones to the agent, which refuses them, so no query leaves this host.
    let config = format!(
        "server:\ninterface: {ip}@{UNBOUND_PORT}\nusername: \"\"\nchroot: \"\"\npidfile: \"\"\n\
         private-address: 127.0.0.0/8\ntrust-anchor: \"{TRUST_ANCHOR}\"\n\
         forward-zone:\nname: \".\"\nforward-addr: {ip}@{PORT}\n{}",
        recipe_for(fleet, "unbound")
    );
    let file = fleet.folder().join("unbound.conf");
    std::fs::write(&file, config).expect("the folder is writable");
    convoke_tests::require("unbound");
    convoke_tests::require("dig");
    let mut unbound = Command::new("unbound");
    Process::start(
        unbound.args(["-dd", "-c"]).arg(file),
        &fleet.folder().join("log"),
    )
}

#[test]
fn dnsmasq_and_unbound_forward_the_zone_and_follow_its_changes() {
    let fleet = Fleet::new();
    let (_agent, ip) = (server(&fleet).start(), fleet.address(1));
    let _dnsmasq = Dnsmasq::start(
        ip,
        DNSMASQ_PORT,
        &["stop-dns-rebind".into(), recipe_for(&fleet, "dnsmasq")],
    );
    let _unbound = start_unbound(&fleet);

    let expect = |question: &str, answer: &str| {
        for port in [DNSMASQ_PORT, UNBOUND_PORT] {
            eventually(
                &format!("port {port} answers {question} with {answer}"),
                || {
                    let arguments = format!("-r @{ip} -p {port} {question}");
                    let output = run(Command::new("dig").args(arguments.split(' '))).stdout;
                    output.contains(answer).ok_or(output)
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

/// Unbound doubles its timeout with every query that a server ignores.
#[test]
#[ignore = "long: Unbound takes over a minute to back off"]
fn unbound_recovers_as_soon_as_the_agent_is_back() {
    let fleet = Fleet::new();
    let mut agent = server(&fleet).start();
    let _unbound = start_unbound(&fleet);
    // A new name each time, so that no answer comes from the cache.
    let mut lookups = 0;
    let mut look_up = || {
        lookups += 1;
        let ip = fleet.address(1);
        let line =
            format!("-r @{ip} -p {UNBOUND_PORT} +tries=1 +time=1 n{lookups}.role.tag.convoke");
        let output = run(Command::new("dig").args(line.split(' '))).stdout;
        output.contains("NXDOMAIN").ok_or(output)
    };
    eventually("Unbound forwards", &mut look_up);
    agent.terminate();
    throughout("lookups fail", Duration::from_secs(90), || {
        look_up().err().map(drop).ok_or("one was answered".into())
    });
    agent.restart();
    eventually("the agent is ready", || agent.ready());
    let back = Instant::now();
    eventually("Unbound forwards again", &mut look_up);
    assert!(
        back.elapsed() < Duration::from_secs(10),
        "{:?}",
        back.elapsed()
    );
}

/// It runs as `nobody`, with a network, `/run` and `/etc/systemd` of its own, so it cannot reach or
/// change the machine's resolver. It sends no query unless its host has a link besides loopback.
#[test]
fn systemd_resolved_forwards_the_zone_and_follows_its_changes() {
    for requirement in ["root", "systemd-resolved", "dig"] {
        require(requirement);
    }
    let network = Network::new(1);
    let launch = network.launch(1).env("CONVOKE_CLUSTER_EXPECT", "1");
    let node = launch.env("CONVOKE_DNS_LISTEN", "127.0.0.1:8600").start();
    let on_host = |words: &[&str]| {
        let mut command = Command::new(words[0]);
        let path = std::env::var_os("PATH").unwrap_or_default();
        network
            .host(1)
            .wrap(command.args(&words[1..]).env("PATH", path))
    };
    let listener = "[Resolve]\nDNSStubListener=no\nDNSStubListenerExtra=127.0.0.53:5353\nLLMNR=no\n\
                    MulticastDNS=no\nFallbackDNS=\n";
    // The program is copied, because `nobody` may not be able to reach it.
    let script = r#"umask 022
        mount -t tmpfs none /run; mount -t tmpfs none /etc/systemd
        mkdir -p /run/program /run/systemd/resolve /etc/systemd/resolved.conf.d
        chown 65534 /run/systemd/resolve
        echo "$0" > /etc/systemd/resolved.conf.d/convoke.conf; echo "$1" > /etc/systemd/resolved.conf
        program=$(command -v systemd-resolved)
        cp "$program" $(find "${program%/*}" -maxdepth 1 -name 'libsystemd-*.so') /run/program
        export LD_LIBRARY_PATH=/run/program SYSTEMD_LOG_TARGET=console
        exec setpriv --reuid=65534 --regid=65534 --clear-groups --bounding-set=-all \
            /run/program/systemd-resolved"#;
    let words = [
        "unshare",
        "--mount",
        "sh",
        "-ec",
        script,
        recipe("resolved"),
        listener,
    ];
    let log = tempfile::NamedTempFile::new().unwrap();
    let _resolved = Process::start(&mut on_host(&words), log.path());

    let expect = |question: &str, answer: &str| {
        eventually(&format!("{question} is {answer}"), || {
            let line = format!("dig -r @127.0.0.53 -p 5353 {question}");
            let output = run(&mut on_host(&Vec::from_iter(line.split(' ')))).stdout;
            let log = std::fs::read_to_string(&log).unwrap_or_default();
            output.contains(answer).ok_or(output + &log)
        });
    };
    expect("web.role.tag.convoke", "NXDOMAIN");
    (node.convoke(&["tags", "set", "role=web", "http_port=80"])).expect_code(0);
    expect(
        "+short web.role.tag.convoke",
        &format!("{}\n", Network::address(1)),
    );
    expect("+short _http._tcp.web.role.tag.convoke SRV", "1 1 80 ");
    node.convoke(&["tags", "delete", "role"]).expect_code(0);
    expect("web.role.tag.convoke", "NXDOMAIN");
}
