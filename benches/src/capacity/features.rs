//! The cost of each route, command and kind of watch.
//!
//! A member is replaced before every request, so that no answer can reuse what the agent has derived from an
//! earlier view.

use std::io::BufReader;
use std::net::SocketAddr;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use anyhow::ensure;
use convoke::Secret;
use rustix::process::Signal;
use tokio::runtime::Runtime;

use super::cluster::{self, Cluster, PORT};
use super::peers::Peers;
use crate::harness::address;
use crate::harness::agent::{Agent, DNS_PORT, Launcher};
use crate::harness::meter::Cost;
use crate::harness::namespace::{report, submit};
use crate::harness::record::Record;
use crate::harness::wire::{self, read_through};

const CONFIG: &str = r#"
cluster.voter = false
node.tags = ["zone=eu-west-1a"]
handlers.run = ["user:deploy=true"]
"#;
/// Time for the log and the state file to catch up with the join.
const SETTLE_TIME: Duration = Duration::from_secs(8);
/// Time for the agent to apply a replacement, including the work that it defers.
const GAP: Duration = Duration::from_millis(80);
/// Left members stay listed, so the lists come first, and have few samples.
const LIST_SAMPLES: usize = 3;
const SAMPLES: usize = 9;
const REPLACEMENTS: u32 = 30;
const WRITE: &str = "PUT /v1/kv/config/level";

/// Requests whose answers grow with the cluster. One that begins with a method is sent over HTTP, and any other
/// is a command. `SEED` stands for the name of a member.
const LISTS: [&str; 9] = [
    "GET /v1/members",
    "GET /v1/members?tag=role=web",
    "GET /v1/status",
    "GET /v1/services/app7",
    "GET /v1/services/exporter?all=true",
    "GET /v1/targets?service=exporter",
    "members",
    "cluster status",
    "services exporter",
];
/// Requests with short answers. The first write makes every later change of members reach the services.
const LOOKUPS: [&str; 38] = [
    WRITE,
    "GET /v1/kv/config/level",
    "GET /v1/kv?prefix=config/",
    "POST /v1/user-events/bench",
    "POST /v1/queries/bench?tag=tier=data",
    "GET /readyz",
    "GET /metrics",
    "GET /v1/node",
    "GET /v1/status?members=false",
    "GET /v1/maintenance",
    "GET /v1/members/SEED",
    "GET /v1/members?tag=tier=data",
    "GET /v1/members?state=failed",
    "GET /v1/members?name=SEED",
    "GET /v1/members?limit=10",
    "GET /v1/services",
    "GET /v1/services/db",
    "GET /v1/services/db?all=true",
    "GET /v1/services-pending",
    "GET /v1/targets?service=db",
    "GET /v1/owners/key",
    "GET /v1/owners/key?count=5",
    "GET /v1/owners/key?tag=tier=data",
    "GET /v1/owners/key?prefer_local_zone=true",
    "GET /v1/owners/key?service=db",
    "GET /v1/owners/key?service=exporter",
    "health",
    "health --serving",
    "why SEED",
    "owner key",
    "services db --all",
    "members --tag tier=data",
    "members --tag tier=data --state alive",
    "health --safe-to-stop SEED",
    "maintenance enable --tag tier=data",
    "kv put config/level 2",
    "kv get config/level",
    "tags list",
];
/// Each name, its type and the number of its records.
const NAMES: [(&str, u8, usize); 3] = [
    ("data.tier.tag.convoke", wire::A, 1),
    ("prod.env.data.tier.tag.convoke", wire::A, 1),
    ("_db._tcp.convoke", wire::SRV, 3),
];
/// Each watch, and the text after which it has caught up.
const WATCHES: [(&str, &str); 4] = [
    ("watch service db -- cat", "]"),
    ("watch kv config/ -- cat", "]"),
    ("kv watch config/", "level"),
    ("watch service exporter -- cat", "]"),
];

/// So many replacements fill both the list of reaped members and the log of events. A smaller cluster is replaced
/// only once, because the agent would lose contact with one that changes faster.
const HISTORY_MAX: u32 = 4096;
const HISTORY_TIME: Duration = Duration::from_secs(16);
/// Requests that read that history.
const HISTORY_READS: [&str; 3] = [
    "GET /v1/status?members=false",
    "cluster status",
    "members --forgotten",
];

struct Subject<'a> {
    launcher: &'a Launcher,
    agent: Agent,
    peers: Peers,
}

/// No wait has a time limit, because the watchdog ends a run that hangs.
pub(super) fn run(launcher: &Launcher, members: u32) -> anyhow::Result<()> {
    let cluster = Cluster::new(members);
    launcher.configure(CONFIG)?;
    let (agent, mut log) = launcher.start(0, Some(&format!("{}:{PORT}", cluster::address(0))))?;
    let runtime = Runtime::new()?;
    let secret = Secret::load(&launcher.folder.join("secret"))?;
    let (peers, _endpoint) = runtime.block_on(async { Peers::serve(cluster, secret) })?;
    peers.wait_until_in_sync();
    launcher.ask(0, &["health", "--wait", "1m"])?;
    sleep(SETTLE_TIME);
    let subject = Subject {
        launcher,
        agent,
        peers,
    };
    for request in LISTS {
        subject.time_request(request, "", LIST_SAMPLES)?;
    }
    subject.time_replacements("A replacement, without keys")?;
    for request in LOOKUPS {
        subject.time_request(request, "", SAMPLES)?;
    }
    for (name, kind, count) in NAMES {
        let mut ask = wire::dns(SocketAddr::from((address(0), DNS_PORT)), name, kind, count)?;
        subject.time(&format!("DNS `{name}`"), SAMPLES, || ask(0))?;
    }
    subject.time_replacements("A replacement, with keys")?;
    for (watch, mark) in WATCHES {
        subject.time_watch(watch, mark)?;
    }
    subject.time_history(members.min(HISTORY_MAX))?;
    ensure!(
        !log.any(|line| line.contains("partition detected")),
        "the agent lost contact with the synthetic members, so the figures are invalid"
    );
    Ok(())
}

impl Subject<'_> {
    fn time_request(&self, request: &str, remark: &str, samples: usize) -> anyhow::Result<()> {
        let name = format!("`{request}`{remark}");
        let request = request.replace("SEED", cluster::name_at(cluster::address(0)).as_str());
        if !request.starts_with(char::is_uppercase) {
            let args: Vec<_> = request.split(' ').collect();
            return self.time(&name, samples, || self.launcher.ask(0, &args).map(drop));
        }
        self.time(&name, samples, self.sender(&request)?)
    }

    /// A step that sends this request, each time with another body if it takes one.
    fn sender(&self, request: &str) -> anyhow::Result<impl FnMut() -> anyhow::Result<()>> {
        let mut http = self.agent.http(0)?;
        let mut count = 0;
        Ok(move || {
            count += 1;
            let body = (!request.starts_with("GET")).then(|| count.to_string());
            (http.call(request, body.unwrap_or_default().as_bytes())).map(drop)
        })
    }

    /// Reports the CPU time of `work`. Its first run is not counted.
    fn time(
        &self,
        name: &str,
        samples: usize,
        mut work: impl FnMut() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        work()?;
        let mut costs = Vec::new();
        for _ in 0..samples {
            self.peers.replace_many(1, GAP);
            costs.push(Cost::of(&mut work)?.cpu * 1e3);
        }
        submit(Record::new(name, "ms", costs));
        Ok(())
    }

    fn time_replacements(&self, name: &str) -> anyhow::Result<()> {
        let cost = Cost::of(|| {
            self.peers.replace_many(REPLACEMENTS, GAP);
            Ok(())
        })?;
        report(name, "ms", cost.cpu * 1e3 / f64::from(REPLACEMENTS));
        Ok(())
    }

    fn time_history(&self, replaced: u32) -> anyhow::Result<()> {
        (self.launcher).configure(&format!("{CONFIG}cluster.autoclean = \"1s\"\n"))?;
        self.agent.signal(Signal::HUP)?;
        self.peers.replace_many(replaced, HISTORY_TIME / replaced);
        sleep(SETTLE_TIME);
        let reaped = self.launcher.ask(0, &["members", "--forgotten"])?;
        report("Reaped members", "", (reaped.lines().count() - 1) as f64);
        for request in HISTORY_READS {
            self.time_request(request, ", after a turnover", LIST_SAMPLES)?;
        }
        self.launcher.ask(0, &["tags", "set", "history=end"])?;
        self.time("`monitor --since 1h`", LIST_SAMPLES, || {
            let mut command = self.launcher.command(0, &["monitor", "--since", "1h"]);
            let mut child = command
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()?;
            let mut events = BufReader::new(child.stdout.take().expect("it is piped"));
            read_through(&mut events, b"set: history")?;
            child.kill()?;
            Ok(child.wait().map(drop)?)
        })
    }

    fn time_watch(&self, watch: &str, mark: &str) -> anyhow::Result<()> {
        let args: Vec<_> = watch.split(' ').collect();
        let mut command = self.launcher.command(0, &args);
        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let mut states = BufReader::new(child.stdout.take().expect("it is piped"));
        read_through(&mut states, mark.as_bytes())?;
        std::thread::spawn(move || std::io::copy(&mut states, &mut std::io::sink()));
        let watch = watch.trim_suffix(" -- cat");
        self.time_replacements(&format!("A replacement under `{watch}`"))?;
        if watch.contains("kv") {
            let mut write = self.sender(WRITE)?;
            self.time(&format!("A write under `{watch}`"), SAMPLES, || {
                write()?;
                // The watch reacts after the response.
                sleep(GAP);
                Ok(())
            })?;
        }
        child.kill()?;
        Ok(child.wait().map(drop)?)
    }
}
