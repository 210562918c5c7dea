//! Runs other programs so that none of their processes outlives its owner.
//!
//! Handlers, checks and `exec` discovery run a [`Program`] once. `lead`, `run` and `watch` have
//! supervisors of their own, which track a command's processes with [`Descendants`].

mod descendants;
mod program;
mod relay;
pub(crate) mod supervisor;

pub(crate) use descendants::{Descendants, is_ignored};
pub(crate) use program::{Failure, Input, Program, this_program};

/// A supervisor inherits the signals that `lead` and `run` block, and must not pass that on.
pub(crate) fn unblock_signals() -> std::io::Result<()> {
    Ok(nix::sys::signal::SigSet::all().thread_unblock()?)
}
