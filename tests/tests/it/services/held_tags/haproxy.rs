//! A real HAProxy, without health checks of its own, finds the services of `convoke run` through DNS.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::mpsc::{self, TryRecvError};
use std::thread;
use std::time::Duration;

use convoke_tests::server::Haproxy;
use convoke_tests::{Fleet, Node, eventually};
use rustix::process::Signal;

use super::{signal, wait_for_check};
use crate::services::dns_interface::{PORT, recipe, server};
use crate::services::elections::Process;

/// A web server that answers every request with the server's number, and exits at once on SIGTERM.
pub(crate) const WEB_SERVER: &str = r#"
import os, socketserver, sys
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip(): pass
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + sys.argv[2].encode())
socketserver.ThreadingTCPServer.allow_reuse_address = True
server = socketserver.ThreadingTCPServer((sys.argv[1], 8080), Handler)
print("pid", os.getpid(), flush=True)
server.serve_forever()
"#;

/// Sends a request through the proxy, and returns the number of the server that answers.
pub(crate) fn request(proxy: &str, path: &str, timeout: Duration) -> io::Result<u8> {
    let (mut stream, mut response) = (TcpStream::connect(proxy)?, String::new());
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    stream.read_to_string(&mut response)?;
    let number = response.rsplit('\n').next().and_then(|it| it.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("the response is {response:?}")))
}

/// Starts HAProxy with the manual's recipe, without its checks. Also returns its address.
pub(super) fn start_proxy(fleet: &Fleet) -> (Haproxy, String) {
    let listen = format!("{}:8000", fleet.address(1));
    let config = recipe("haproxy")
        .replace("127.0.0.1:8600", &format!("{}:{PORT}", fleet.address(1)))
        .replace("bind :80", &format!("bind {listen}"))
        .replace(" check\n", "\n")
        // A retry would hide a request that went to a stopped server.
        .replace("balance roundrobin", "balance roundrobin\n    retries 0");
    assert!(!config.contains("check") && config.contains("retries 0"));
    (Haproxy::start(&config), listen)
}

#[test]
fn no_request_is_lost_in_a_rolling_stop_and_traffic_leaves_a_killed_or_hung_server() {
    let fleet = Fleet::new();
    let nodes = [server(&fleet).start(), fleet.start(2), fleet.start(3)];
    Node::form_cluster(&nodes);
    let start = |n: u8| {
        let ip = fleet.address(n).to_string();
        let flags = format!(
            "run --tag web_port=8080 --check-http http://{ip}:8080/ --check-interval 500ms"
        );
        let mut run = nodes[usize::from(n) - 1].command(&Vec::from_iter(flags.split(' ')));
        Process::start(run.args(["--", "python3", "-c", WEB_SERVER, &ip, &n.to_string()]))
    };
    let mut servers = [1, 2, 3].map(start);
    let (proxy, listen) = start_proxy(&fleet);
    let wait_until_served_by = |expected: &[u8]| {
        eventually(&format!("only {expected:?} get requests"), || {
            let used = (0..12).map(|_| request(&listen, "/", Duration::from_secs(1)));
            let used = used.collect::<io::Result<BTreeSet<_>>>();
            let is_right = used.as_ref().is_ok_and(|used| used.iter().eq(expected));
            is_right.ok_or_else(|| format!("{used:?}\n{}", proxy.log()))
        });
    };
    wait_until_served_by(&[1, 2, 3]);

    let ((rolling, has_ended), address) = (mpsc::channel::<()>(), listen.clone());
    let client = thread::spawn(move || {
        let mut answers = Vec::new();
        while has_ended.try_recv() == Err(TryRecvError::Empty) {
            answers.push(request(&address, "/", Duration::from_secs(40)));
            thread::sleep(Duration::from_millis(5));
        }
        answers
    });
    for (n, server) in (1..).zip(&mut servers) {
        server.signal(Signal::TERM);
        assert_eq!(server.exit_code(), Some(143));
        *server = start(n);
        wait_until_served_by(&[1, 2, 3]);
    }
    drop(rolling);
    let answers: io::Result<BTreeSet<_>> = client.join().unwrap().into_iter().collect();
    assert_eq!(answers.expect("no request fails"), [1, 2, 3].into());

    signal(servers[0].number("pid", 0), Signal::KILL);
    wait_until_served_by(&[2, 3]);
    let hung = servers[1].number("pid", 0);
    signal(hung, Signal::STOP);
    wait_until_served_by(&[3]);
    wait_for_check(&nodes[1], "web-http", "failing", "timed out");
    signal(hung, Signal::CONT);
    wait_until_served_by(&[2, 3]);
}
