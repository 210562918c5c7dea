//! What is done to the agent, and the figures that each step yields.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use anyhow::ensure;
use convoke::Secret;
use rustix::process::Signal;

use super::cluster::{self, Cluster, PORT};
use super::peers::Peers;
use crate::harness::agent::Launcher;
use crate::harness::meter::{Cost, Meter, Scope};
use crate::harness::namespace::report;

/// Time for the log and the state file to catch up with the join. CPU used during this time counts
/// towards the join.
const SETTLE_TIME: Duration = Duration::from_secs(8);
/// Further time for the agent to connect to its neighbors, and for the connections of the join to idle out.
const QUIET_TIME: Duration = Duration::from_secs(40);
/// One in this many members is replaced without gossip, for anti-entropy to find.
const MISSED_ONE_IN: u32 = 1000;
/// Under churn, one in this many members is replaced each minute.
const CHURN_ONE_IN: u32 = 100;
const SCRAPES: u32 = 100;

/// Runs all steps. No wait has a time limit, because the watchdog ends a run that hangs.
pub(super) fn run(launcher: &Launcher, members: u32, duration: Duration) -> anyhow::Result<()> {
    let cluster = Cluster::new(members);
    let seed = format!("{}:{PORT}", cluster::address(0));
    let (mut agent, mut log) = launcher.start(0, Some(&seed))?;
    // `RssAnon` excludes the executable.
    let process = Scope::Processes(vec![agent.pid()]);
    let alone = process.memory("RssAnon")?;

    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    let secret = Secret::load(&launcher.folder.join("secret"))?;
    let (peers, endpoint) = Peers::serve(cluster, secret)?;
    let meter = Meter::start(Scope::Others)?;
    peers.wait_until_in_sync();
    let joined = peers.since_first_contact();
    sleep(SETTLE_TIME);
    report("Join: time", "s", joined.as_secs_f64());
    meter.read()?.report_total("Join", 1);
    let memory = process.memory("RssAnon")? - alone;
    report("Memory per member", "B", memory / f64::from(members));

    sleep(QUIET_TIME);
    Cost::of_waiting(duration)?.report_rate("Idle", 1);
    let meter = Meter::start(Scope::Others)?;
    (0..members / MISSED_ONE_IN).for_each(|_| peers.replace_silently());
    peers.wait_until_in_sync();
    meter.read()?.report_total("Anti-entropy", 1);
    let meter = Meter::start(Scope::Others)?;
    let gap = Duration::from_secs(60) * CHURN_ONE_IN / members;
    peers.replace_many(duration.div_duration_f64(gap).ceil() as u32, gap);
    meter.read()?.report_rate("Churn", 1);
    peers.wait_until_in_sync();

    let listing = Cost::of(|| {
        let lines = launcher.ask(0, &["members"])?.lines().count();
        ensure!(
            lines > members as usize,
            "`convoke members` printed {lines} lines"
        );
        Ok(())
    })?;
    report("`convoke members`: CPU", "ms", listing.cpu * 1e3);
    let scrape = |_| {
        let text = runtime.block_on(agent.send("GET", "/metrics", ""))?;
        ensure!(
            text.contains("convoke_members"),
            "/metrics answered:\n{text}"
        );
        Ok(())
    };
    let scrapes = Cost::of(|| (0..SCRAPES).try_for_each(scrape))?;
    report(
        "`/metrics`: CPU",
        "ms",
        scrapes.cpu * 1e3 / f64::from(SCRAPES),
    );

    ensure!(
        !log.any(|line| line.contains("partition detected")),
        "the agent lost contact with the synthetic members, so the figures are invalid"
    );
    let stop = Cost::of(|| {
        agent.signal(Signal::INT)?;
        ensure!(agent.wait()?.success(), "the agent did not exit cleanly");
        Ok(())
    })?;
    report("Saving the state and exiting: CPU", "ms", stop.cpu * 1e3);
    let size = |name| fs::metadata(agent.home.join(name)).map(|it| it.len());
    let stored = size("state.json")? + size("state.json.members").unwrap_or(0);
    report("State file", "MB", stored as f64 / 1e6);
    endpoint.close(0_u8.into(), b"");
    let meter = Meter::start(Scope::Others)?;
    let _restarted = launcher.start(0, Some(&seed))?;
    report(
        "Starting and loading the state: CPU",
        "ms",
        meter.read()?.cpu * 1e3,
    );
    Ok(())
}
