//! Runs a measurement in its own network and PID namespace, and ends it at a deadline.
//!
//! The program starts itself again with more arguments. That process is the first of the namespace,
//! so the kernel kills its agents when it exits. It reports figures on stdout as it measures them.

use std::ffi::OsStr;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::process::Stdio;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{env, thread};

use anyhow::Context as _;

use super::report::{Figure, Run};
use crate::convergence::ground::{self, Ground};

/// Starts the process with `inside` appended to this one's arguments, and collects its figures.
pub(crate) fn supervise(title: String, inside: &[&OsStr], limit: Duration) -> anyhow::Result<Run> {
    let mut child = ground::apart(&env::current_exe()?)?
        .args(env::args_os().skip(1))
        .args(inside)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot run unshare (package util-linux)")?;
    let (sender, lines) = mpsc::channel();
    let output = BufReader::new(child.stdout.take().expect("it is piped"));
    thread::spawn(move || {
        let mut lines = output.lines().map_while(Result::ok);
        lines.try_for_each(|line| sender.send(line))
    });
    let deadline = Instant::now() + limit;
    let mut figures = Vec::new();
    loop {
        match lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(line) => {
                let figure: Figure = serde_json::from_str(&line)?;
                writeln!(io::stderr(), "{title}: {figure}")?;
                figures.push(figure);
            }
            Err(mpsc::RecvTimeoutError::Timeout) => {
                writeln!(io::stderr(), "{title}: ended by the watchdog")?;
                child.kill()?;
                break;
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => break,
        }
    }
    // `wait` would close stdin, which tells the child to exit with an error.
    let _stdin = child.stdin.take();
    Ok(Run {
        title,
        finished: child.wait()?.success(),
        figures,
    })
}

/// Call first in the supervised process.
pub(crate) fn enter() -> anyhow::Result<()> {
    thread::spawn(|| {
        // Stdin closes when the watchdog dies.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(1);
    });
    Ground::new()?;
    Ok(())
}

/// Sends a figure to the watchdog.
pub(crate) fn report(name: &str, unit: &str, value: f64) -> anyhow::Result<()> {
    let figure = Figure {
        name: name.to_owned(),
        unit: unit.to_owned(),
        value,
    };
    Ok(writeln!(
        io::stdout(),
        "{}",
        serde_json::to_string(&figure)?
    )?)
}
