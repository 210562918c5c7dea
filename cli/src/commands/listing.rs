//! Shortens long lists on a terminal. Pipes and files get every item.

use std::fmt::Display;
use std::io::{self, IsTerminal as _, Write};

/// The most items of one list that a terminal shows.
const SHOWN_MAX: usize = 100;
/// The number of items that stand for a longer list.
const SAMPLE: usize = 20;

/// The items to print, and how many are left out.
fn shown<T>(items: &[T]) -> (&[T], usize) {
    // Unit tests print to buffers, wherever the output of their process goes.
    match items.len() > SHOWN_MAX && io::stdout().is_terminal() && !cfg!(test) {
        true => (&items[..SAMPLE], items.len() - SAMPLE),
        false => (items, 0),
    }
}

/// Whether some of the items are left out.
pub(super) fn is_shortened<T>(items: &[T]) -> bool {
    shown(items).1 > 0
}

/// The items, separated by commas.
pub(super) fn join(items: &[impl Display]) -> String {
    let (shown, more) = shown(items);
    let text = Vec::from_iter(shown.iter().map(ToString::to_string)).join(", ");
    match more {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

/// Prints a line for each item.
pub(super) fn lines<T>(
    out: &mut dyn Write,
    items: &[T],
    line: impl Fn(&T) -> String,
) -> io::Result<()> {
    let (shown, more) = shown(items);
    for item in shown {
        writeln!(out, "{}", line(item))?;
    }
    match more {
        0 => Ok(()),
        more => writeln!(out, "and {more} more, which a pipe or a file receives too"),
    }
}
