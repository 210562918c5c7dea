//! A user event among serf processes, from the sender's log line to the last node's.

use std::io::{self, BufRead as _, BufReader, Error};
use std::process::{Command, Stdio};
use std::time::Duration;

use convoke_benches::convergence::Process;
use tokio::time::sleep;

use crate::arrivals::Arrivals;
use crate::events::PROCESSES;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLLS_MAX: usize = 600;

pub(crate) async fn measure() -> io::Result<Vec<Duration>> {
    let arrivals = Arrivals::new(PROCESSES);
    let mut agents = Vec::new();
    for node in 0..PROCESSES {
        let mut command = Command::new("serf");
        command.args(["agent", &format!("-node=n{node}"), &rpc_flag(node)]);
        command.arg(format!("-bind={}:7946", address(node)));
        command.args((node > 0).then(|| format!("-join={}:7946", address(0))));
        let (process, log) = Process::start(command.stderr(Stdio::null()))?;
        let observer = arrivals.observer(node);
        std::thread::spawn(move || {
            let lines = BufReader::new(log).lines().map_while(Result::ok);
            lines.for_each(|line| observer.saw(&line));
        });
        agents.push(process);
        wait_for_members(node, node + 1).await?;
    }
    for node in 0..PROCESSES {
        wait_for_members(node, PROCESSES).await?;
    }
    let send = async |node, name: &str| {
        serf(&["event", &rpc_flag(node), "-coalesce=false", name]).map(|_| None)
    };
    arrivals.rounds(send).await
}

async fn wait_for_members(node: usize, count: usize) -> io::Result<()> {
    for _ in 0..POLLS_MAX {
        let members = serf(&["members", &rpc_flag(node), "-status=alive"]);
        if members.is_ok_and(|members| members.lines().count() == count) {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Error::other(format!(
        "node {node} does not see {count} members"
    )))
}

fn serf(args: &[&str]) -> io::Result<String> {
    let output = Command::new("serf").args(args).output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        Ok(text)
    } else {
        Err(Error::other(text))
    }
}

fn address(node: usize) -> String {
    format!("127.78.0.{}", node + 1)
}

fn rpc_flag(node: usize) -> String {
    format!("-rpc-addr={}:7373", address(node))
}
