//! `convoke demo --serve`, operated through the link that it prints.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use convoke_tests::{Fleet, Host, eventually, run};
use rustix::process::{Pid, Signal, kill_process};

use super::browser::{Browser, tile};

/// Kills the demo if the test fails.
struct Demo(Child);

impl Drop for Demo {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn the_controls_partition_heal_kill_and_restart() {
    let (fleet, host) = (Fleet::new(), Host::new());
    let temporary = tempfile::tempdir().unwrap();
    let mut command = host.wrap(&fleet.command(&["demo", "--serve", "--nodes", "6"]));
    command.env("TMPDIR", temporary.path());
    let mut demo = Demo(command.stdout(Stdio::piped()).spawn().unwrap());
    let output = BufReader::new(demo.0.stdout.as_mut().unwrap());
    let mut urls = output
        .lines()
        .map(Result::unwrap)
        .filter(|line| line.contains("http://"));
    let link = urls.next().expect("the demo prints a link");
    let printed = urls.next().expect("the demo prints a command");
    let words: Vec<_> = printed
        .split_whitespace()
        .skip(1)
        .map(|word| word.trim_matches('\''))
        .collect();
    let members = run(&mut host.wrap(&fleet.command(&words)));
    assert!(members.expect_code(0).stdout.contains("n6@"), "{members:?}");

    let mut page = Browser::open(&host, link.trim());
    page.has_url("http://127.0.0.1:18084/");
    page.sees("#quorum", "Yes 6 of 6");
    page.double_click("[data-demo=partition]");
    page.sees("#map [aria-label='zone=c']", "failed");
    page.sees("#counts", "failed 2");
    page.sees("button:focus[aria-disabled]", "Partition");
    page.sees("#timeline", "Partition detected");

    // The node that dies is on the far side, and must not hide the heal.
    let last = tile("n6@127.77.0.6");
    page.double_click("[data-demo=kill]");
    page.sees("#demo", "1 killed, 2 cut off");
    page.lacks("#results .card");
    page.click_button("Heal");
    page.sees("#counts", "alive 5");
    page.sees("#timeline", "Partition healed");
    page.sees(&last, "failed");
    page.click(&last);
    page.click_button("Restart");
    page.sees(&last, "alive");
    page.click_button("Kill");
    page.sees(&last, "failed");

    page.click_button("Force leave…");
    page.click_button("Remove");
    page.lacks(&last);
    page.click_button("Restart killed");
    page.sees("#results", "it was removed, so it stays out. Heal joins it");
    // Heal finds the node once that has learned of its removal.
    eventually("the removed node is back", || {
        page.click_button("Heal");
        let members = run(&mut host.wrap(&fleet.command(&words))).stdout;
        members.contains("n6@").ok_or(members)
    });

    kill_process(Pid::from_child(&demo.0), Signal::INT).unwrap();
    page.sees("#connection", "Disconnected");
    assert!(demo.0.wait().unwrap().success());
    assert_eq!(temporary.path().read_dir().unwrap().count(), 0);
}
