//! The standard streams of a running node. Logs, panic messages, the banner and the final error all pass
//! through a [`Queue`], so the node keeps running, and can exit, even if nobody reads a stream.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::panic::{self, PanicHookInfo};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tracing::Level;

use super::LogFormat;
use super::journal::with_priority;
use super::queue::Queue;
use crate::text::escape;

/// How long the exit waits for queued log lines.
const EXIT_WAIT: Duration = Duration::from_secs(2);
/// How long a thread waits for the banner or a panic message to be written before it continues.
const MESSAGE_WAIT: Duration = Duration::from_millis(200);
/// How many places of panics are remembered. Further ones are only logged.
const PANICS_MAX: usize = 8;

static STDERR: OnceLock<Queue> = OnceLock::new();
static PANICS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Waits for the queued log lines when dropped, up to a deadline.
pub(crate) struct FlushOnExit;

impl Drop for FlushOnExit {
    fn drop(&mut self) {
        if let Some(queue) = STDERR.get() {
            queue.drain(EXIT_WAIT);
        }
    }
}

/// Puts a queue in front of stderr and routes panic messages through it.
pub(super) fn queue_stderr(format: LogFormat) -> io::Result<&'static Queue> {
    let queue = Queue::start(duplicate(io::stderr())?, move |count| {
        let message = format!("dropped {count} log lines: stderr was blocked or not writable");
        log_line(format, Level::WARN, &message)
    })?;
    let queue = STDERR.get_or_init(|| queue);
    panic::set_hook(Box::new(move |panic| {
        remember(panic);
        queue.push(log_line(format, Level::ERROR, &describe(panic)).as_bytes());
        // Wait for the write here, because a panic that aborts never reaches `FlushOnExit`.
        queue.drain(MESSAGE_WAIT);
    }));
    Ok(queue)
}

/// Writes to stdout. If stdout is blocked, the write continues in the background.
pub(crate) fn print(text: &str) -> io::Result<()> {
    let queue = Queue::start(duplicate(io::stdout())?, |_| String::new())?;
    queue.push(escape::lines(text).as_bytes());
    queue.drain(MESSAGE_WAIT);
    Ok(())
}

/// Writes to stderr, after the queued log lines if logging has started.
pub(crate) fn print_error(text: &str) {
    write_error(&escape::messages(text));
}

/// Like [`print_error`], with the priority of a warning.
pub(crate) fn print_warning(text: &str) {
    write_error(&with_priority(Level::WARN, &escape::messages(text)));
}

/// Like [`print_error`], for the error with which the process ends.
pub(crate) fn print_failure(text: &str) {
    write_error(&with_priority(Level::ERROR, &escape::messages(text)));
}

fn write_error(text: &str) {
    match STDERR.get() {
        Some(queue) => queue.push(text.as_bytes()),
        // A failure of stderr cannot be reported anywhere.
        None => drop(io::stderr().write_all(text.as_bytes())),
    }
}

/// Log lines lost since the process started.
pub(crate) fn dropped_lines() -> u64 {
    STDERR.get().map_or(0, Queue::dropped)
}

/// Whether lines were lost since the log last caught up.
pub(crate) fn is_blocked() -> bool {
    STDERR.get().is_some_and(Queue::is_blocked)
}

/// The places in the source code at which this process has panicked, the earliest first.
pub(crate) fn panics() -> Vec<String> {
    PANICS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone()
}

/// Leaves out the message, which may quote data that a reader of the status must not see.
fn remember(panic: &PanicHookInfo<'_>) {
    let place = panic
        .location()
        .map_or_else(|| "an unknown place".into(), ToString::to_string);
    let mut places = PANICS.lock().unwrap_or_else(PoisonError::into_inner);
    if places.len() < PANICS_MAX && !places.contains(&place) {
        places.push(place);
    }
}

/// A second handle to the stream. It bypasses the standard library's lock, which a blocked write
/// would hold forever.
fn duplicate(stream: impl AsFd) -> io::Result<File> {
    stream.as_fd().try_clone_to_owned().map(File::from)
}

fn describe(panic: &PanicHookInfo<'_>) -> String {
    let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
    let message = format!("thread '{}' {panic}", thread.name().unwrap_or("unnamed"));
    match backtrace.status() {
        BacktraceStatus::Captured => format!("{message}\n{backtrace}"),
        _ => message,
    }
}

/// Formats a log line without the `tracing` subscriber. The subscriber might filter the line out,
/// or might itself have panicked.
fn log_line(format: LogFormat, level: Level, message: &str) -> String {
    let (timestamp, target) = (format!("{:.6}", jiff::Timestamp::now()), module_path!());
    let line = match format {
        LogFormat::Text => format!(
            "{timestamp} {level:>5} {target}: {}\n",
            escape::lines(message)
        ),
        LogFormat::Json => {
            let object = serde_json::json!({
                "timestamp": timestamp, "level": level.as_str(), "message": message, "target": target,
            });
            escape::json(&format!("{object}\n"))
        }
    };
    with_priority(level, &line).into_owned()
}
