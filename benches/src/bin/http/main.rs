//! Measures what the HTTP listener costs a node. `benches/docs/http.md` describes the method.

mod load;

use std::io::{self, Error, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::time::{sleep, timeout};

use convoke_benches::agent::{Agent, FREE_PORT, cluster};

const DEADLINE: Duration = Duration::from_secs(115);
const IDLE_NODES: usize = 6;
/// Time for joins and votes to finish before measuring.
const SETTLE: Duration = Duration::from_secs(5);
const ROUNDS: u32 = 4;
const CPU_RATIO_MAX: f64 = 1.1;
const RTT_RATIO_MAX: f64 = 2.0;

/// Compares idle CPU with HTTP on and off, and probe RTT with and without HTTP load. Exits with 1
/// if a goal is missed.
#[derive(Parser)]
#[command(name = "http")]
struct Arguments {
    /// Path of the convoke program
    program: PathBuf,
    /// Measuring time for each of the two comparisons, 8 to 40
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(8..=40))]
    seconds: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Arguments { program, seconds } = Arguments::parse();
    let outcome = timeout(DEADLINE, run(&program, Duration::from_secs(seconds))).await;
    match outcome.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(met) => u8::from(!met).into(),
        Err(error) => {
            let _ = writeln!(
                io::stderr(),
                "cannot measure {}: {error}",
                program.display()
            );
            ExitCode::from(2)
        }
    }
}

async fn run(program: &Path, span: Duration) -> io::Result<bool> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    let home = tempfile::tempdir()?;

    let [off, on] = idle_cpu(program, home.path(), span).await?;
    let figures =
        format!("Idle CPU per node: {off:.0} µs/s with HTTP off, {on:.0} µs/s with HTTP on");
    let cpu_met = report(&figures, on / off, CPU_RATIO_MAX)?;

    let [idle, loaded] = probe_rtt(program, home.path(), span).await?;
    let figures = format!(
        "Mean probe RTT: {} idle, {} under load",
        idle.describe(),
        loaded.describe()
    );
    Ok(report(&figures, loaded.mean() / idle.mean(), RTT_RATIO_MAX)? && cpu_met)
}

fn report(figures: &str, ratio: f64, goal: f64) -> io::Result<bool> {
    let verdict = if ratio <= goal { "met" } else { "MISSED" };
    writeln!(
        io::stdout(),
        "{figures}\n  ratio {ratio:.2}, goal {goal:.1}: {verdict}"
    )?;
    Ok(ratio <= goal)
}

/// CPU µs per second and node in two simultaneous clusters: with HTTP off, and with it on.
async fn idle_cpu(program: &Path, home: &Path, span: Duration) -> io::Result<[f64; 2]> {
    let off = cluster(
        program,
        &home.join("off"),
        IDLE_NODES,
        &["--http-listen", "off"],
    )
    .await?;
    let on = cluster(
        program,
        &home.join("on"),
        IDLE_NODES,
        &["--http-listen", FREE_PORT],
    )
    .await?;
    let cpu = |agents: &[Agent]| agents.iter().map(Agent::cpu).sum::<io::Result<Duration>>();
    sleep(SETTLE).await;
    let before = [cpu(&off)?, cpu(&on)?];
    sleep(span).await;
    let used = [cpu(&off)? - before[0], cpu(&on)? - before[1]];
    Ok(used.map(|used| used.div_duration_f64(span) * 1e6 / IDLE_NODES as f64))
}

/// The probes between two nodes, without and with load on one of them, in alternating windows.
async fn probe_rtt(program: &Path, home: &Path, span: Duration) -> io::Result<[Probes; 2]> {
    let args = [
        "--http-listen",
        FREE_PORT,
        "--set",
        "detector.profile=local",
    ];
    let pair = cluster(program, &home.join("rtt"), 2, &args).await?;
    let address = pair[0]
        .addresses()
        .await?
        .http
        .ok_or_else(|| Error::other("HTTP is off"))?;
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
    Ok([idle, loaded])
}

#[derive(Default)]
struct Probes {
    seconds: f64,
    answered: f64,
    failed: f64,
}

impl Probes {
    /// Adds the increase of the nodes' counters during `window`.
    async fn observe(&mut self, agents: &[Agent], window: Duration) -> io::Result<()> {
        self.add(agents, -1.0).await?;
        sleep(window).await;
        self.add(agents, 1.0).await
    }

    async fn add(&mut self, agents: &[Agent], sign: f64) -> io::Result<()> {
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

    fn mean(&self) -> f64 {
        self.seconds / self.answered
    }

    fn describe(&self) -> String {
        format!(
            "{:.0} µs ({} answered, {} failed)",
            self.mean() * 1e6,
            self.answered,
            self.failed
        )
    }
}
