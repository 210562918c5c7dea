//! Real nginx and gunicorn, behind an HAProxy without checks or retries, lose no request through
//! routine operations.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, thread};

use convoke_tests::server::Haproxy;
use convoke_tests::{Fleet, Launch, Node, TIMEOUT, eventually, require};
use rustix::process::Signal;

use super::haproxy::{request, start_proxy};
use super::reload::wait_for_reload;
use crate::services::dns_interface::server;
use crate::services::elections::Process;
use crate::upgrades::rolling::released_binary;

/// A server's number is that of its node, plus this for the instance that replaces it.
const GREEN: u8 = 10;
const NGINX: u8 = 2;
const GUNICORN: u8 = 3;
const APPLICATION: &str = r#"
import os, time
def app(environ, start_response):
    time.sleep(0.5 if environ["PATH_INFO"] == "/slow" else 0)
    start_response("200 OK", [])
    return [os.environ["NUMBER"].encode()]
"#;

#[test]
fn under_run_no_request_is_lost() {
    Site::start(false).operate();
}

#[test]
fn with_configured_checks_no_request_is_lost() {
    Site::start(true).operate();
}

/// Node 1 serves DNS, and the other two have a server each. The agents begin with a release.
struct Site {
    fleet: Fleet,
    nodes: Vec<Node>,
    /// Whether the agents check the servers. Otherwise those are under `convoke run`.
    has_checks: bool,
}

impl Site {
    fn start(has_checks: bool) -> Self {
        let (fleet, released) = (Fleet::new(), released_binary());
        fs::write(fleet.folder().join("app.py"), APPLICATION).expect("the folder is writable");
        let start = |(launch, n): (Launch, u8)| {
            fs::write(fleet.folder().join(format!("{n}.toml")), "").expect("it is writable");
            let launch = launch.args(&["--config", &format!("{n}.toml")]);
            let launch = launch.unhurried().tolerating_silence();
            launch.binary(Some(&released)).start()
        };
        let launches = [server(&fleet), fleet.launch(2), fleet.launch(3)];
        let nodes = Vec::from_iter(launches.into_iter().zip(1..).map(start));
        Node::form_cluster(&nodes);
        Self {
            fleet,
            nodes,
            has_checks,
        }
    }

    fn operate(mut self) {
        let blue = [NGINX, GUNICORN].map(|number| self.serve(number));
        self.configure(&[NGINX, GUNICORN], "/");
        let traffic = Traffic::start(&self.fleet);
        self.upgrade();
        traffic.wait_until_served_by(&[NGINX, GUNICORN]);

        for (server, text) in blue.iter().zip(["exited with code 0", "Worker exiting"]) {
            server.signal(Signal::HUP);
            server.wait_for(text);
        }
        self.configure(&[NGINX, GUNICORN], "/?changed");
        traffic.wait_until_served_by(&[NGINX, GUNICORN]);

        let green = [NGINX + GREEN, GUNICORN + GREEN];
        let all = [[NGINX, GUNICORN], green].concat();
        let servers = green.map(|number| self.serve(number));
        self.configure(&all, "/");
        traffic.wait_until_served_by(&all);
        self.configure(&green, "/");
        self.stop(blue, || traffic.wait_until_served_by(&green));

        for (index, other) in [(1, green[1]), (2, green[0])] {
            let set = |action| self.nodes[index].convoke(&["maintenance", action]);
            set("enable").expect_code(0);
            traffic.wait_until_served_by(&[other]);
            set("disable").expect_code(0);
            traffic.wait_until_served_by(&green);
        }
        traffic.finish();
        self.stop(servers, || ());
    }

    /// The manual's steps, with no further wait.
    fn upgrade(&mut self) {
        for node in &mut self.nodes {
            let convoke = |node: &Node, line: &str| {
                let run = node.convoke(&Vec::from_iter(line.split(' ')));
                run.expect_code(0);
            };
            convoke(node, "health --safe-to-stop --wait 55s");
            assert_eq!(node.terminate().0, Some(0));
            node.restart_as(|launch| launch.binary(None));
            convoke(
                node,
                "cluster status --wait-size 3 --wait-converged --timeout 55s",
            );
            convoke(node, "health --wait 55s");
        }
    }

    fn address(&self, number: u8) -> (String, u16) {
        let port = 8080 + u16::from(number / GREEN);
        (
            format!("{}:{port}", self.fleet.address(number % GREEN)),
            port,
        )
    }

    /// Starts a server, and waits until it answers.
    fn serve(&self, number: u8) -> Process {
        let (address, port) = self.address(number);
        let (line, stop_signal) = match number % GREEN {
            NGINX => (self.nginx(number, &address), "QUIT"),
            _ => (
                format!("gunicorn --workers 2 --timeout 0 --bind {address} app:app"),
                "TERM",
            ),
        };
        let mut words = line.split(' ');
        let program = words.next().expect("a program");
        require(program);
        let mut command = Command::new(program);
        if !self.has_checks {
            let flags = format!(
                "run --node {} --tag web_port={port} --check-http http://{address}/ \
                 --check-timeout 1m --ttl 1h --stop-delay 1h --stop-signal {stop_signal} -- {program}",
                self.fleet.name(number % GREEN)
            );
            command = self.fleet.command(&Vec::from_iter(flags.split(' ')));
        }
        command.args(words).env("NUMBER", number.to_string());
        let process = Process::start(command.current_dir(self.fleet.folder()));
        eventually(&format!("server {number} answers"), || {
            request(&address, "/", TIMEOUT).map_err(|_| process.output())
        });
        process
    }

    /// Writes the configuration, and returns the command.
    fn nginx(&self, number: u8, address: &str) -> String {
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = temporary.map(|it| format!("{it}_temp_path {it};")).concat();
        let config = format!(
            r#"daemon off; user root root; pid {number}.pid; error_log stderr notice; events {{}}
            http {{
                access_log off; {temporary}
                server {{
                    listen {address};
                    location / {{ return 200 "{number}"; }}
                    location /slow {{ limit_rate 1k; return 200 "{:1000}\n{number}"; }}
                }}
            }}"#,
            ""
        );
        let folder = self.fleet.folder();
        fs::write(folder.join(format!("{number}.conf")), config).expect("it is writable");
        format!("nginx -e stderr -c {number}.conf -p {}", folder.display())
    }

    /// Has the agents check exactly these servers, and reloads both at once.
    fn configure(&self, numbers: &[u8], path: &str) {
        let check = |number: &u8| {
            let (address, port) = self.address(*number);
            format!(
                "[node.checks.web{number}]\nhttp = 'http://{address}{path}'\ninterval = '4s'\n\
                 timeout = '1m'\ntags = ['web_port={port}']\n"
            )
        };
        for n in [NGINX, GUNICORN].into_iter().filter(|_| self.has_checks) {
            let checks = numbers.iter().filter(|it| *it % GREEN == n).map(check);
            let file = self.fleet.folder().join(format!("{n}.toml"));
            fs::write(file, String::from_iter(checks)).expect("the folder is writable");
            wait_for_reload(&self.nodes[usize::from(n) - 1]);
        }
    }

    /// Stops nginx and gunicorn after `wait`, which takes the place of the stop delay.
    fn stop(&self, servers: [Process; 2], wait: impl Fn()) {
        for server in servers.iter().filter(|_| !self.has_checks) {
            server.signal(Signal::TERM);
            server.wait_for("withdrew the tags");
        }
        wait();
        let first = if self.has_checks {
            Signal::QUIT
        } else {
            Signal::TERM
        };
        for (mut server, signal) in servers.into_iter().zip([first, Signal::TERM]) {
            server.signal(signal);
            assert_eq!(server.exit_code(), Some(0), "{}", server.output());
        }
    }
}

/// A client with quick requests, and one that always has a slow request in progress.
struct Traffic {
    proxy: Haproxy,
    /// The servers that answered the quick requests, and all failures.
    answers: Arc<Mutex<Vec<Result<u8, String>>>>,
    is_done: Arc<AtomicBool>,
    clients: Vec<thread::JoinHandle<()>>,
}

impl Traffic {
    fn start(fleet: &Fleet) -> Self {
        let (proxy, address) = start_proxy(fleet);
        let mut seen = BTreeSet::new();
        eventually("both servers get requests", || {
            seen.extend((0..2).filter_map(|_| request(&address, "/", TIMEOUT).ok()));
            (seen.len() == 2).ok_or_else(|| proxy.log())
        });
        let (answers, is_done) = (
            Arc::<Mutex<Vec<_>>>::default(),
            Arc::<AtomicBool>::default(),
        );
        let client = |path: &'static str| {
            let (address, answers, is_done) = (address.clone(), answers.clone(), is_done.clone());
            thread::spawn(move || {
                while !is_done.load(Ordering::Relaxed) {
                    let answer = request(&address, path, TIMEOUT);
                    if path == "/" || answer.is_err() {
                        let answer = answer.map_err(|error| format!("{path}: {error}"));
                        answers.lock().expect("no client panics").push(answer);
                    }
                    thread::sleep(Duration::from_millis(20));
                }
            })
        };
        Self {
            clients: vec![client("/"), client("/slow")],
            proxy,
            answers,
            is_done,
        }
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
            let latest = answers[before..].last_chunk::<24>();
            let used = BTreeSet::from_iter(latest.into_iter().flatten());
            (used.iter().copied().eq(expected))
                .ok_or_else(|| format!("{used:?}\n{}", self.proxy.log()))
        });
    }

    fn finish(mut self) {
        self.is_done.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            client.join().expect("no client panics");
        }
        self.answers();
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.is_done.store(true, Ordering::Relaxed);
    }
}
