//! A brief lack of threads, descriptors or disk space leaves no damage.

mod library;
mod lookups;
mod programs;
mod starts;
mod table;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use convoke_tests::{Fleet, Launch, Node, require, run};

/// By default, Tokio ends a blocking thread that has been idle for 10 s.
const IDLE: Duration = Duration::from_secs(12);
const PLENTY: u32 = 1024;

/// Runs a program as a user who may use root's files. No limit on processes applies to root itself.
/// The limit counts all processes of a user, so each test passes its own.
fn setpriv(user: u32) -> String {
    require("root");
    format!(
        "setpriv --reuid={user} --regid={user} --clear-groups --securebits=+no_setuid_fixup \
         --inh-caps=+dac_override --ambient-caps=+dac_override"
    )
}

/// Makes a node and its commands run under `wrapper`.
fn under(wrapper: &str, fleet: &Fleet, launch: Launch) -> Launch {
    let program = PathBuf::from(fleet.command(&[]).get_program());
    let path = fleet.folder().join("wrapper");
    let script = format!("#!/bin/sh\nexec {wrapper} '{}' \"$@\"\n", program.display());
    fs::write(&path, script).expect("our folder");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("our file");
    launch.binary(Some(&path))
}

/// Sets a soft limit, such as `nproc`, of a process of `user`.
fn limit(user: u32, pid: u32, resource: &str, value: u32) {
    shell(&format!(
        "{} prlimit --pid {pid} --{resource}={value}:",
        setpriv(user)
    ));
}

/// Sets the limit on threads of an agent and of its idle supervisors, which start its programs.
fn limit_threads(user: u32, pid: u32, value: u32) {
    limit(user, pid, "nproc", value);
    // A child may end meanwhile.
    shell(&format!(
        "for child in $(cat /proc/{pid}/task/*/children); do {} prlimit --pid $child --nproc={value}: || true; done",
        setpriv(user)
    ));
}

fn pid(node: &Node) -> u32 {
    let details = node.api().json("/v1/node").expect("the node answers");
    details["pid"].to_string().parse().expect("a number")
}

fn threads(pid: u32) -> usize {
    let threads = fs::read_dir(format!("/proc/{pid}/task"));
    threads.expect("the process runs").count()
}

#[track_caller]
fn shell(script: &str) {
    run(Command::new("sh").args(["-ec", script])).expect_code(0);
}

/// A small file system, which is unmounted on drop.
struct Volume(PathBuf);

impl Volume {
    fn mount(fleet: &Fleet, name: &str) -> Self {
        require("namespaces");
        let path = fleet.folder().join(name);
        shell(&format!(
            "mkdir -p {path:?}; mount -t tmpfs -o size=1m,mode=700 none {path:?}"
        ));
        Self(path)
    }

    fn fill(&self) {
        fs::write(self.0.join("filler"), vec![1; 2 << 20]).expect_err("it does not fit");
    }

    fn free(&self) {
        fs::remove_file(self.0.join("filler")).expect("the volume is full");
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        run(Command::new("umount").arg("--lazy").arg(&self.0));
    }
}
