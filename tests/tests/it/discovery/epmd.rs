//! epmd mode. The same tests run against Erlang's `epmd` and the embedded server, and Erlang's
//! `epmd -names` verifies the registrations.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use convoke_tests::server::epmd::{self, DEFAULT_PORT, Epmd};
use convoke_tests::{Fleet, Host, Launch, Network, Node, eventually, run, throughout};

/// The read timeout of the connections in a flood.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The `epmd` implementation under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Server {
    /// Debian's `epmd`.
    Erlangs,
    /// The embedded server. Every node enables it, and one gets the port.
    Ours,
}

/// A fleet in epmd mode.
struct EpmdFleet {
    fleet: Fleet,
    server: Server,
    epmd: Option<Epmd>,
    port: u16,
}

impl EpmdFleet {
    fn new(server: Server) -> Self {
        let epmd = (server == Server::Erlangs).then(Epmd::start);
        let port = epmd.as_ref().map_or_else(epmd::free_port, Epmd::port);
        Self {
            fleet: Fleet::new(),
            server,
            epmd,
            port,
        }
    }

    fn launch(&self, name: &str) -> Launch {
        let launch = self.fleet.launch_named(name);
        let launch = launch
            .env("WITH_EPMD", "1")
            .env("ERL_EPMD_PORT", self.port.to_string());
        match self.server {
            Server::Erlangs => launch,
            Server::Ours => launch.env("CONVOKE_NODE_EPMD_EMBEDDED", "true"),
        }
    }

    /// Node `n`, with the names of the first two nodes as its seeds.
    fn launch_seeded(&self, n: u8) -> Launch {
        let seeds = [self.fleet.name(1), self.fleet.name(2)];
        let launch = self.launch(&self.fleet.name(n));
        launch.args(&["--seed", &seeds[0], "--seed", &seeds[1]])
    }

    fn names(&self) -> Result<BTreeMap<String, u16>, String> {
        epmd::names(self.port, None)
    }

    /// Waits until exactly these names and ports are registered.
    #[track_caller]
    fn wait_for_names(&self, expected: &[(&str, u16)]) {
        let expected = expected.iter();
        let expected: BTreeMap<_, _> = expected
            .map(|(name, port)| ((*name).to_owned(), *port))
            .collect();
        eventually(&format!("epmd lists {expected:?}"), || {
            let names = self.names()?;
            (names == expected).ok_or_else(|| format!("{names:?}"))
        });
    }
}

fn port_of(node: &Node) -> u16 {
    let view = node.view();
    let own = view.member(&node.name).expect("it lists itself");
    let port = own.address.rsplit_once(':').map(|(_, port)| port.parse());
    port.and_then(Result::ok).expect("an address has a port")
}

fn five_nodes_find_each_other(server: Server) {
    let mut setup = EpmdFleet::new(server);
    let mut nodes = Node::start_all((1..=5).map(|n| setup.launch_seeded(n)));
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    let all = ["convoke1", "convoke2", "convoke3", "convoke4", "convoke5"];
    // Each node has its own address, so each gets the first port of the range.
    let listed = all.map(|name| (name, 6369));
    setup.wait_for_names(&listed);

    let rest = match setup.epmd.as_mut() {
        Some(epmd) => {
            epmd.kill();
            throughout("the cluster stays whole", Duration::from_secs(3), || {
                nodes.iter().try_for_each(|node| {
                    let seen = node.status()?;
                    let whole = seen.running_nodes.len() == 5 && seen.stopped_nodes.is_empty();
                    whole.ok_or_else(|| format!("{seen:#?}"))
                })
            });
            epmd.restart();
            listed.to_vec()
        }
        None => {
            // Kill the node that runs the embedded server.
            let serving = nodes.iter().position(|node| {
                node.convoke(&["cluster", "status"])
                    .stdout
                    .contains("embedded in this node")
            });
            let gone = serving.expect("one node runs the embedded server");
            nodes[gone].kill();
            nodes.remove(gone);
            [&listed[..gone], &listed[gone + 1..]].concat()
        }
    };
    setup.wait_for_names(&rest);
    let sixth = setup.launch_seeded(6).start();
    nodes.push(sixth);
    eventually("the sixth node has joined", || {
        let running = nodes[0].status()?.running_nodes;
        let all =
            nodes.iter().all(|node| running.contains(&node.name)) && running.len() == nodes.len();
        all.ok_or_else(|| format!("{running:?}"))
    });
}

#[test]
fn five_nodes_find_each_other_by_erlangs_epmd() {
    five_nodes_find_each_other(Server::Erlangs);
}

#[test]
fn five_nodes_find_each_other_by_the_embedded_epmd() {
    five_nodes_find_each_other(Server::Ours);
}

/// Two nodes on one host share a range of ports, and swap their ports in a restart.
fn two_nodes_of_a_host(server: Server) {
    let setup = EpmdFleet::new(server);
    let address = setup.fleet.address(1);
    let launch = |name: &str| {
        let name = format!("{name}@{address}");
        setup
            .launch(&name)
            .env("CONVOKE_NODE_DIST_LISTEN_MAX", "6370")
    };
    let mut first = launch("first").start();
    // The number in this name would be an invalid port offset, but offsets do not apply in epmd mode.
    let mut second = launch("second65535").start();
    assert_eq!((port_of(&first), port_of(&second)), (6369, 6370));
    setup.wait_for_names(&[("first", 6369), ("second65535", 6370)]);
    second.join(&first.name);
    Node::wait_until_one(&[&first, &second]);

    let third = launch("third").run_to_end();
    third
        .expect_code(78)
        .expect_complaint(&["6369", "6370", "node.dist_listen_max"]);

    // Restart them in reverse order, so that each gets the other's port.
    first.terminate();
    second.terminate();
    second.restart();
    first.restart();
    assert_eq!((port_of(&first), port_of(&second)), (6370, 6369));
    Node::wait_until_one(&[&first, &second]);
    setup.wait_for_names(&[("first", 6370), ("second65535", 6369)]);
}

#[test]
fn two_nodes_of_a_host_share_a_range_of_ports_with_erlangs_epmd() {
    two_nodes_of_a_host(Server::Erlangs);
}

#[test]
fn two_nodes_of_a_host_share_a_range_of_ports_with_the_embedded_epmd() {
    two_nodes_of_a_host(Server::Ours);
}

#[test]
fn a_second_node_of_a_host_is_told_to_widen_the_port_range() {
    let setup = EpmdFleet::new(Server::Ours);
    let address = setup.fleet.address(1);
    let _first = setup.launch(&format!("first@{address}")).start();
    let second = setup.launch(&format!("second@{address}")).run_to_end();
    let words = ["6369", "node.dist_listen_max"];
    second.expect_code(78).expect_complaint(&words);
}

fn a_taken_name(server: Server) {
    let setup = EpmdFleet::new(server);
    let mut first = setup
        .launch(&format!("same@{}", setup.fleet.address(1)))
        .start();
    let other = setup.launch(&format!("same@{}", setup.fleet.address(2)));
    let refused = other.run_to_end();
    refused
        .expect_code(78)
        .expect_complaint(&["same", "epmd -names", "name"]);
    first.terminate();
    let second = other.start();
    setup.wait_for_names(&[("same", 6369)]);
    drop(second);
}

#[test]
fn a_name_that_is_taken_at_erlangs_epmd_is_refused() {
    a_taken_name(Server::Erlangs);
}

#[test]
fn a_name_that_is_taken_at_the_embedded_epmd_is_refused() {
    a_taken_name(Server::Ours);
}

#[track_caller]
fn wait_for_status(node: &Node, text: &str) {
    eventually(text, || {
        let status = node.convoke(&["cluster", "status"]).stdout;
        status.contains(text).ok_or(status)
    });
}

#[test]
fn a_node_without_an_epmd_says_so_and_is_registered_when_there_is_one() {
    let mut setup = EpmdFleet::new(Server::Erlangs);
    let epmd = setup.epmd.as_mut().expect("it is Erlang's");
    epmd.kill();
    let node = setup.launch(&setup.fleet.name(1)).start();
    for word in ["epmd -daemon", "node.epmd_embedded"] {
        node.wait_for_log(&[word]);
        node.wait_for_status_line(&[word]);
    }
    let other = setup.launch(&setup.fleet.name(2)).start();
    let joined = other.convoke(&["cluster", "join", &node.name]);
    let at = format!("127.0.0.1:{}", setup.port);
    joined.expect_code(1).expect_complaint(&["epmd", &at]);
    setup.epmd.as_mut().expect("it is Erlang's").restart();
    setup.wait_for_names(&[("convoke1", 6369), ("convoke2", 6369)]);
    wait_for_status(&node, &format!("registered at {at}"));
    other.join(&node.name);
}

#[test]
fn an_invalid_epmd_port_is_a_configuration_error() {
    let setup = EpmdFleet::new(Server::Ours);
    let launch = setup
        .launch(&setup.fleet.name(1))
        .env("ERL_EPMD_PORT", "epmd");
    launch
        .run_to_end()
        .expect_code(78)
        .expect_complaint(&["ERL_EPMD_PORT", "epmd"]);
}

/// With one `epmd` per host, a node is looked up on its own host.
#[test]
fn nodes_of_several_hosts_ask_the_epmd_of_each() {
    let network = Network::new(3);
    let _epmds: Vec<Epmd> = (1..=2).map(|n| Epmd::start_on(network.host(n))).collect();
    let nodes = network.start_cluster_as(|launch| {
        let launch = launch.env("WITH_EPMD", "1");
        let own = launch.name() == Network::name(3);
        launch.env(
            "CONVOKE_NODE_EPMD_EMBEDDED",
            if own { "true" } else { "false" },
        )
    });
    for (n, node) in (1..).zip(&nodes) {
        let listed = epmd::names(DEFAULT_PORT, Some(network.host(n)));
        let expected = BTreeMap::from([(format!("convoke{n}"), 6369)]);
        assert_eq!(listed, Ok(expected), "{}", node.name);
    }
    // Join by name from another host, through the embedded server.
    nodes[0].convoke(&["cluster", "leave"]).expect_code(0);
    nodes[0].join(&nodes[2].name);
}

/// Hostile clients do not affect a node that runs the embedded server.
#[test]
fn floods_and_garbage_do_not_disturb_the_embedded_epmd() {
    let setup = EpmdFleet::new(Server::Ours);
    let [serving, other] = [1, 2].map(|n| setup.launch_seeded(n).unhurried().start());
    Node::wait_until_one(&[&serving, &other]);
    eventually("the cluster has formed", || serving.ready());
    let at = ("127.0.0.1", setup.port);
    flood(at, 500);
    let (before, events) = (serving.resident(), serving.events().len());
    for _ in 0..4 {
        flood(at, 2000);
        setup.wait_for_names(&[("convoke1", 6369), ("convoke2", 6369)]);
    }
    let grown = serving.resident().saturating_sub(before);
    assert!(grown < 8 << 20, "{grown} bytes more");
    assert_eq!(serving.events().len(), events, "{:?}", serving.events());
    assert!(!serving.log().contains("panicked"), "{}", serving.log());
    let late = setup.launch_seeded(3).start();
    Node::wait_until_one(&[&serving, &other, &late]);
}

/// Opens connections that send nothing, a truncated request, too much or garbage. Up to 300 are
/// open at a time.
fn flood(at: (&str, u16), connections: u32) {
    let mut rng = fastrand::Rng::with_seed(u64::from(connections));
    let mut held = Vec::new();
    for n in 0..connections {
        let Ok(mut stream) = TcpStream::connect(at) else {
            continue;
        };
        let bytes: Vec<u8> = match n % 5 {
            0 => Vec::new(),
            1 => b"\xff\xffx".to_vec(),
            2 => (0..rng.usize(1..4000)).map(|_| rng.u8(..)).collect(),
            3 => b"\x00\x11x\x18\xe1M\x00\x00\x06\x00\x05\x00\x04self\x00\x00".to_vec(),
            _ => b"\x00\x01n".to_vec(),
        };
        // The server may close the connection first.
        let _ = stream.write_all(&bytes);
        if n % 5 == 4 {
            let _ = stream.set_read_timeout(Some(READ_TIMEOUT));
            let _ = stream.read_to_end(&mut Vec::new());
        }
        held.push(stream);
        if held.len() > 300 {
            held.clear();
        }
    }
}

/// Erlang nodes can register with the embedded server, and look up Convoke nodes in it.
#[test]
fn an_erlang_node_registers_with_the_embedded_epmd_and_finds_a_convoke_node() {
    let setup = EpmdFleet::new(Server::Ours);
    let node = setup.launch(&setup.fleet.name(1)).start();
    let names = "{ok, Names} = net_adm:names(\"127.0.0.1\")";
    let port = "{port, Port, _} = erl_epmd:port_please(\"convoke1\", {127,0,0,1})";
    let print = "io:format(\"~p ~p\", [lists:sort([Name || {Name, _} <- Names]), Port])";
    let erl = |name: &str, code: &str| {
        convoke_tests::require("epmd");
        let mut command = Command::new("erl");
        command.args([
            "-noshell",
            "-start_epmd",
            "false",
            "-name",
            name,
            "-eval",
            code,
        ]);
        command.env("ERL_EPMD_PORT", setup.port.to_string());
        command.env("HOME", setup.fleet.folder());
        run(&mut command)
    };
    let code = format!("{names}, {port}, {print}, halt().");
    let theirs = erl("theirs@127.0.0.1", &code);
    theirs.expect_code(0);
    assert_eq!(
        theirs.stdout, "[\"convoke1\",\"theirs\"] 6369",
        "{theirs:?}"
    );
    let taken = erl("convoke1@127.0.0.1", "halt().");
    assert_ne!(taken.code, Some(0), "{taken:?}");
    setup.wait_for_names(&[("convoke1", 6369)]);
    drop(node);
}

/// If another service has the `epmd` port, the node still starts, and reports the invalid response.
#[test]
fn another_service_on_the_epmd_port_is_reported() {
    let setup = EpmdFleet::new(Server::Ours);
    let listener = std::net::TcpListener::bind(("0.0.0.0", setup.port)).expect("it is free");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 64]);
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        }
    });
    let node = setup.launch(&setup.fleet.name(1)).start();
    wait_for_status(&node, "invalid epmd response");
    let joined = node.convoke(&["cluster", "join", &setup.fleet.name(2)]);
    joined
        .expect_code(1)
        .expect_complaint(&["invalid epmd response"]);
}

/// Nodes with an IPv6 address in their name, with either server on the default port.
#[test]
fn nodes_of_an_ipv6_host_find_each_other() {
    for server in [Server::Erlangs, Server::Ours] {
        let host = Host::new();
        let fleet = Fleet::new();
        let epmd = (server == Server::Erlangs).then(|| Epmd::start_on(&host));
        let embedded = if epmd.is_some() { "false" } else { "true" };
        let start = |name: &str| {
            let launch = fleet.launch_named(name).on(&host).env("WITH_EPMD", "1");
            let launch = launch.env("CONVOKE_NODE_EPMD_EMBEDDED", embedded);
            launch.env("CONVOKE_NODE_DIST_LISTEN_MAX", "6370").start()
        };
        let nodes = [start("one@::1"), start("two@::1")];
        nodes[1].join(&nodes[0].name);
        Node::wait_until_one(&[&nodes[0], &nodes[1]]);
        let listed = epmd::names(DEFAULT_PORT, Some(&host));
        let expected = [("one".to_owned(), 6369), ("two".to_owned(), 6370)];
        assert_eq!(listed, Ok(BTreeMap::from(expected)), "{server:?}");
    }
}

/// On a separate host, the default `epmd` port needs no environment variable.
#[test]
fn the_default_epmd_port_needs_no_variable() {
    let host = Host::new();
    let fleet = Fleet::new();
    let launch = fleet.launch_named("convoke@127.0.0.1").on(&host);
    let node = launch
        .args(&[
            "--set",
            "node.port_mapping=epmd",
            "--set",
            "node.epmd_embedded=true",
        ])
        .start();
    let listed = epmd::names(DEFAULT_PORT, Some(&host));
    assert_eq!(listed, Ok(BTreeMap::from([("convoke".to_owned(), 6369)])));
    drop(node);
}
