//! Adapters for other implementations, each with its usual configuration.

mod chitchat;
mod foca;
mod go_memberlist;
mod memberlist;
mod quic;

use tempfile::TempDir;

use super::measure::measure;
use super::subject::Engine;
use super::task::Task;
use crate::harness::namespace::Namespace;
use crate::harness::program;
use go_memberlist::GoMemberlist;

/// Builds the Go program if a task needs it. Dropping the returned directory deletes the program.
pub(super) fn prepare(tasks: &mut [Task]) -> anyhow::Result<Option<TempDir>> {
    let is_go = |task: &Task| task.engine == Engine::GoMemberlist;
    if !tasks.iter().any(is_go) {
        return Ok(None);
    }
    let folder = tempfile::tempdir()?;
    let program = program::memberlist(folder.path())?;
    for task in tasks.iter_mut().filter(|task| is_go(task)) {
        task.program.clone_from(&program);
    }
    Ok(Some(folder))
}

pub(super) fn round(task: &Task, namespace: &Namespace) -> anyhow::Result<()> {
    match task.engine {
        Engine::Foca => measure(&foca::Foca::new(task.nodes), task, namespace),
        Engine::Chitchat => measure(&chitchat::Chitchat, task, namespace),
        Engine::MemberlistQuic => measure(&memberlist::OverQuic::new(), task, namespace),
        Engine::MemberlistTcp => measure(&memberlist::OverTcp, task, namespace),
        Engine::GoMemberlist => measure(&GoMemberlist::start_process(task)?, task, namespace),
        engine => unreachable!("{engine} needs no adapter of this module"),
    }
}
