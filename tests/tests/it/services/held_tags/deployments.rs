//! Behind the manual's HAProxy, clients that keep their connections lose no request through the
//! manual's blocks for a deployment and for reboots.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{env, fs, thread};

use convoke_tests::server::Haproxy;
use convoke_tests::{Fleet, Node, TIMEOUT, eventually, require};
use rustix::process::{Signal, kill_process};

use crate::services::dns_interface::{PORT, recipe, server};
use crate::services::elections::{Process, pid, wrapped};

const CHECKS: &str = include_str!("../../../../../cli/docs/checks.md");
const PRODUCTION: &str = include_str!("../../../../../cli/docs/production.md");
const PROCEDURES: &str = include_str!("../../../../../cli/docs/procedures.md");
/// `./web --port PORT` answers with its host's number, plus 10 for each port above 8080. It binds its
/// port before it loads, keeps connections open, and exits at once on SIGTERM.
const WEB: &str = r#"#!/usr/bin/env python3
import http.server, os, socketserver, sys, time
ip, port = os.environ["IP"], int(sys.argv[2])
body = b"%d\n" % (int(ip.split(".")[3]) + 10 * (port - 8080))
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self): self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
socketserver.ThreadingTCPServer.allow_reuse_address = True
server = socketserver.ThreadingTCPServer((ip, port), Handler)
time.sleep(float(os.environ.get("DELAY", 0)))
open(f"loaded-{ip}-{port}", "w").close()
server.serve_forever()
"#;

#[test]
fn a_blue_green_deployment_of_the_only_instance_loses_no_request() {
    let fleet = site();
    let node = server(&fleet).start();
    let mut blue = serve(&fleet, &node, 1, "0");
    let pool = Pool::start(&fleet, &[1]);
    let [block] = blocks(CHECKS, "Several instances on one node");
    let script = format!("OLD={}\n{block}echo status $?; echo green $!", blue.id());
    let deployment = Process::start(shell(&fleet, &node, 1, &script).env("DELAY", "5"));
    let green = Killed(deployment.number("green", 0));
    assert_eq!(deployment.number("status", 0), 0, "{}", deployment.output());
    assert!(loaded(&fleet, 1, 8081).exists(), "the block waits for it");
    assert_eq!(blue.exit_code(), Some(143));
    pool.wait_until_served_by(&[11]);
    pool.finish();
    drop(green);
}

#[test]
fn a_blue_green_deployment_replaces_an_instance_that_is_failing() {
    let fleet = site();
    let node = server(&fleet).start();
    let flags = "--tag web_port=8080 --check-command false --check-interval 50ms";
    let mut blue = super::run(&node, &format!("{flags} --stop-delay 0s"), super::SERVICE);
    super::wait_for_check(&node, "web-command", "failing", "");
    let [block] = blocks(CHECKS, "Several instances on one node");
    let script = format!("OLD={}\n{block}echo status $?; echo green $!", blue.id());
    let deployment = Process::start(&mut shell(&fleet, &node, 1, &script));
    let _green = Killed(deployment.number("green", 0));
    assert_eq!(deployment.number("status", 0), 0, "{}", deployment.output());
    assert_eq!(blue.exit_code(), Some(143));
}

#[test]
fn rebooting_three_hosts_whose_service_starts_slowly_loses_no_request() {
    let fleet = site();
    let mut nodes = [server(&fleet), fleet.launch(2), fleet.launch(3)].map(|it| it.start());
    Node::form_cluster(&nodes);
    let mut servers = [1, 2, 3].map(|n| serve(&fleet, &nodes[usize::from(n) - 1], n, "0"));
    let pool = Pool::start(&fleet, &[1, 2, 3]);
    let [before, after] = blocks(PROCEDURES, "Reboot hosts in turn");
    fs::write(fleet.folder().join("convoke.toml"), "").unwrap();
    // The rest of the pause is for Prometheus, which does not run here.
    let before = (before.replace("/etc/convoke/", "")).replace("sleep 20", "sleep 5");
    for ((node, server), n) in nodes.iter_mut().zip(&mut servers).zip(1..) {
        let run = |node: &Node, block: &str| {
            let script = format!("systemctl() {{ [ $1 = reboot ]; }}\n{block}");
            let mut block = Process::start(&mut shell(&fleet, node, n, &script));
            assert_eq!(block.exit_code(), Some(0), "{}", block.output());
        };
        run(node, &before);
        server.signal(Signal::KILL);
        assert_eq!(node.terminate().0, Some(0));
        pool.wait_until_served_by(&Vec::from_iter((1..=3).filter(|it| *it != n)));
        node.restart();
        let loaded = loaded(&fleet, n, 8080);
        fs::remove_file(&loaded).unwrap();
        *server = serve(&fleet, node, n, "3");
        run(node, after);
        assert!(loaded.exists(), "the block waits for the service");
    }
    pool.wait_until_served_by(&[1, 2, 3]);
    pool.finish();
}

/// The shell blocks under a heading.
fn blocks<const N: usize>(page: &'static str, heading: &str) -> [&'static str; N] {
    let (_, rest) = page.split_once(&format!("## {heading}\n")).expect(heading);
    let section = rest.split("\n## ").next().expect("a first part");
    let blocks = section.split("```sh\n").skip(1);
    let blocks = Vec::from_iter(blocks.filter_map(|it| it.split("```").next()));
    blocks.try_into().expect("the number of blocks")
}

fn site() -> Fleet {
    require("python3");
    let fleet = Fleet::new();
    let web = fleet.folder().join("web");
    fs::write(&web, WEB).expect("the folder is writable");
    fs::set_permissions(web, fs::Permissions::from_mode(0o755)).expect("it is ours");
    fleet
}

/// A shell on the host of node `n`.
fn shell(fleet: &Fleet, node: &Node, n: u8, script: &str) -> Command {
    let (convoke, ip) = (fleet.command(&[]), fleet.address(n).to_string());
    let programs = Path::new(convoke.get_program()).parent().expect("a folder");
    let path = format!(
        "{}:{}",
        programs.display(),
        env::var("PATH").expect("a path")
    );
    let mut shell = wrapped(&["sh", "-c", &script.replace("127.0.0.1", &ip)], &convoke);
    shell.envs([
        ("PATH", &path),
        ("CONVOKE_NODE_NAME", &node.name),
        ("IP", &ip),
    ]);
    shell.current_dir(fleet.folder());
    shell
}

/// The file that a server creates when it has loaded.
fn loaded(fleet: &Fleet, n: u8, port: u16) -> PathBuf {
    (fleet.folder()).join(format!("loaded-{}-{port}", fleet.address(n)))
}

/// Starts a server on port 8080 with the tags and the check of the manual's unit. It loads for `delay` seconds.
fn serve(fleet: &Fleet, node: &Node, n: u8, delay: &str) -> Process {
    let (_, unit) = PRODUCTION
        .split_once("--start-without-agent ")
        .expect("a unit");
    let (flags, _) = unit.split_once(" -- ").expect("its command");
    let line = format!("exec convoke run {flags} --check-interval 500ms -- ./web --port 8080");
    Process::start(shell(fleet, node, n, &line).env("DELAY", delay))
}

/// A process that a block has put in the background.
struct Killed(u64);

impl Drop for Killed {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = kill_process(pid(self.0), Signal::KILL);
    }
}

/// HAProxy, and clients that each use a single connection to it.
struct Pool {
    proxy: Haproxy,
    /// The clients end when it is dropped.
    answers: Arc<Mutex<Vec<Result<u8, String>>>>,
}

impl Pool {
    fn start(fleet: &Fleet, servers: &[u8]) -> Self {
        let address = format!("{}:8000", fleet.address(1));
        let config = recipe("haproxy")
            .replace("127.0.0.1:8600", &format!("{}:{PORT}", fleet.address(1)))
            .replace("bind :80", &format!("bind {address}"));
        let (proxy, answers) = (Haproxy::start(&config), Arc::<Mutex<Vec<_>>>::default());
        let connect = || TcpStream::connect(&address).map(BufReader::new);
        eventually("every server gets requests", || {
            let used = (0..6).map(|_| connect().and_then(|mut it| ask(&mut it)));
            let used = used.collect::<io::Result<BTreeSet<_>>>();
            (used.is_ok_and(|it| it.iter().eq(servers))).ok_or_else(|| proxy.log())
        });
        for _ in 0..6 {
            let (mut stream, answers) = (connect().expect("it listens"), Arc::downgrade(&answers));
            thread::spawn(move || {
                loop {
                    let answer = ask(&mut stream).map_err(|error| error.to_string());
                    let Some(answers) = answers.upgrade() else {
                        return;
                    };
                    answers.lock().expect("no client panics").push(answer);
                    thread::sleep(Duration::from_millis(50));
                }
            });
        }
        Self { proxy, answers }
    }

    /// Fails if any request has failed so far.
    #[track_caller]
    fn answers(&self) -> Vec<u8> {
        let answers = self.answers.lock().expect("no client panics").clone();
        let answers = answers.into_iter().collect::<Result<_, _>>();
        answers.unwrap_or_else(|error| panic!("{error}\n{}", self.proxy.log()))
    }

    #[track_caller]
    fn wait_until_served_by(&self, expected: &[u8]) {
        let before = self.answers().len();
        eventually(&format!("only {expected:?} get requests"), || {
            let answers = self.answers();
            let used =
                BTreeSet::from_iter(answers[before..].last_chunk::<24>().into_iter().flatten());
            (used.iter().copied().eq(expected))
                .ok_or_else(|| format!("{used:?}\n{}", self.proxy.log()))
        });
    }

    #[expect(clippy::print_stderr, reason = "reports the size of the sample")]
    fn finish(self) {
        eprintln!("{} requests, and none lost", self.answers().len());
    }
}

/// Sends a request on an open connection, and returns the number of the server that answers.
fn ask(stream: &mut BufReader<TcpStream>) -> io::Result<u8> {
    stream.get_ref().set_read_timeout(Some(TIMEOUT))?;
    (stream.get_mut()).write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n")?;
    let mut lines = stream.lines();
    let head = lines.by_ref().map_while(Result::ok);
    let head = Vec::from_iter(head.take_while(|line| !line.is_empty()));
    let number = lines.next().and_then(|body| body.ok()?.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("the response is {head:?}")))
}
