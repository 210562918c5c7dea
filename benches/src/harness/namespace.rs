//! Runs a measurement in its own network and PID namespace, and ends it at a deadline.
//!
//! The program starts itself again, with a task in its environment. The new process is PID 1 of the
//! namespace, so when it exits, the kernel kills the agents that it has started. It sends each record on
//! stdout as soon as it is measured, so a run that is cut short keeps its earlier records.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{env, fs, panic, thread};

use anyhow::{Context as _, ensure};
use rustix::process::{Resource, Rlimit, geteuid, getrlimit, setrlimit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::record::Record;
use super::report::Run;
use super::{program, progress};

/// The environment variable that holds an [`Order`].
const ORDER: &str = "BENCHMARK_TASK";

/// From the watchdog to the supervised process.
#[derive(Serialize, Deserialize)]
struct Order<T> {
    task: T,
    /// The watchdog's network namespace, which no measurement may change.
    host_network: PathBuf,
    folder: PathBuf,
}

/// From the supervised process to the watchdog.
#[derive(Serialize, Deserialize)]
enum Message {
    Record(Record),
    Note(String),
}

/// Runs `task` in a new process with the same command-line arguments, and adds its records to `run`.
///
/// A measurement that fails or exceeds `limit` is counted in [`Run::failures`]. An error means that
/// no measurement can be started.
pub(crate) fn supervise(
    run: &mut Run,
    task: impl Serialize,
    limit: Duration,
) -> anyhow::Result<()> {
    execute(unshare()?.arg("true"), "").context(
        "cannot create a network namespace, which needs root or user namespaces \
         (in a container, CAP_SYS_ADMIN and CAP_NET_ADMIN)",
    )?;
    let folder = tempfile::Builder::new().prefix("bench").tempdir()?;
    let order = Order {
        task,
        host_network: network()?,
        folder: folder.path().to_owned(),
    };
    let mut child = unshare()?
        .arg(env::current_exe()?)
        .args(env::args_os().skip(1))
        .env(ORDER, serde_json::to_string(&order)?)
        // Ctrl-C reaches only the watchdog, so that the supervised process survives to remove the
        // folder.
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let (sender, lines) = mpsc::channel();
    let output = BufReader::new(child.stdout.take().expect("it is piped"));
    thread::spawn(move || {
        let mut lines = output.lines().map_while(Result::ok);
        lines.try_for_each(|line| sender.send(line))
    });
    let deadline = Instant::now() + limit;
    loop {
        match lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(line) => match serde_json::from_str(&line).unwrap_or(Message::Note(line)) {
                Message::Record(record) => {
                    progress(format!("{}: {} = {record}", run.title, record.name));
                    run.add(record);
                }
                Message::Note(text) => run.note(text),
            },
            Err(RecvTimeoutError::Timeout) => {
                run.note("ended by the watchdog".into());
                child.kill()?;
                break;
            }
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    // Keep stdin open. `wait` would close it, and the child would then exit with an error.
    let _stdin = child.stdin.take();
    let status = child.wait()?;
    run.failures += u32::from(!status.success());
    // A process that exits with 1 has sent its own note.
    if !matches!(status.code(), Some(0 | 1)) && Instant::now() < deadline {
        run.note(format!("failed: {status}"));
    }
    Ok(())
}

/// In a supervised process, calls `measure` and exits. In any other, does nothing.
pub(crate) fn serve<T: DeserializeOwned>(
    measure: impl FnOnce(T, &Namespace) -> anyhow::Result<()>,
) {
    let Ok(order) = env::var(ORDER) else { return };
    let result = enter(&order).and_then(|(task, namespace)| measure(task, &namespace));
    process::exit(match result {
        Ok(()) => 0,
        Err(error) => {
            note(format!("failed: {error:#}"));
            1
        }
    });
}

fn enter<T: DeserializeOwned>(order: &str) -> anyhow::Result<(T, Namespace)> {
    let order: Order<T> = serde_json::from_str(order)?;
    ensure!(
        network()? != order.host_network && process::id() == 1,
        "refusing to measure outside a new namespace"
    );
    let folder = order.folder.clone();
    thread::spawn(move || {
        // Stdin closes when the watchdog dies.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        let _ = fs::remove_dir_all(folder);
        process::exit(1);
    });
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        note(format!("panic: {}", info.payload_as_str().unwrap_or("")));
        print(info);
    }));
    let limit = getrlimit(Resource::Nofile);
    let current = limit.maximum;
    setrlimit(Resource::Nofile, Rlimit { current, ..limit })?;
    let mut ip = Command::new(program::in_path("ip", "iproute2")?);
    execute(ip.args(["link", "set", "lo", "up"]), "")?;
    let folder = order.folder;
    Ok((order.task, Namespace { folder }))
}

/// Proof that this process has its own network.
#[derive(Debug)]
pub(crate) struct Namespace {
    folder: PathBuf,
}

impl Namespace {
    /// A directory that is removed after the measurement.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Replaces the nftables rules for incoming packets. Dropping a packet on input gives its
    /// sender no error.
    pub(crate) fn filter(&self, rules: &str) -> anyhow::Result<()> {
        self.mark_and_filter("", rules)
    }

    /// Like [`Self::filter`], and also sets rules for outgoing packets, whose socket is still known.
    pub(crate) fn mark_and_filter(&self, outgoing: &str, incoming: &str) -> anyhow::Result<()> {
        let chain = |hook, rules| {
            format!("chain {hook} {{\ntype filter hook {hook} priority 0;\n{rules}\n}}\n")
        };
        let chains = chain("output", outgoing) + &chain("input", incoming);
        let table = "table inet benchmark";
        let script = format!("{table}\ndelete {table}\n{table} {{\n{chains}}}\n");
        let mut nft = Command::new(program::in_path("nft", "nftables")?);
        execute(nft.args(["-f", "-"]), &script)
    }
}

/// Sends a record with one sample to the watchdog.
pub(crate) fn report(name: impl Into<String>, unit: &str, value: f64) {
    submit(Record::new(name, unit, [value]));
}

/// Sends a record to the watchdog.
pub(crate) fn submit(record: Record) {
    send(&Message::Record(record));
}

/// Sends a remark, which is printed below the results.
pub(crate) fn note(text: impl Into<String>) {
    send(&Message::Note(text.into()));
}

fn send(message: &Message) {
    let line = serde_json::to_string(message).expect("a message is plain data");
    // Fails only if the watchdog has died, which ends this process too.
    let _ = writeln!(io::stdout(), "{line}");
}

fn unshare() -> anyhow::Result<Command> {
    let mut command = Command::new(program::in_path("unshare", "util-linux")?);
    command.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command.args((!geteuid().is_root()).then_some("--map-root-user"));
    command.arg("--");
    Ok(command)
}

fn network() -> anyhow::Result<PathBuf> {
    fs::read_link("/proc/self/ns/net").context("cannot read /proc/self/ns/net")
}

/// Runs a program to its end, and turns a failure into an error with its message.
pub(crate) fn execute(command: &mut Command, input: &str) -> anyhow::Result<()> {
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    let mut child = command.stderr(Stdio::piped()).spawn()?;
    let stdin = child.stdin.as_mut().expect("it is piped");
    // A program that exits early explains that on stderr.
    let _ = stdin.write_all(input.as_bytes());
    let output = child.wait_with_output()?;
    let (name, errors) = (
        command.get_program(),
        String::from_utf8_lossy(&output.stderr),
    );
    let (name, errors) = (name.display(), errors.trim());
    ensure!(output.status.success(), "{name} failed: {errors}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_measured_on_the_hosts_network() {
        let folder = tempfile::tempdir().unwrap();
        let order = Order {
            task: (),
            host_network: network().unwrap(),
            folder: folder.path().to_owned(),
        };
        let error = enter::<()>(&serde_json::to_string(&order).unwrap()).unwrap_err();
        assert!(error.to_string().contains("outside a new namespace"));
    }
}
