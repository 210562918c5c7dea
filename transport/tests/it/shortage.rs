//! A start without enough file descriptors, at whichever step.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::fs::File;
use std::process::Command;
use std::{env, iter, thread};

use convoke::{Node, Options, Secret};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::common::*;

/// The limit holds for a whole process, so the test runs itself again with this variable.
const IS_LIMITED: &str = "TESTS_IS_LIMITED";
const DESCRIPTORS_MAX: u64 = 128;

#[test]
fn a_start_without_descriptors_is_temporary_and_advises_no_setting() {
    if env::var_os(IS_LIMITED).is_some() {
        return start_under_a_limit();
    }
    let ran = Command::new(env::current_exe().unwrap())
        .args(["--exact", thread::current().name().unwrap()])
        .env(IS_LIMITED, "1")
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&ran.stdout);
    assert!(
        ran.status.success() && output.contains(" 1 passed"),
        "{ran:?}"
    );
}

#[tokio::main]
async fn start_under_a_limit() {
    let limit = Rlimit {
        current: Some(DESCRIPTORS_MAX),
        maximum: Some(DESCRIPTORS_MAX),
    };
    setrlimit(Resource::Nofile, limit).unwrap();
    let (secret, dir) = (Secret::generate(), tempfile::tempdir().unwrap());
    let with_files = Options {
        data_dir: Some(dir.path().join("data")),
        ..options("a", &secret)
    };
    let ip = own_ip();
    let by_interface = Options {
        listen: None,
        rpc_listen: Some((ip, 0).into()),
        interface: Some("lo".parse().unwrap()),
        ..options("b987", &secret)
    };
    for options in [with_files, by_interface] {
        assert!(failures_until_started(&options).await > 1);
    }
}

/// Takes all descriptors, and gives one back after each failure.
async fn failures_until_started(options: &Options) -> usize {
    let mut taken: Vec<_> = iter::from_fn(|| File::open("/dev/null").ok()).collect();
    let mut failures = 0;
    loop {
        let error = match Node::start(options.clone()).await {
            Ok(node) => {
                drop(taken);
                node.shutdown().await;
                return failures;
            }
            Err(error) => error,
        };
        let message = error.to_string();
        assert!(error.is_temporary() && error.is_shortage(), "{message}");
        assert!(
            message.contains("open files") && !message.contains("Options::"),
            "{message}"
        );
        assert!(taken.pop().is_some(), "{message}");
        failures += 1;
    }
}
