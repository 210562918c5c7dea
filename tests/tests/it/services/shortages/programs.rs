//! Handlers, checks and commands during a shortage.

use std::fs;
use std::net::TcpListener;
use std::thread::sleep;

use convoke_tests::{Fleet, Launch, eventually, run};

use super::{IDLE, PLENTY, limit, pid, setpriv, shell, under};
use crate::services::elections::Process;
use crate::services::{output, wait_for_text};

/// While the file `refuse-NAME` exists, the next such call fails and deletes it. The agent sends a job,
/// and its supervisor sends reports and spawns the handler.
const SHIM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

ssize_t send(int fd, const void *bytes, size_t length, int flags) {
    int is_report = length > 8 && !strcmp(program_invocation_name, "supervisor");
    int is_job = !is_report && memmem(bytes, length, "handled", 7);
    if ((is_job && !unlink("refuse-job")) || (is_report && !unlink("refuse-report"))) return errno = ENOMEM, -1;
    return sendto(fd, bytes, length, flags, 0, 0);
}

int posix_spawnp(void *pid, const char *file, void *actions, void *attributes, void *words, void *environment) {
    if (!strcmp(file, "tee") && !unlink("refuse-spawn")) return EAGAIN;
    __typeof__(posix_spawnp) *next = dlsym(RTLD_NEXT, "posix_spawnp");
    return next(pid, file, actions, attributes, words, environment);
}
"#;
const HANDLER: &str = "handlers.run = ['user=tee -a handled']";

/// A node that is a cluster by itself.
fn configured(fleet: &Fleet, text: &str) -> Launch {
    let text = format!("cluster.expect = 1\n{text}");
    fs::write(fleet.folder().join("convoke.toml"), text).expect("our folder");
    fleet.launch(1)
}

#[test]
fn a_handler_runs_once_whichever_step_of_its_start_fails() {
    let fleet = Fleet::new();
    let folder = fleet.folder();
    fs::write(folder.join("shim.c"), SHIM).unwrap();
    shell(&format!(
        "cd {folder:?}; cc -shared -fPIC shim.c -o shim.so"
    ));
    let node = configured(&fleet, HANDLER)
        .env("LD_PRELOAD", folder.join("shim.so").to_string_lossy())
        .start();
    let mut expected = String::new();
    for step in ["job", "report", "spawn"] {
        let refusal = folder.join(format!("refuse-{step}"));
        fs::write(&refusal, "").unwrap();
        for payload in [step, ";"] {
            output(&node, &["event", "e", payload]);
            expected += payload;
        }
        assert_eq!(wait_for_text(&folder.join("handled"), &expected), expected);
        assert!(!refusal.exists(), "{step}");
    }
}

#[test]
fn a_handler_that_cannot_start_in_time_is_reported() {
    const USER: u32 = 59_003;
    let fleet = Fleet::new();
    let launch = configured(&fleet, &format!("{HANDLER}\nhandlers.timeout = '2s'"));
    let node = under(&setpriv(USER), &fleet, launch).start();
    limit(USER, pid(&node), "nproc", 1);
    output(&node, &["event", "e", "lost"]);
    node.wait_for_log(&["has not started, and is retried"]);
    node.wait_for_log(&["failed", "Resource temporarily unavailable"]);
    limit(USER, pid(&node), "nproc", PLENTY);
    output(&node, &["event", "e", "later"]);
    assert_eq!(
        wait_for_text(&fleet.folder().join("handled"), "later"),
        "later"
    );
}

#[test]
fn short_commands_need_no_second_thread() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    eventually("the node is ready", || node.ready());
    let wrapper = format!("{} prlimit --nproc=1", setpriv(59_004));
    let launch = under(&wrapper, &fleet, fleet.launch(1));
    for command in ["health", "members", "stop"] {
        run(&mut launch.command(&[command])).expect_code(0);
    }
}

#[test]
fn lead_waits_until_it_can_start_processes() {
    const USER: u32 = 59_005;
    let fleet = Fleet::new();
    let _node = configured(&fleet, "").start();
    // `lead` has three threads. Its supervisor and its command each need one more.
    let wrapper = format!("{} prlimit --nproc=3:", setpriv(USER));
    let launch = under(&wrapper, &fleet, fleet.launch(1));
    let mut lead = Process::start(&mut launch.command(&["lead", "job", "--", "echo", "it ran"]));
    lead.wait_for("waiting to lead job: cannot start the supervisor");
    limit(USER, lead.id(), "nproc", 4);
    lead.wait_for("no longer leading job: cannot run echo");
    limit(USER, lead.id(), "nproc", PLENTY);
    assert_eq!(lead.exit_code(), Some(0));
    assert_eq!(lead.output().matches("it ran").count(), 1);
}

#[test]
#[ignore = "long: waits for several probes that are 12 s apart"]
fn checks_by_host_name_continue_without_new_threads() {
    const USER: u32 = 59_006;
    let fleet = Fleet::new();
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("localhost:{}", service.local_addr().unwrap().port());
    let check = format!(
        "[node.checks.web]\ntcp = '{address}'\ninterval = '{IDLE:?}'\npasses = 1\nfailures = 1\ntags = ['agent=on']"
    );
    let launch = under(&setpriv(USER), &fleet, configured(&fleet, &check));
    let node = launch.clone().start();
    let [holder, leader] = ["run --tag run=on", "lead job"].map(|command| {
        let line = format!("{command} --check-tcp {address} --check-interval {IDLE:?} --check-passes 1 --check-failures 1 -- sleep 600");
        Process::start(launch.command(&[]).args(line.split(' ')))
    });
    let wait_for_tags = |count| {
        eventually("the tags follow the checks", || {
            let members = output(&node, &["members"]);
            (members.matches("=on").count() == count).ok_or(members)
        });
    };
    wait_for_tags(2);
    leader.wait_for("leading job");
    for pid in [pid(&node), holder.id(), leader.id()] {
        limit(USER, pid, "nproc", 1);
    }
    sleep(IDLE * 2);
    wait_for_tags(2);
    drop(service);
    wait_for_tags(0);
    leader.wait_for("no longer leading job");
    let logs = node.log() + &holder.output() + &leader.output();
    assert!(!logs.contains("panicked"), "{logs}");
}
