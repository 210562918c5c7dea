//! Measures how long a successor takes to lead, compared with etcd. `benches/docs/services.md`
//! describes the method.

pub(crate) mod etcd;

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Parser;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use self::etcd::Etcd;
use crate::harness::agent::{Agent, Kind, Launcher};
use crate::harness::namespace::{self, Namespace};
use crate::harness::record::{Limit, Target};
use crate::harness::report::{self, Run};
use crate::harness::{address, progress};

const MEMBERS: usize = 3;
const LEASE: Duration = Duration::from_secs(5);
const COMMAND: [&str; 3] = ["/bin/sh", "-c", "echo leading; exec sleep 600"];
/// Time for the other candidates to begin waiting.
const SETTLE: Duration = Duration::from_secs(2);
/// Time between the crash of a server and its restart, as under a service manager.
const DOWNTIME: Duration = Duration::from_millis(100);
const ROUND_LIMIT: Duration = Duration::from_secs(60);

/// Compares the takeover of `convoke lead` with that of etcd. Exits with 1 if Convoke is slower or misses a goal.
#[derive(Parser)]
#[command(name = "elections")]
struct Arguments {
    /// Path of the convoke program
    program: PathBuf,
    /// Measurements of each figure, each on a new cluster
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Fault {
    /// SIGTERM for the leading client.
    Stop,
    /// SIGKILL for that client.
    Kill,
    /// SIGKILL for that client and its server.
    Crash,
    /// The same, and then the server restarts.
    Restart,
    /// The leading client's server is cut off from the other servers. Packets are dropped silently.
    Partition,
}

impl Fault {
    const ALL: [Self; 5] = [
        Self::Stop,
        Self::Kill,
        Self::Restart,
        Self::Crash,
        Self::Partition,
    ];

    fn figure(self) -> &'static str {
        match self {
            Self::Stop => "Takeover after a graceful stop",
            Self::Kill => "Takeover after kill -9 of the candidate",
            Self::Restart => "Takeover after a restart of the server",
            Self::Crash => "Takeover after a crash",
            Self::Partition => "Takeover after a partition",
        }
    }

    /// A fixed limit for Convoke's takeover time. If etcd is faster than this, etcd's time is the limit.
    fn goal_ms(self) -> f64 {
        match self {
            Self::Kill => 100.0,
            Self::Restart => 500.0,
            _ => f64::INFINITY,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Round {
    is_etcd: bool,
    fault: Fault,
    /// Extra wait before the fault. It differs by round, to spread the faults evenly between two
    /// lease renewals.
    delay: Duration,
}

/// Three servers. The client of the first one leads.
trait Cluster {
    /// A client of one server, which prints a line when it leads.
    fn candidate(&self, number: usize) -> Command;
    fn kill_first(&mut self) -> anyhow::Result<()>;
    fn restart_first(&mut self) -> anyhow::Result<()>;
    fn isolate_first(&self, namespace: &Namespace) -> anyhow::Result<()>;
}

/// The program. Prints a Markdown table.
pub fn main() -> ExitCode {
    let Arguments { program, rounds } = Arguments::parse();
    namespace::serve(|round: Round, namespace| match round.is_etcd {
        true => measure(&mut Etcd::start(namespace.folder())?, &round, namespace),
        false => measure(
            &mut Convoke::start(&program, namespace.folder())?,
            &round,
            namespace,
        ),
    });
    match compare(rounds) {
        Ok(runs) if runs.iter().all(|run| run.failures == 0) => {
            u8::from(runs[0].missed() > 0).into()
        }
        Ok(_) => ExitCode::from(2),
        Err(error) => {
            progress(format!("{error:#}"));
            ExitCode::from(2)
        }
    }
}

fn compare(rounds: u32) -> anyhow::Result<[Run; 2]> {
    let mut runs = [Run::new("Convoke"), Run::new("etcd")];
    for round in 0..rounds {
        let delay = LEASE / 3 * (2 * round + 1) / (2 * rounds);
        for fault in Fault::ALL {
            for (run, is_etcd) in runs.iter_mut().zip([false, true]) {
                namespace::supervise(
                    run,
                    Round {
                        is_etcd,
                        fault,
                        delay,
                    },
                    ROUND_LIMIT,
                )?;
            }
        }
    }
    let [ours, theirs] = &mut runs;
    for record in &mut ours.records {
        let fault = Fault::ALL.into_iter().find(|it| it.figure() == record.name);
        let goal = fault.map_or(f64::INFINITY, Fault::goal_ms);
        let limit = (theirs.record(&record.name)).map(|it| it.samples.median().min(goal));
        record.target = limit.map(|limit| Target::Median(Limit::AtMost(limit)));
    }
    theirs.baseline = Some(ours.title.clone());
    report::print(&runs);
    Ok(runs)
}

fn measure(cluster: &mut dyn Cluster, round: &Round, namespace: &Namespace) -> anyhow::Result<()> {
    let (sender, leaders) = mpsc::channel();
    let first = start_candidate(cluster, 0, sender.clone())?;
    let elected = leaders.recv()?;
    let others = (1..MEMBERS).map(|number| start_candidate(cluster, number, sender.clone()));
    let _others = others.collect::<anyhow::Result<Vec<_>>>()?;
    thread::sleep((elected + SETTLE + round.delay).saturating_duration_since(Instant::now()));
    ensure!(
        leaders.try_recv().is_err(),
        "the leader changed before the fault"
    );
    let signal = |signal| kill_process(Pid::from_child(&first), signal);
    let mut began = Instant::now();
    // A server is killed before its client, so that the server does not notice the client's exit.
    match round.fault {
        Fault::Stop => signal(Signal::TERM)?,
        Fault::Crash => {
            cluster.kill_first()?;
            signal(Signal::KILL)?;
        }
        Fault::Kill => signal(Signal::KILL)?,
        Fault::Restart => {
            cluster.kill_first()?;
            signal(Signal::KILL)?;
            thread::sleep(DOWNTIME);
            began = Instant::now();
            cluster.restart_first()?;
        }
        Fault::Partition => {
            cluster.isolate_first(namespace)?;
            began = Instant::now();
        }
    }
    let led = leaders.recv()?;
    namespace::report(
        round.fault.figure(),
        "ms",
        (led - began).as_secs_f64() * 1e3,
    );
    Ok(())
}

/// When the candidate first leads, sends the time to `leaders`. The process ends with the namespace.
fn start_candidate(
    cluster: &dyn Cluster,
    number: usize,
    leaders: Sender<Instant>,
) -> anyhow::Result<Child> {
    let mut command = cluster.candidate(number);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    let mut child = child.context("cannot start a candidate")?;
    let output = BufReader::new(child.stdout.take().expect("it is piped"));
    thread::spawn(move || {
        let mut lines = output.lines().map_while(Result::ok);
        if lines.next().is_some() {
            let _ = leaders.send(Instant::now());
        }
        // Keep reading, because a closed pipe would end the candidate.
        lines.for_each(drop);
    });
    Ok(child)
}

struct Convoke {
    launcher: Launcher,
    agents: Vec<Agent>,
}

impl Convoke {
    fn start(program: &Path, folder: &Path) -> anyhow::Result<Self> {
        let launcher = Launcher::new(Kind::Convoke, program, folder.to_owned())?;
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let agents = runtime.enable_all().build()?.block_on(async {
            let agents = launcher.cluster(0..MEMBERS).await?;
            for agent in &agents {
                while agent.metrics(["convoke_voters "]).await? != [MEMBERS as f64] {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
            anyhow::Ok(agents)
        })?;
        Ok(Self { launcher, agents })
    }
}

impl Cluster for Convoke {
    fn candidate(&self, number: usize) -> Command {
        let lease = format!("--lease={}s", LEASE.as_secs());
        let mut lead = self
            .launcher
            .command(number, &["lead", "bench", &lease, "--"]);
        lead.args(COMMAND);
        lead
    }

    fn kill_first(&mut self) -> anyhow::Result<()> {
        self.agents[0].signal(Signal::KILL)
    }

    fn restart_first(&mut self) -> anyhow::Result<()> {
        self.agents[0].wait()?;
        self.agents[0] = self.launcher.start(0, None)?.0;
        Ok(())
    }

    fn isolate_first(&self, namespace: &Namespace) -> anyhow::Result<()> {
        namespace.filter(&format!("ip saddr {0} drop\nip daddr {0} drop", address(0)))
    }
}
