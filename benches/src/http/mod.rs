//! Measures what the HTTP listener costs a node. `benches/docs/services.md` describes the method.

mod load;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use tokio::time::sleep;

use crate::harness::agent::{Agent, HTTP_PORT, Kind, Launcher};
use crate::harness::meter::{Meter, Scope};
use crate::harness::namespace::{self, report, submit};
use crate::harness::record::{Limit, Record};
use crate::harness::{address, report::check_targets};

const DEADLINE: Duration = Duration::from_secs(115);
const IDLE_NODES: usize = 6;
/// Time for joins and votes to finish before measuring.
const SETTLE: Duration = Duration::from_secs(5);
const ROUNDS: u32 = 4;
const CPU_RATIO: Limit = Limit::AtMost(1.1);
const RTT_RATIO: Limit = Limit::AtMost(2.0);

/// Compares idle CPU with HTTP on and off, and probe RTT with and without HTTP load. Exits with 1
/// if a target is missed.
#[derive(Parser)]
#[command(name = "http")]
struct Arguments {
    /// Path of the convoke program
    program: PathBuf,
    /// Measuring time for each of the two comparisons, 8 to 40
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(8..=40))]
    seconds: u64,
}

/// The program. Prints a Markdown table.
pub fn main() -> ExitCode {
    let Arguments { program, seconds } = Arguments::parse();
    namespace::serve(|(), namespace| {
        let launcher = |name, http, args| {
            let launcher = Launcher::new(Kind::Convoke, &program, namespace.folder().join(name))?;
            anyhow::Ok(Launcher {
                http,
                args,
                ..launcher
            })
        };
        let quiet = &["--log-level=error"];
        let local = &[
            "--log-level=error",
            "--set=detector.profile=local",
            "--set=http.trust_loopback=true",
        ];
        let span = Duration::from_secs(seconds);
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build()?.block_on(async {
            let (off, on) = (launcher("off", false, quiet)?, launcher("on", true, quiet)?);
            idle_cpu(&off, &on, span).await?;
            probe_rtt(&launcher("rtt", true, local)?, span).await
        })
    });
    check_targets(DEADLINE)
}

/// Compares two simultaneous clusters.
async fn idle_cpu(off: &Launcher, on: &Launcher, span: Duration) -> anyhow::Result<()> {
    let off = off.cluster(0..IDLE_NODES).await?;
    let on = on.cluster(IDLE_NODES..2 * IDLE_NODES).await?;
    sleep(SETTLE).await;
    let meters = [
        Meter::start(Scope::of(&off))?,
        Meter::start(Scope::of(&on))?,
    ];
    sleep(span).await;
    let costs = [meters[0].read()?, meters[1].read()?];
    let [off, on] = costs.map(|cost| cost.cpu * 1e6 / cost.seconds / IDLE_NODES as f64);
    report("Idle CPU per node: HTTP off", "µs/s", off);
    report("Idle CPU per node: HTTP on", "µs/s", on);
    submit(Record::new("Idle CPU per node: ratio", "", [on / off]).within(CPU_RATIO));
    Ok(())
}

/// Compares the probe RTT between two nodes with and without HTTP load on one of them, in
/// alternating windows.
async fn probe_rtt(launcher: &Launcher, span: Duration) -> anyhow::Result<()> {
    let pair = launcher.cluster(0..2).await?;
    let address = (address(0), HTTP_PORT).into();
    let (mut idle, mut loaded) = (Probes::default(), Probes::default());
    let window = span / (2 * ROUNDS);
    sleep(SETTLE).await;
    for _ in 0..ROUNDS {
        idle.observe(&pair, window).await?;
        let mut clients = load::start(address);
        sleep(load::RAMP).await;
        loaded.observe(&pair, window).await?;
        if let Some(failure) = clients.try_join_next() {
            failure??;
        }
        clients.shutdown().await;
        sleep(load::RAMP).await;
    }
    let idle = idle.report("Idle probes");
    let ratio = loaded.report("Probes under load") / idle;
    submit(Record::new("Mean probe RTT: ratio", "", [ratio]).within(RTT_RATIO));
    Ok(())
}

#[derive(Default)]
struct Probes {
    seconds: f64,
    answered: f64,
    failed: f64,
}

impl Probes {
    /// Adds the increase of the nodes' counters during `window`.
    async fn observe(&mut self, agents: &[Agent], window: Duration) -> anyhow::Result<()> {
        self.add(agents, -1.0).await?;
        sleep(window).await;
        self.add(agents, 1.0).await
    }

    async fn add(&mut self, agents: &[Agent], sign: f64) -> anyhow::Result<()> {
        let names = [
            "convoke_probe_rtt_seconds_sum",
            "convoke_probe_rtt_seconds_count",
            "convoke_probe_failures_total",
        ];
        for agent in agents {
            let [seconds, answered, failed] = agent.metrics(names).await?;
            self.seconds += sign * seconds;
            self.answered += sign * answered;
            self.failed += sign * failed;
        }
        Ok(())
    }

    /// Returns the mean RTT in seconds.
    fn report(&self, name: &str) -> f64 {
        let mean = self.seconds / self.answered;
        report(format!("{name}: mean RTT"), "µs", mean * 1e6);
        report(format!("{name}: answered"), "", self.answered);
        report(format!("{name}: failed"), "", self.failed);
        mean
    }
}
