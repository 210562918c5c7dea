//! Prints the demo: one line per step, and a timeline of all steps at the end.

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use super::watch::Known;
use crate::host::logging::colour;

/// Width of the timeline, in characters.
const AXIS_COLUMNS: usize = 56;

const GREEN: &str = "\x1b[32m";
const RED: &str = "\x1b[31m";
const DIM: &str = "\x1b[2m";
const BOLD: &str = "\x1b[1m";
const RESET: &str = "\x1b[0m";
const CLEAR_LINE: &str = "\r\x1b[2K";

/// The demo's output.
pub(super) struct Screen<'a> {
    out: &'a mut dyn Write,
    colour: bool,
    live: bool,
    step: &'static str,
}

/// A completed step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    /// The step's name.
    pub(super) step: &'static str,
    /// A short description of the event.
    pub(super) what: String,
    /// When the step began, relative to the start of the demo.
    pub(super) begun: Duration,
    /// How long the nodes took to observe it.
    pub(super) known: Known,
}

impl<'a> Screen<'a> {
    /// `out` must be stdout, because colors and live progress depend on whether stdout is a terminal.
    pub(super) fn new(out: &'a mut dyn Write) -> Self {
        let stdout = io::stdout();
        let colour = colour(&stdout);
        Self {
            out,
            colour,
            live: stdout.is_terminal() && colour,
            step: "",
        }
    }

    /// Prints the introduction and the column headings.
    pub(super) fn header(&mut self, nodes: u16) -> io::Result<()> {
        let title = self.paint(
            BOLD,
            &format!("Convoke demo: membership and failure detection with {nodes} nodes"),
        );
        writeln!(self.out, "{title}\n")?;
        let [first, last] = [1, nodes].map(super::cluster::host);
        let addresses = if first == last {
            format!("the loopback address {first}")
        } else {
            format!("loopback addresses {first} to {last}")
        };
        let text = format!(
            "The nodes run in this process on {addresses},\n\
             using QUIC, mutual TLS 1.3 and the default lan detector profile. Faults are\n\
             injected at the socket layer. \"first\" and \"all\" are the times until the\n\
             first node and all affected nodes observed each change.\n"
        );
        writeln!(self.out, "{text}")?;
        let columns = format!(
            "  {:<12} {:<58} {:>9} {:>9}",
            "step", "event", "first", "all"
        );
        let columns = self.paint(DIM, &columns);
        writeln!(self.out, "{columns}")
    }

    /// Sets the current step.
    pub(super) fn begin(&mut self, step: &'static str) {
        self.step = step;
    }

    /// The current step.
    pub(super) fn step(&self) -> &'static str {
        self.step
    }

    /// Shows a step's progress, on a terminal only. A write error is ignored here and surfaces with
    /// the next line.
    pub(super) fn progress(&mut self, know: usize, of: usize, elapsed: Duration) {
        if self.live {
            let text = format!(
                "… {:<12} seen by {know} of {of} nodes after {:.1} s",
                self.step,
                elapsed.as_secs_f64()
            );
            let text = self.paint(DIM, &text);
            let _ = write!(self.out, "{CLEAR_LINE}{text}").and_then(|()| self.out.flush());
        }
    }

    /// Prints the line of a step that passed.
    pub(super) fn passed(&mut self, row: &Row) -> io::Result<()> {
        self.clear()?;
        let mark = self.paint(GREEN, "✓");
        let (first, all) = (seconds(row.known.first), seconds(row.known.all));
        writeln!(
            self.out,
            "{mark} {:<12} {:<58} {first:>9} {all:>9}",
            row.step, row.what
        )?;
        self.out.flush()
    }

    /// Marks the current step as failed.
    pub(super) fn failed(&mut self) -> io::Result<()> {
        self.clear()?;
        let mark = self.paint(RED, "✗");
        writeln!(self.out, "{mark} {:<12} failed", self.step)
    }

    /// Prints the timeline and suggests what to try next.
    pub(super) fn footer(&mut self, rows: &[Row], nodes: usize, total: Duration) -> io::Result<()> {
        let dim = |text: &str| self.paint(DIM, text);
        let legend = format!(
            "Timeline ({:.1} s): ░ not yet detected, ▓ propagating",
            total.as_secs_f64()
        );
        let mut text = format!("\n{}\n", dim(&legend));
        for row in rows {
            text += &format!("  {:<12} {}\n", row.step, dim("│") + &bar(row, total));
        }
        text += &format!("  {:<12} {}\n\n", "", dim(&axis(total)));
        write!(self.out, "{text}")?;
        let verdict = self.paint(GREEN, "All steps passed:");
        writeln!(
            self.out,
            "{verdict} the remaining {nodes} nodes have the same membership fingerprint.\n\n\
             What to try next:\n  convoke start                                       start a node\n  \
             convoke start --node-name convoke1@127.0.0.1        start a second, in another shell\n  \
             convoke --node convoke1 cluster join convoke@127.0.0.1\n  \
             convoke --node convoke1 monitor                     watch events as you kill the first\n  \
             convoke demo --nodes 64                             run a larger demo"
        )
    }

    fn clear(&mut self) -> io::Result<()> {
        if self.live {
            write!(self.out, "{CLEAR_LINE}")
        } else {
            Ok(())
        }
    }

    fn paint(&self, code: &str, text: &str) -> String {
        if self.colour {
            format!("{code}{text}{RESET}")
        } else {
            text.to_owned()
        }
    }
}

fn seconds(duration: Duration) -> String {
    match duration {
        short if short < Duration::from_secs(1) => {
            format!("{:.1} ms", short.as_secs_f64() * 1000.0)
        }
        long => format!("{:.2} s", long.as_secs_f64()),
    }
}

/// A step's bar: blank until it begins, light until the first node observes it, and dark until all
/// have. The dark part is at least one column wide.
fn bar(row: &Row, total: Duration) -> String {
    let column = |at: Duration| {
        let share = at.as_secs_f64() / total.as_secs_f64().max(f64::MIN_POSITIVE);
        ((share * AXIS_COLUMNS as f64) as usize).min(AXIS_COLUMNS - 1)
    };
    let (begun, first, all) = (
        column(row.begun),
        column(row.begun + row.known.first),
        column(row.begun + row.known.all),
    );
    let (blank, light, dark) = (
        " ".repeat(begun),
        "░".repeat(first - begun),
        "▓".repeat(all + 1 - first),
    );
    blank + &light + &dark
}

fn axis(total: Duration) -> String {
    let end = format!("{:.0} s", total.as_secs_f64());
    format!(
        "└0 s{}{end}",
        "─".repeat(AXIS_COLUMNS.saturating_sub(3 + end.len()))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(begun: u64, first: u64, all: u64) -> Row {
        let known = Known {
            first: Duration::from_secs(first),
            all: Duration::from_secs(all),
        };
        Row {
            step: "crash",
            what: "n3".into(),
            begun: Duration::from_secs(begun),
            known,
        }
    }

    #[test]
    fn a_bar_covers_the_time_of_its_step() {
        let total = Duration::from_secs(AXIS_COLUMNS as u64);
        assert_eq!(bar(&row(2, 3, 5), total), "  ░░░▓▓▓");
        assert_eq!(bar(&row(4, 0, 0), total), "    ▓");
        let at_the_end = bar(&row(AXIS_COLUMNS as u64 - 1, 0, 9), total);
        assert_eq!(at_the_end.chars().count(), AXIS_COLUMNS);
    }

    #[test]
    fn times_are_shown_with_their_unit() {
        assert_eq!(seconds(Duration::from_micros(12_340)), "12.3 ms");
        assert_eq!(seconds(Duration::from_millis(4_250)), "4.25 s");
    }

    #[test]
    fn without_a_terminal_there_are_no_colours_or_progress_lines() {
        let mut text = Vec::new();
        let mut screen = Screen {
            out: &mut text,
            colour: false,
            live: false,
            step: "crash",
        };
        screen.progress(1, 2, Duration::ZERO);
        screen.passed(&row(0, 1, 2)).unwrap();
        screen.failed().unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(!text.contains('\x1b') && !text.contains('\r'), "{text}");
        assert_eq!(text.lines().count(), 2);
    }
}
