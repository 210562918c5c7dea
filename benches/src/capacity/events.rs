//! Events that hit the whole fleet, while the agent serves DNS, a watch, a handler and `/readyz`.
//!
//! Gossip arrives in flushes, each as soon as the agent has read the last. The benchmark's own speed therefore
//! decides how long an event lasts, and only CPU times are reported.

use std::fs;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, sleep};
use std::time::Duration;

use anyhow::Context as _;
use convoke::Secret;
use tokio::runtime::Runtime;

use super::cluster::{self, Cluster, PORT};
use super::peers::Peers;
use crate::change::{Change, RACK, WAVES};
use crate::harness::address;
use crate::harness::agent::{Agent, DNS_PORT, HTTP_PORT, Launcher};
use crate::harness::meter::{Meter, Scope};
use crate::harness::namespace::report;
use crate::harness::wire;

const CONFIG: &str = r#"
cluster.voter = false
node.tags = ["zone=eu-west-1a"]
handlers.run = ["member_failed=true"]
"#;
/// The most rumors that a node passes on at once.
const FLUSH: usize = 256;
/// The pause between two probes of one kind.
const PING_GAP: Duration = Duration::from_millis(20);
const REQUEST_GAP: Duration = Duration::from_millis(500);
/// An event has ended once the agent has used less than a fifth of a core for this long. While a zone is lost,
/// the probes and the dials of failed members keep using about a tenth.
const QUIET_TIME: Duration = Duration::from_secs(2);

/// The worst that the probes have seen since the last report.
#[derive(Default)]
struct Worst {
    /// The CPU time of the node's thread before it answered a ping, in seconds.
    ping: f64,
    /// The same for the main thread and `/readyz`.
    ready: f64,
    /// The same for the main thread and a DNS query.
    dns: f64,
    bytes: f64,
}

struct Subject {
    pid: u32,
    /// The thread that runs the engine.
    node_thread: u32,
    peers: Peers,
    worst: Arc<Mutex<Worst>>,
}

/// No wait has a time limit, because the watchdog ends a run that hangs.
pub(super) fn run(launcher: &Launcher, members: u32) -> anyhow::Result<()> {
    let cluster = Cluster::new(members);
    launcher.configure(CONFIG)?;
    let (agent, _) = launcher.start(0, Some(&format!("{}:{PORT}", cluster::address(0))))?;
    let process = Scope::Processes(vec![agent.pid()]);
    let alone = process.memory("RssAnon")?;
    let runtime = Runtime::new()?;
    let secret = Secret::load(&launcher.folder.join("secret"))?;
    let (peers, _endpoint) = runtime.block_on(async { Peers::serve(cluster, secret) })?;
    peers.wait_until_in_sync();
    launcher.ask(0, &["health", "--wait", "1m"])?;
    let mut watch = launcher.command(0, &["watch", "service", "app7", "--", "true"]);
    let mut watch = watch.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let subject = Subject::probe(&agent, peers)?;
    subject.measure("The first queries", 0, || Ok(()))?;
    let per_member = || anyhow::Ok((process.memory("RssAnon")? - alone) / f64::from(members));
    report(
        "Memory for each member, before the events",
        "B",
        per_member()?,
    );

    // The seed is the only voter, and the last member is the sender of the synthetic rumors.
    let all: Vec<_> = (1..members - 1).collect();
    let zone: Vec<_> = all.iter().copied().step_by(3).collect();
    let rack = &all[..RACK];
    let fail = Change::Fail(cluster::name_at(cluster::address(0)).id());
    let status = || launcher.ask(0, &["cluster", "status"]).map(drop);
    subject.event("A rack is cut off", &[(rack, fail)])?;
    subject.event("The rack returns", &[(rack, Change::Refute)])?;
    subject.event("A zone is lost", &[(&zone, fail)])?;
    subject.measure("`cluster status`", 0, status)?;
    subject.event("The heal", &[(&all, Change::Refute)])?;
    let waves = all.chunks(all.len().div_ceil(WAVES));
    let waves = waves.flat_map(|wave| [(wave, Change::Leave), (wave, Change::Restart)]);
    subject.event("A rolling restart", &waves.collect::<Vec<_>>())?;
    subject.event("All change a tag", &[(&all, Change::Retag)])?;
    report(
        "Memory for each member, after the events",
        "B",
        per_member()?,
    );
    Ok(watch.kill().and_then(|()| watch.wait()).map(drop)?)
}

impl Subject {
    /// Starts the probes, which end with the process. The node's thread has done the most work in the join.
    fn probe(agent: &Agent, peers: Peers) -> anyhow::Result<Self> {
        let pid = agent.pid();
        let threads = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
        let threads = threads.filter_map(|it| it.file_name().to_str()?.parse().ok());
        let busiest =
            (threads.filter(|&it| it != pid)).max_by(|&a, &b| cpu(pid, a).total_cmp(&cpu(pid, b)));
        let subject = Self {
            pid,
            node_thread: busiest.context("the agent has one thread")?,
            peers: peers.clone(),
            worst: Arc::default(),
        };
        subject.repeat(
            PING_GAP,
            subject.node_thread,
            |it| &mut it.ping,
            move || peers.ping(),
        );
        let http = SocketAddr::from((address(0), HTTP_PORT));
        // Whether the agent is ready, or has the records, is not the question here.
        subject.repeat(
            REQUEST_GAP,
            pid,
            |it| &mut it.ready,
            move || {
                let _ = wire::Http::connect(http, String::new())
                    .and_then(|mut it| it.open("GET /readyz", b""));
            },
        );
        let server = SocketAddr::from((address(0), DNS_PORT));
        let mut ask = wire::dns(server, "_app7._tcp.convoke", wire::SRV, 0)?;
        subject.repeat(REQUEST_GAP, pid, |it| &mut it.dns, move || drop(ask(0)));
        Ok(subject)
    }

    /// Keeps running `probe`, and records the most CPU time that `thread` uses meanwhile.
    fn repeat(
        &self,
        gap: Duration,
        thread: u32,
        figure: fn(&mut Worst) -> &mut f64,
        mut probe: impl FnMut() + Send + 'static,
    ) {
        let pid = self.pid;
        let worst = self.worst.clone();
        thread::spawn(move || {
            while let Ok(bytes) = Scope::Processes(vec![pid]).memory("RssAnon") {
                let before = cpu(pid, thread);
                probe();
                let used = cpu(pid, thread) - before;
                let mut worst = worst.lock().unwrap_or_else(PoisonError::into_inner);
                worst.bytes = worst.bytes.max(bytes);
                *figure(&mut worst) = figure(&mut worst).max(used);
                drop(worst);
                sleep(gap);
            }
        });
    }

    fn event(&self, name: &str, steps: &[(&[u32], Change)]) -> anyhow::Result<()> {
        let changes = steps.iter().map(|(members, _)| members.len()).sum();
        self.measure(name, changes, || {
            for (members, change) in steps {
                for flush in members.chunks(FLUSH) {
                    self.peers.change(flush, |member| change.rumor(member));
                }
                self.peers.wait_until_in_sync();
            }
            Ok(())
        })
    }

    /// Reports what the agent needs for `work`, which changes members this many times.
    fn measure(
        &self,
        name: &str,
        changes: usize,
        work: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let process = Scope::Processes(vec![self.pid]);
        let meter = Meter::start(process.clone())?;
        let before = cpu(self.pid, self.node_thread);
        work()?;
        loop {
            let quiet = Meter::start(process.clone())?;
            sleep(QUIET_TIME);
            if quiet.read()?.cpu < QUIET_TIME.as_secs_f64() / 5.0 {
                break;
            }
        }
        let all = meter.read()?.cpu;
        let node = cpu(self.pid, self.node_thread) - before;
        report(format!("{name}: CPU"), "ms", all * 1e3);
        // The probes would dominate a smaller event.
        if changes > RACK {
            report(
                format!("{name}: the node's thread, for each change"),
                "µs",
                node * 1e6 / changes as f64,
            );
        }
        let worst = std::mem::take(&mut *self.worst.lock().unwrap_or_else(PoisonError::into_inner));
        for (probe, seconds) in [
            ("a ping", worst.ping),
            ("`/readyz`", worst.ready),
            ("DNS", worst.dns),
        ] {
            report(
                format!("{name}: most CPU before an answer to {probe}"),
                "ms",
                seconds * 1e3,
            );
        }
        report(format!("{name}: peak memory"), "MB", worst.bytes / 1e6);
        Ok(())
    }
}

/// The CPU time of a thread in seconds, or zero if it has ended.
fn cpu(pid: u32, thread: u32) -> f64 {
    let text =
        fs::read_to_string(format!("/proc/{pid}/task/{thread}/schedstat")).unwrap_or_default();
    let nanos = text.split(' ').next().and_then(|it| it.parse().ok());
    nanos.unwrap_or(0.0) / 1e9
}
