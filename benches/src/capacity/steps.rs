//! What is done to the agent, and the figures that each step yields.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use convoke::Secret;
use rustix::process::{Pid, Signal, kill_process};

use super::cluster::{self, Cluster, PORT};
use super::peers::Peers;
use crate::convergence::ground::Ground;
use crate::fleet::cost::Cost;
use crate::fleet::subject::{CONFIG, Subject};
use crate::fleet::watchdog::report;

const POLL: Duration = Duration::from_millis(10);
/// Time for the log and the state file to catch up with the join. It counts towards its CPU time.
const SETTLE_TIME: Duration = Duration::from_secs(8);
/// Members replaced without gossip, for anti-entropy to find: one in this many.
const MISSED_ONE_IN: u32 = 1000;
/// Under churn, this many members take a minute to replace one.
const CHURN_ONE_IN: u32 = 100;
const SCRAPES: u32 = 100;

/// Waits have no time limit: the watchdog ends the run.
pub(super) fn run(
    program: &Path,
    folder: &Path,
    members: u32,
    duration: Duration,
) -> anyhow::Result<()> {
    let cluster = Cluster::new(members);
    fs::write(folder.join(CONFIG), "# Defaults\n")?;
    let home = folder.join("agent");
    let mut agent = start(program, &home)?;
    let alone = private_memory(&agent)?;

    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    let (peers, endpoint) = Peers::serve(cluster, Secret::load(&folder.join("secret"))?)?;
    let mut joined = Duration::ZERO;
    let join = Cost::of(|| {
        wait_until_in_sync(&peers);
        joined = peers.since_first_contact();
        sleep(SETTLE_TIME);
        Ok(())
    })?;
    report("Join: time", "s", joined.as_secs_f64())?;
    report_cost("Join", &join)?;
    let memory = private_memory(&agent)? - alone;
    report("Memory per member", "B", memory / f64::from(members))?;

    report_rate("Idle", || sleep(duration))?;
    let repair = Cost::of(|| {
        (0..members / MISSED_ONE_IN).for_each(|_| peers.replace_silently());
        wait_until_in_sync(&peers);
        Ok(())
    })?;
    report_cost("Anti-entropy", &repair)?;
    report_rate("Churn", || churn(&peers, members, duration))?;
    wait_until_in_sync(&peers);

    let listing = Cost::of(|| list_members(program, &home, members))?;
    report("`convoke members`: CPU", "ms", listing.cpu * 1e3)?;
    let scrapes = Cost::of(|| (0..SCRAPES).try_for_each(|_| scrape(&home)))?;
    report(
        "`/metrics`: CPU",
        "ms",
        scrapes.cpu * 1e3 / f64::from(SCRAPES),
    )?;

    let log = fs::read_to_string(home.with_extension("log"))?;
    ensure!(
        !log.contains("partition detected"),
        "the agent lost contact with the synthetic members, so the figures are invalid"
    );
    let stop = Cost::of(|| {
        kill_process(Pid::from_child(&agent), Signal::INT)?;
        ensure!(agent.wait()?.success(), "the agent did not exit cleanly");
        Ok(())
    })?;
    report("Saving the state and exiting: CPU", "ms", stop.cpu * 1e3)?;
    let stored = fs::metadata(home.join("state.json"))?.len();
    report("State file", "MB", stored as f64 / 1e6)?;
    endpoint.close(0_u8.into(), b"");
    let load = Cost::of(|| {
        agent = start(program, &home)?;
        Ok(())
    })?;
    report("Starting and loading the state: CPU", "ms", load.cpu * 1e3)
}

fn start(program: &Path, home: &Path) -> anyhow::Result<Child> {
    fs::create_dir_all(home)?;
    let path = home.with_extension("log");
    let output = File::create(&path)?;
    let mut child = Subject::Convoke
        .command(
            program,
            home,
            Ground::address(0),
            &format!("{}:{PORT}", cluster::address(0)),
        )
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()
        .context("cannot start the agent")?;
    loop {
        let log = fs::read_to_string(&path)?;
        if log.lines().any(|line| Subject::Convoke.is_started(line)) {
            return Ok(child);
        }
        ensure!(child.try_wait()?.is_none(), "the agent exited:\n{log}");
        sleep(POLL);
    }
}

fn wait_until_in_sync(peers: &Peers) {
    while !peers.is_in_sync() {
        sleep(POLL);
    }
}

fn churn(peers: &Peers, members: u32, duration: Duration) {
    let (began, gap) = (
        Instant::now(),
        Duration::from_secs(60) * CHURN_ONE_IN / members,
    );
    for replaced in (1..).take_while(|_| began.elapsed() < duration) {
        peers.replace();
        sleep((gap * replaced).saturating_sub(began.elapsed()));
    }
}

fn list_members(program: &Path, home: &Path, members: u32) -> anyhow::Result<()> {
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs([("HOME", home), ("XDG_RUNTIME_DIR", home)]);
    let output = command.arg("members").stderr(Stdio::inherit()).output()?;
    let lines = output.stdout.iter().filter(|&&byte| byte == b'\n').count();
    ensure!(
        lines > members as usize,
        "`convoke members` printed {lines} lines"
    );
    Ok(())
}

fn scrape(home: &Path) -> anyhow::Result<()> {
    let mut stream = UnixStream::connect(home.join("control.sock"))?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    ensure!(
        text.contains("convoke_members"),
        "/metrics answered:\n{text}"
    );
    Ok(())
}

/// `RssAnon` in bytes, which excludes the executable.
fn private_memory(agent: &Child) -> anyhow::Result<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", agent.id()))?;
    let field = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let kib = field.and_then(|field| field.split_whitespace().next());
    Ok(kib
        .context("the kernel reports no RssAnon")?
        .parse::<f64>()?
        * 1024.0)
}

fn report_cost(name: &str, cost: &Cost) -> anyhow::Result<()> {
    report(&format!("{name}: CPU"), "ms", cost.cpu * 1e3)?;
    report(&format!("{name}: traffic"), "KB", cost.bytes / 1e3)
}

fn report_rate(name: &str, work: impl FnOnce()) -> anyhow::Result<()> {
    let cost = Cost::of(|| {
        work();
        Ok(())
    })?;
    cost.report_rate(name, 1)
}
