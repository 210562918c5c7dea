//! Cases that a real API server does not produce on demand, played by a scripted HTTP server.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use convoke_discovery::Watch;
use convoke_tests::{Fleet, eventually};
use serde_json::{Value, json};

use super::{NEVER, OFTEN, discover, expect_error, expect_status, options};

fn start(fleet: &Fleet, interval: Duration) -> (TcpListener, Watch) {
    let server = TcpListener::bind((fleet.address(251), 0)).expect("a free port");
    server.set_nonblocking(true).expect("an open socket");
    let url = format!("http://{}", server.local_addr().expect("bound above"));
    let config = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": {"server": url}}],
    });
    let file = fleet.folder().join("kubeconfig");
    std::fs::write(&file, config.to_string()).expect("the folder is writable");
    (server, discover(options(file, "convoke"), interval))
}

/// The next connection and its request head.
fn accept(server: &TcpListener) -> (TcpStream, String) {
    let (stream, _) = eventually("a request", || {
        server.accept().map_err(|error| error.to_string())
    });
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let head = lines.take_while(|line| !line.is_empty()).collect();
    (stream, head)
}

/// Answers each list request with this one pod. Returns the first watch request.
fn next_watch(server: &TcpListener, pod: &str) -> (TcpStream, String) {
    loop {
        let (stream, head) = accept(server);
        if head.contains("watch=true") {
            return (stream, head);
        }
        let slice =
            json!({"metadata": {}, "addressType": "IPv4", "endpoints": [{"addresses": [pod]}]});
        respond(
            &stream,
            &json!({"metadata": {"resourceVersion": "1"}, "items": [slice]}),
        );
    }
}

fn respond(mut stream: &TcpStream, body: &Value) {
    // The client may have timed out.
    let _ = writeln!(stream, "HTTP/1.0 200 OK\r\n\r\n{body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_resumes_at_its_bookmark_and_an_unanswered_one_is_replaced() {
    let fleet = Fleet::new();
    let (server, watch) = start(&fleet, OFTEN * 10);
    let bookmark = json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"resourceVersion": "77"},
    });
    let _unanswered = eventually("a watch is resumed", || {
        let (stream, head) = next_watch(&server, "10.1.0.1");
        if head.contains("resourceVersion=77") {
            return Ok(stream);
        }
        respond(&stream, &json!({"type": "BOOKMARK", "object": bookmark}));
        // Keep the connection open, because a watch that ends within a second counts as failed.
        std::thread::sleep(Duration::from_millis(1500));
        Err(head)
    });
    eventually("the new pod is found and watched", || {
        next_watch(&server, "10.1.0.2");
        let pass = format!("{:?}", watch.status().last);
        pass.contains("app@10.1.0.2").ok_or(pass)
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unanswered_list_times_out() {
    let fleet = Fleet::new();
    let (_server, watch) = start(&fleet, NEVER);
    expect_error(&watch, &["no response to a list request"]);
}

#[test]
fn a_node_without_credentials_keeps_running_and_says_what_is_missing() {
    let node = Fleet::new()
        .launch(1)
        .env("CONVOKE_CLUSTER_DISCOVERY", "k8s")
        .start();
    expect_status(&node, &["no in-cluster configuration", "set KUBECONFIG"]);

    let with_server = Fleet::new()
        .launch(1)
        .env("CONVOKE_CLUSTER_DISCOVERY", "k8s")
        .env("CONVOKE_CLUSTER_K8S_APISERVER", "https://127.0.0.1:1")
        .start();
    let log = with_server.wait_for_log(&["no credentials", "set KUBECONFIG"]);
    assert!(!log.contains("cannot locate"), "{log}");
}
