//! Binding the listeners, and recreating the control socket.

use std::fs;
use std::net::{SocketAddr, TcpListener};

use convoke_tests::{Fleet, Node};
use socket2::{Domain, Socket, Type};

use super::contract::Api;
use super::wait_for;

fn status(node: &Node) -> String {
    node.convoke(&["cluster", "status"])
        .expect_code(0)
        .stdout
        .clone()
}

#[test]
fn a_taken_default_port_gives_way_to_a_free_one() {
    let fleet = Fleet::new();
    let nodes = [1, 2].map(|n| {
        fleet
            .launch_named(&format!("n873@{}", fleet.address(n)))
            .start()
    });
    assert_eq!(nodes[0].http_address().to_string(), "127.0.0.1:18956");
    let api = Api::of(&nodes[1]);
    assert_eq!(
        api.expect(200, &api.get("/v1/node")).json()["name"],
        nodes[1].name
    );
    assert!(status(&nodes[1]).contains(&format!("serving HTTP on {}", api.address)));
    wait_for(&true, || {
        nodes[1].log().contains(&format!("http://{}", api.address))
    });
}

/// Only the kernel's TCP table, which is slow to read, would show that the holder is a client.
#[test]
fn the_holder_of_a_default_port_outside_the_ephemeral_range_is_not_looked_up() {
    let fleet = Fleet::new();
    let server = TcpListener::bind((fleet.address(1), 0)).unwrap();
    let default = SocketAddr::from(([127, 0, 0, 1], 18957));
    let client = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    client.set_linger(Some(std::time::Duration::ZERO)).unwrap();
    client.bind(&default.into()).unwrap();
    client
        .connect(&server.local_addr().unwrap().into())
        .unwrap();
    let name = format!("n874@{}", fleet.address(1));
    let node = fleet.launch_named(&name).start();
    node.wait_for_log(&["cannot use HTTP port 18957", "instead"]);
    assert!(!node.log().contains("waiting up to"), "{}", node.log());
}

#[test]
fn a_taken_configured_port_is_an_error() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let refused = Fleet::new()
        .launch(1)
        .args(&["--http-listen", &address])
        .run_to_end();
    refused
        .expect_code(78)
        .expect_complaint(&[&address, "in use", "http.listen"]);
}

#[test]
fn an_address_that_the_host_lacks_is_a_temporary_error() {
    let launch = Fleet::new().launch(1).args(&["--http-listen", "192.0.2.1"]);
    let refused = launch.run_to_end();
    refused.expect_code(75).expect_complaint(&["http.listen"]);
}

#[test]
fn the_default_listener_never_prevents_a_start() {
    let launch = Fleet::new().launch_named("n5000@127.0.0.1");
    let mut node = launch
        .args(&["--listen", "127.0.0.1:0", "--rpc-listen", "127.0.0.1:0"])
        .start();
    let api = Api::of(&node);
    api.expect(200, &api.get("/v1/node"));
    node.kill();
    let token = node.data_dir().join("http.token");
    fs::remove_file(&token).unwrap();
    fs::create_dir(&token).unwrap();
    node.restart();
    let status = status(&node);
    assert!(
        status.contains("HTTP is off") && status.contains("not a regular file"),
        "{status}"
    );
}

#[test]
fn a_deleted_socket_or_registry_entry_does_not_hide_the_node() {
    let fleet = Fleet::new();
    let runtime = fleet.folder().join("runtime");
    let launch = fleet
        .launch(1)
        .env("XDG_RUNTIME_DIR", runtime.to_str().unwrap());
    let members = || convoke_tests::run(&mut launch.command(&["members"]));
    let node = launch.clone().start();

    node.freeze();
    fs::remove_file(node.data_dir().join("control.sock")).unwrap();
    members()
        .expect_code(1)
        .expect_complaint(&["is running", "control.sock was deleted"]);
    fs::remove_dir_all(&runtime).unwrap();
    node.thaw();
    wait_for(&true, || members().stdout.contains(&node.name));
}
