//! The soak test: random faults and commands on twelve hosts, followed by a quiet period in which
//! the cluster must recover.

mod driver;
mod growth;
mod schedule;

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use convoke_tests::cluster::HOSTS;

use driver::Driver;
use growth::{Growth, Memory};
use schedule::{STEADY, Schedule, Step};

/// Runs twelve nodes on separate hosts through random partitions, packet loss, kills, restarts,
/// pauses, leaves and joins. At the end they must form one cluster, with no unexpected exit and no
/// memory growth. Exits with status 1 otherwise.
#[derive(Parser)]
#[command(name = "tests/soak", allow_negative_numbers = true)]
struct Arguments {
    /// The seed of the schedule
    #[arg(long, value_name = "S", default_value_t = 0)]
    seed: u64,
    /// The length of the run
    #[arg(long, value_name = "M", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    minutes: u64,
    /// Print the schedule without running it
    #[arg(long)]
    show: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let length = Duration::from_secs(arguments.minutes * 60);
    let schedule = Schedule::draw(arguments.seed, length);
    // Write errors are ignored, so that a closed stdout does not end the run.
    let mut out = std::io::stdout();
    if arguments.show {
        for (at, step) in &schedule.0 {
            let _ = writeln!(out, "{:8.3} s  {step}", at.as_secs_f64());
        }
        return ExitCode::SUCCESS;
    }
    match soak(&schedule, length, &mut out) {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            let (seed, minutes) = (arguments.seed, arguments.minutes);
            let _ = writeln!(
                std::io::stderr(),
                "{reason}\ntests/soak --seed {seed} --minutes {minutes}: failed"
            );
            ExitCode::FAILURE
        }
    }
}

/// Runs the soak test. The error describes the first failed check.
fn soak(schedule: &Schedule, length: Duration, out: &mut impl Write) -> Result<(), String> {
    let mut driver = Driver::new();
    let before = Memory::of(&driver.testbed.nodes);
    let _ = writeln!(out, "{HOSTS} nodes, one cluster; resident: {before}");
    let began = Instant::now();
    let warm_up = growth::warm_up(length);
    let cold = schedule.0.partition_point(|(at, _)| *at < warm_up);
    let (first, rest) = schedule.0.split_at(cold);
    play(&mut driver, first, began, warm_up, out)?;
    let warm_at = Instant::now();
    let warm = STEADY.map(|host| (host, driver.testbed.node(host).resident()));
    play(&mut driver, rest, began, length, out)?;
    let took = driver.mend()?;
    let _ = writeln!(out, "all mended; one cluster after {took:.2?}");
    driver.watch_quiet()?;
    driver.check_processes()?;
    driver.check_logs()?;
    let after = Memory::of(&driver.testbed.nodes);
    let _ = writeln!(out, "resident: {before} before, {after} after");
    let over = warm_at.elapsed();
    let grown = warm.map(|(host, from)| Growth {
        host,
        from,
        to: driver.testbed.node(host).resident(),
        over,
    });
    for growth in &grown {
        let _ = writeln!(out, "host {growth}");
    }
    after.check_flat(&before)?;
    grown.iter().try_for_each(Growth::check)?;
    let (steps, dropped) = (schedule.0.len(), driver.testbed.network.dropped());
    let _ = writeln!(out, "{steps} steps, {dropped} packets dropped: all is well");
    Ok(())
}

/// Applies each step at its time, and returns once `until` has elapsed since `began`.
fn play(
    driver: &mut Driver,
    steps: &[(Duration, Step)],
    began: Instant,
    until: Duration,
    out: &mut impl Write,
) -> Result<(), String> {
    for (at, step) in steps {
        std::thread::sleep(at.saturating_sub(began.elapsed()));
        let _ = writeln!(out, "{:8.3} s  {step}", began.elapsed().as_secs_f64());
        driver.apply(step);
        driver.check_processes()?;
    }
    std::thread::sleep(until.saturating_sub(began.elapsed()));
    Ok(())
}
