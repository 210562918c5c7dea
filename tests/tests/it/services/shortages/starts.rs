//! A start that meets a shortage, at whichever step, exits with 75.

use std::fs;

use convoke_tests::{Disk, Fleet, Launch, eventually};

use super::{Volume, setpriv, under};
use crate::services::dns_interface::server;
use crate::services::elections::Process;

/// Whether the agent starts, with HTTP. Otherwise it must exit with 75.
fn starts(launch: &Launch) -> bool {
    let mut agent = Process::start(&mut launch.start_command());
    let has_started = eventually("the start ends", || {
        let output = agent.output();
        if output.lines().any(|line| line.starts_with("convoke: ")) {
            return Ok(false);
        }
        // It may have no thread or descriptor left for its banner, or for a request.
        let is_up = output.contains("is started") || output.contains("cannot write to stdout");
        is_up.then_some(true).ok_or(output)
    });
    if has_started {
        agent.signal(rustix::process::Signal::TERM);
    }
    let code = agent.exit_code();
    let output = agent.output();
    assert_eq!(code, Some(if has_started { 0 } else { 75 }), "{output}");
    assert!(
        !output.contains("panicked") && !output.contains("HTTP is off"),
        "{output}"
    );
    has_started
}

#[test]
fn with_any_number_of_threads_or_descriptors() {
    // With fewer descriptors, the system cannot load the program.
    for (resource, least) in [("nproc", 1), ("nofile", 4)] {
        let fleet = Fleet::new();
        fs::write(fleet.folder().join("convoke.toml"), "cluster.expect = 1").unwrap();
        let enough = (least..64).find(|limit| {
            let wrapper = format!("{} prlimit --{resource}={limit}", setpriv(59_002));
            starts(&under(&wrapper, &fleet, server(&fleet)))
        });
        assert!(enough > Some(least), "{resource}: {enough:?}");
    }
}

#[test]
fn with_any_amount_of_space() {
    for folder in ["config", "state", "run"] {
        let fleet = Fleet::new();
        let volume = Volume::mount(&fleet, folder);
        volume.fill();
        let filler = fs::File::options()
            .write(true)
            .open(volume.0.join("filler"))
            .unwrap();
        let full = filler.metadata().unwrap().len();
        let enough = (0..128).find(|pages| {
            filler.set_len(full - pages * 4096).unwrap();
            starts(&fleet.launch(1))
        });
        assert!(enough > Some(0), "{folder}: {enough:?}");
    }
}

#[test]
fn on_a_failing_disk() {
    let fleet = Fleet::new();
    let disk = Disk::new();
    let launch = fleet.launch(1).on_disk(&disk);
    for _first_start_and_restart in 0..2 {
        disk.fail();
        assert!(!starts(&launch));
        disk.heal();
        assert!(starts(&launch));
    }
}
