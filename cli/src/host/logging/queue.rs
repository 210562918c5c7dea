//! A bounded queue in front of an output stream that may block.
//!
//! `tracing-appender` does not fit: when the stream is blocked, its shutdown guard prints to a
//! standard stream and so blocks the exit, and it does not count lines lost to write errors.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

/// The queue's capacity, enough for one line per member of a 10,000-member cluster. Lines that do
/// not fit are dropped.
const BYTES_MAX: usize = 2 << 20;
/// Interval between reports of dropped lines while the backlog lasts.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const DRAIN_POLL: Duration = Duration::from_millis(1);

/// Passes whole lines to a writer thread without waiting for it.
pub(super) struct Queue {
    lines: Sender<Vec<u8>>,
    counters: Arc<Counters>,
}

#[derive(Default)]
struct Counters {
    /// Bytes accepted and not yet written.
    pending: AtomicUsize,
    dropped: AtomicU64,
    /// The value of `dropped` when the stream last accepted all queued lines.
    dropped_when_drained: AtomicU64,
}

impl Queue {
    /// Starts the writer thread. `report` formats the line that announces a number of dropped lines.
    pub(super) fn start(
        stream: impl Write + Send + 'static,
        report: impl Fn(u64) -> String + Send + 'static,
    ) -> io::Result<Self> {
        let (lines, queued) = mpsc::channel();
        let counters = Arc::<Counters>::default();
        let shared = counters.clone();
        thread::Builder::new()
            .name("output".into())
            .spawn(move || write_lines(queued, stream, &shared, report))?;
        Ok(Self { lines, counters })
    }

    pub(super) fn push(&self, line: &[u8]) {
        let Counters {
            pending, dropped, ..
        } = &*self.counters;
        let fits = pending.fetch_add(line.len(), SeqCst) + line.len() <= BYTES_MAX;
        if !fits || self.lines.send(line.to_vec()).is_err() {
            pending.fetch_sub(line.len(), SeqCst);
            dropped.fetch_add(1, SeqCst);
        }
    }

    /// Lines lost to a full queue or a write error.
    pub(super) fn dropped(&self) -> u64 {
        self.counters.dropped.load(SeqCst)
    }

    /// Whether lines were lost since the stream last accepted all queued lines.
    pub(super) fn is_blocked(&self) -> bool {
        self.dropped() > self.counters.dropped_when_drained.load(SeqCst)
    }

    /// Waits until the queue is empty, for at most `limit`.
    pub(super) fn drain(&self, limit: Duration) {
        let began = Instant::now();
        while self.counters.pending.load(SeqCst) > 0 && began.elapsed() < limit {
            thread::sleep(DRAIN_POLL);
        }
    }
}

/// Each write is queued as one line, because `tracing-subscriber` writes each event in one call.
impl Write for &Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_lines(
    lines: Receiver<Vec<u8>>,
    mut stream: impl Write,
    counters: &Counters,
    report: impl Fn(u64) -> String,
) {
    let (mut reported, mut reported_at) = (0, Instant::now());
    for line in lines {
        if stream.write_all(&line).is_err() {
            counters.dropped.fetch_add(1, SeqCst);
        }
        let unreported = counters.dropped.load(SeqCst) - reported;
        let is_last = counters.pending.load(SeqCst) == line.len();
        if unreported > 0
            && (is_last || reported_at.elapsed() >= REPORT_INTERVAL)
            && stream.write_all(report(unreported).as_bytes()).is_ok()
        {
            (reported, reported_at) = (reported + unreported, Instant::now());
        }
        if is_last {
            counters.dropped_when_drained.store(reported, SeqCst);
        }
        counters.pending.fetch_sub(line.len(), SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_written_in_order_or_reported_as_dropped() {
        const LINES: u64 = 8192;
        let (reader, writer) = io::pipe().unwrap();
        let queue = Queue::start(writer, |count| format!("-{count}\n")).unwrap();
        for n in 0..LINES {
            queue.push(format!("{n:01023}\n").as_bytes());
        }
        queue.drain(Duration::from_millis(10));
        let dropped = queue.dropped();
        assert!(dropped >= LINES / 2, "{dropped}");
        drop(queue);

        let text = io::read_to_string(reader).unwrap();
        let (reports, written): (Vec<_>, Vec<_>) =
            text.lines().partition(|line| line.starts_with('-'));
        let counts = reports.iter().map(|line| line[1..].parse::<u64>().unwrap());
        assert_eq!(counts.sum::<u64>(), dropped);
        assert_eq!(written.len() as u64, LINES - dropped);
        assert!(written.is_sorted() && written.iter().all(|line| line.len() == 1023));
    }

    #[test]
    fn failed_writes_count_as_dropped() {
        let full = io::Cursor::new([0; 4]);
        let queue = Queue::start(full, |count| count.to_string()).unwrap();
        for line in ["one\n", "two\n", "three\n"] {
            queue.push(line.as_bytes());
        }
        queue.drain(Duration::from_secs(40));
        assert_eq!(queue.dropped(), 2);
        assert!(queue.is_blocked());
    }

    #[test]
    fn a_queue_is_no_longer_blocked_once_it_has_caught_up() {
        let queue = Queue::start(io::sink(), |count| count.to_string()).unwrap();
        queue.push(&vec![0; BYTES_MAX + 1]);
        assert!(queue.is_blocked());
        queue.push(b"fits\n");
        queue.drain(Duration::from_secs(40));
        assert_eq!((queue.dropped(), queue.is_blocked()), (1, false));
    }
}
