//! Says that a change continues on the node when the command that began it is interrupted.

use std::{process, thread};

use anyhow::Context as _;
use rustix::process::Signal;
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::host::logging::print_failure;
use crate::host::supervision::is_ignored;

/// Applies for the rest of the process.
pub(super) fn warn_that_it_continues(change: &'static str) -> anyhow::Result<()> {
    const FAILED: &str = "cannot install the Ctrl-C handler";
    // Only a signal that would end the process may be caught. None ends the first process of a container,
    // and only Linux says which are ignored.
    if process::id() == 1 || !cfg!(target_os = "linux") {
        return Ok(());
    }
    // A shell shields its background commands from Ctrl-C by ignoring the signal.
    let fatal = [Signal::INT, Signal::TERM]
        .into_iter()
        .filter(|&signal| !is_ignored(signal))
        .map(Signal::as_raw);
    let mut signals = Signals::new(fatal).context(FAILED)?;
    let warn = move || {
        for signal in &mut signals {
            print_failure(&format!(
                "convoke: interrupted, but a {change} that has begun continues on the node: \
                 `convoke cluster status` and the node's log will show the result\n"
            ));
            // After an ordinary exit, a shell would go on with its script.
            let _ = emulate_default_handler(signal);
        }
    };
    thread::Builder::new().spawn(warn).map(drop).context(FAILED)
}
