//! The page's recipes for two services, with real nginx and Prometheus on a host of their own.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use convoke_tests::{Host, Network, Node, eventually, require, throughout};
use rustix::process::Signal;
use tempfile::TempDir;

use super::{Watch, block, wait_for_states, words_after};
use crate::monitoring::prometheus::Prometheus;
use crate::monitoring::supplied;
use crate::services::elections::Process;
use crate::services::held_tags::signal;
use crate::services::output;

const SERVICES: [(&str, &str); 2] = [("web", "8080"), ("api", "9090")];
const TOKEN: &str = "0123456789abcdef0123456789abcdef";
/// The host of nginx and Prometheus. The hosts before it are the voters, and run both services.
const BALANCER: u8 = 4;
/// Takes a port and an answer. While the file of that name exists, only its health check fails.
/// A response is one packet, because no proxy can repeat a request whose host dies halfway through the response.
const SERVER: &str = r##"
import http.server, os, sys
class Handler(http.server.BaseHTTPRequestHandler):
    wbufsize = -1
    def log_message(self, *_): pass
    def do_GET(self):
        body = b"answers 1\n" if self.path == "/metrics" else sys.argv[2].encode()
        self.send_response(503 if self.path == "/" and os.path.exists(sys.argv[2]) else 200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)
server = http.server.ThreadingHTTPServer(("0.0.0.0", int(sys.argv[1])), Handler)
print("pid", os.getpid(), flush=True)
server.serve_forever()
"##;
/// Asks for both services in turn, and prints the body of each response, or the failure.
const CLIENT: &str = r#"
import http.client, itertools, time
for service in itertools.cycle(["web", "api"]):
    try:
        connection = http.client.HTTPConnection("127.0.0.1", 80, timeout=60)
        connection.request("GET", "/page", headers={"Host": service + ".example.com"})
        response = connection.getresponse()
        body = response.read().decode()
        print(body if response.status == 200 and body.startswith(service) else f"failed: {response.status} {body!r}", flush=True)
    except Exception as error:
        print("failed:", repr(error), flush=True)
    time.sleep(0.02)
"#;

/// nginx with the page's files, which are in a folder of the test instead of `/etc/nginx`.
struct Balancer {
    nginx: Process,
    script: PathBuf,
}

impl Balancer {
    fn start(host: &Host, folder: &Path) -> Self {
        require("nginx");
        require("jq");
        let root = folder.to_str().expect("the path is text");
        let block = |language| block(language).replace("/etc/nginx", root);
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = temporary.map(|it| format!("{it}_temp_path {it};")).concat();
        let config = format!(
            "daemon off; user root root; pid pid; events {{}}
            http {{ access_log off; {temporary} {} }}",
            for_both(&block("nginx")).concat()
        );
        fs::write(folder.join("nginx.conf"), config).expect("the folder is writable");
        let options = ["-e", "stderr", "-c", "nginx.conf", "-p", root];
        let nginx = format!("\nnginx {} ", options.join(" "));
        let script = folder.join("render-upstream");
        let text = block("sh");
        fs::write(&script, text.replace("\nnginx ", &nginx)).expect("the folder is writable");
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("it is ours");
        let nginx = Process::start(&mut host.wrap(program("nginx").args(options)));
        eventually("nginx listens", || {
            folder.join("pid").exists().ok_or(nginx.output())
        });
        Self { nginx, script }
    }
}

impl Drop for Balancer {
    /// A kill would leave the workers running.
    fn drop(&mut self) {
        self.nginx.signal(Signal::TERM);
        self.nginx.exit_code();
    }
}

fn program(name: &str) -> Command {
    let mut command = Command::new(name);
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command
}

/// A text of the page, and its copy for the second service.
fn for_both(text: &str) -> [String; 2] {
    SERVICES.map(|(name, port)| text.replace("web", name).replace("8080", port))
}

/// Three hosts with both services, and the balancer under requests. Fields are dropped in this order.
struct Site {
    client: Process,
    watches: [Process; 2],
    balancer: Balancer,
    /// By host, and then by service.
    servers: Vec<[Process; 2]>,
    nodes: Vec<Node>,
    network: Network,
    folder: TempDir,
    /// The length of the client's output when all servers were first in use.
    start: usize,
}

impl Site {
    fn start() -> Self {
        require("python3");
        let network = Network::new(BALANCER);
        let folder = tempfile::tempdir().expect("the temporary folder is writable");
        let token = folder.path().join("convoke-read.token");
        fs::write(&token, TOKEN).expect("the folder is writable");
        let nodes = Node::start_all((1..=BALANCER).map(|n| {
            network
                .launch(n)
                .env("CONVOKE_CLUSTER_VOTER", (n != BALANCER).to_string())
                .env("CONVOKE_HTTP_LISTEN", "0.0.0.0:18083")
                .env("CONVOKE_HTTP_READ_TOKEN_FILE", token.display().to_string())
        }));
        Node::form_cluster(&nodes[..3]);
        nodes[3].join(&nodes[0].name);
        let host = network.host(BALANCER);
        let balancer = Balancer::start(host, folder.path());
        let script = balancer.script.to_str().expect("the path is text");
        let watches = SERVICES.map(|(name, _)| {
            let words = words_after("ExecStart=/usr/bin/env convoke ").into_iter();
            let words = words.map(|it| {
                it.replace("%i", name)
                    .replace("/usr/local/bin/render-upstream", script)
            });
            Process::start(&mut host.wrap(nodes[3].command(&[]).args(words)))
        });
        let mut site = Self {
            client: Process::start(&mut host.wrap(program("python3").args(["-c", CLIENT]))),
            watches,
            balancer,
            servers: Vec::new(),
            nodes,
            network,
            folder,
            start: 0,
        };
        site.servers = (1..BALANCER).map(|n| site.serve(n)).collect();
        site.wait_until_served_by("123", "123");
        site.start = site.client.output().len();
        site
    }

    /// The page's `convoke run` for both services. Each answers with its name and the number of its host.
    fn serve(&self, n: u8) -> [Process; 2] {
        let line = words_after("$ convoke run ").join(" ");
        let flags = for_both(
            line.strip_suffix(" ./web &")
                .expect("the line ends with the server"),
        );
        [0, 1].map(|index| {
            let (name, port) = SERVICES[index];
            let mut run = self.nodes[usize::from(n) - 1].command(&["run"]);
            run.args(flags[index].split(' '));
            run.args(["python3", "-c", SERVER, port, &format!("{name}{n}")]);
            Process::start(self.network.host(n).wrap(&run).current_dir(&self.folder))
        })
    }

    /// Waits until 24 new requests in a row have reached exactly the hosts with these digits.
    #[track_caller]
    fn wait_until_served_by(&self, web: &str, api: &str) {
        let web = web.chars().map(|n| format!("web{n}"));
        let expected: BTreeSet<_> = web.chain(api.chars().map(|n| format!("api{n}"))).collect();
        let before = self.client.output().lines().count();
        eventually(&format!("only {expected:?} get requests"), || {
            let output = self.client.output();
            let latest: BTreeSet<_> = output.lines().rev().take(24).map(String::from).collect();
            let is_right = output.lines().count() >= before + 24 && latest == expected;
            is_right.ok_or(format!("{latest:?}"))
        });
    }

    /// Waits until nginx has been given this many servers of each service.
    #[track_caller]
    fn wait_for_upstreams(&self, expected: [usize; 2]) {
        eventually(&format!("the upstreams have {expected:?} servers"), || {
            let read =
                |name| fs::read_to_string(self.folder.path().join(format!("{name}.servers")));
            let counts = SERVICES.map(|(name, _)| read(name).map_or(0, |it| it.lines().count()));
            (counts == expected).ok_or(format!("{counts:?}"))
        });
    }

    fn prometheus(&self) -> Prometheus {
        let config = supplied("prometheus.yml") + &for_both(block("yaml")).concat();
        Prometheus::start(self.network.host(BALANCER), self.folder.path(), &config)
    }

    #[track_caller]
    fn expect_no_failure(&self) {
        let answers = self.client.output();
        let failures: Vec<_> = answers[self.start..]
            .lines()
            .filter(|it| it.contains("failed"))
            .collect();
        assert!(
            failures.is_empty(),
            "{failures:?}\n{:?}\n{}",
            self.watches.each_ref().map(Process::output),
            self.balancer.nginx.output()
        );
    }
}

/// Waits until the job has a target on each of the three hosts, of which `up` answer.
fn wait_for_targets(prometheus: &Prometheus, job: &str, up: u8) {
    let series = format!(r#"up{{job="{job}"}}"#);
    prometheus.wait_for(&format!("count({series}) == 3 and sum({series}) == {up}"));
}

#[test]
fn two_services_are_served_and_scraped_through_a_deploy_a_failing_check_and_lost_hosts() {
    let mut site = Site::start();
    let prometheus = site.prometheus();
    for n in 1..BALANCER {
        let index = usize::from(n) - 1;
        site.servers[index]
            .iter()
            .for_each(|it| it.signal(Signal::TERM));
        for server in &mut site.servers[index] {
            assert_eq!(server.exit_code(), Some(143));
        }
        site.servers[index] = site.serve(n);
        site.wait_until_served_by("123", "123");
    }

    let sick = site.folder.path().join("web3");
    fs::write(&sick, "").unwrap();
    site.wait_until_served_by("12", "123");
    wait_for_states(
        &site.nodes[3],
        "web",
        "8080 passing, 8080 passing, 8080 check-failing",
    );
    wait_for_targets(&prometheus, "web", 3);

    site.network.switch_off(1, &mut site.nodes[..1]);
    site.wait_for_upstreams([1, 2]);
    site.wait_until_served_by("2", "23");
    wait_for_targets(&prometheus, "web", 2);
    wait_for_targets(&prometheus, "api", 2);

    // Lists keep following the checks without quorum.
    site.network.switch_off(3, &mut site.nodes[2..3]);
    eventually("quorum is lost", || {
        let has_quorum = site.nodes[3].status()?.cluster.quorum;
        (!has_quorum).ok_or_else(String::new)
    });
    site.wait_for_upstreams([1, 1]);
    site.wait_until_served_by("2", "2");
    site.expect_no_failure();

    for server in &site.servers[1] {
        signal(server.number("pid", 0), Signal::KILL);
    }
    wait_for_states(
        &site.nodes[3],
        "api",
        "9090 failed, 9090 crashed, 9090 failed",
    );
    wait_for_targets(&prometheus, "web", 0);
    wait_for_targets(&prometheus, "api", 0);
    site.servers[1] = site.serve(2);
    site.wait_until_served_by("2", "2");
    wait_for_targets(&prometheus, "api", 1);

    // A server that is stopped normally is no target, whichever hosts are down.
    site.servers[1][1].signal(Signal::TERM);
    prometheus.wait_for(r#"count(up{job="api"}) == 2"#);
}

#[test]
fn no_request_fails_through_restarts_of_the_agents_a_maintenance_and_a_cut_of_the_agent() {
    let mut site = Site::start();
    for index in 0..site.nodes.len() {
        let node = &mut site.nodes[index];
        assert_eq!(node.terminate().0, Some(0));
        node.restart();
        output(node, &["health", "--serving", "--wait", "50s"]);
        site.wait_until_served_by("123", "123");
    }

    let nodes = &site.nodes;
    output(&nodes[1], &["maintenance", "enable"]);
    site.wait_until_served_by("13", "13");
    output(&nodes[1], &["maintenance", "disable"]);
    site.wait_until_served_by("123", "123");

    // The script ignores an empty list, so these show what a watch delivers.
    output(&nodes[1], &["kv", "put", "load", "1", "--owned"]);
    let instances = Watch::start(&nodes[3], "service web", "port", "");
    let keys = Watch::start(&nodes[3], "kv", "key", "");
    instances.wait_for("8080 8080 8080");
    keys.wait_for("load");
    let runs = || [instances.states().len(), keys.states().len()];
    let before = runs();
    let host = site.network.host(BALANCER);
    host.firewall(
        r#"table ip cut {
            chain in { type filter hook input priority 0; iifname eth0 tcp sport { 8080, 9090 } accept; iifname eth0 drop; }
            chain out { type filter hook output priority 0; oifname eth0 tcp dport { 8080, 9090 } accept; oifname eth0 drop; }
        }
        "#,
    );
    nodes[1].wait_for_state(&nodes[3].name, "failed");
    instances
        .process
        .wait_for("the node cannot tell who the members are");
    site.wait_until_served_by("123", "123");
    host.firewall("delete table ip cut\n");
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    site.wait_until_served_by("123", "123");
    throughout(
        "no watch has run its command",
        Duration::from_millis(300),
        || (runs() == before).ok_or_else(|| instances.process.output() + &keys.process.output()),
    );
    output(&nodes[2], &["maintenance", "enable"]);
    site.wait_until_served_by("12", "12");
    site.expect_no_failure();
}
