//! What the agent sends to its service manager.

use std::fs::{self, File};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use convoke_tests::{Fleet, Node, TIMEOUT, eventually};
use rustix::process::Signal;

#[test]
fn a_node_without_quorum_feeds_the_watchdog_on_an_abstract_socket() {
    let fleet = Fleet::new();
    let name = format!("convoke-notify-{}", fleet.address(1));
    let systemd = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let expect = |expected: &str| {
        eventually(expected, || {
            let mut buffer = [0; 512];
            let length = systemd.recv(&mut buffer).unwrap();
            let message = String::from_utf8_lossy(&buffer[..length]).into_owned();
            message.contains(expected).ok_or(message)
        });
    };
    let mut node = fleet
        .launch(1)
        .env("CONVOKE_CLUSTER_EXPECT", "3")
        .env("NOTIFY_SOCKET", format!("@{name}"))
        .env("WATCHDOG_USEC", "2000000")
        .start();
    expect("READY=1\n");
    for _ in 0..3 {
        expect("WATCHDOG=1\nSTATUS=Cluster of 1, no quorum\n");
    }
    node.signal(Signal::TERM);
    expect("STOPPING=1\n");
    assert_eq!(node.wait_until_ended(), Some(0));
}

#[test]
fn each_line_has_its_priority_only_if_stderr_is_the_journal() {
    for (format, is_journal) in [("text", true), ("json", true), ("text", false)] {
        let fleet = Fleet::new();
        let (config, log) = (fleet.folder().join("c.toml"), fleet.folder().join("log"));
        fs::write(&config, format!("log.format = '{format}'")).unwrap();
        let stream = File::create(&log).unwrap();
        let id = stream.metadata().unwrap();
        let named = format!("{}:{}", id.dev(), id.ino() + u64::from(!is_journal));
        let launch = fleet.launch(1).env("JOURNAL_STREAM", named);
        let node = Node::start_with_output(launch.args(&["--config", "c.toml"]), stream.into());
        fs::write(&config, "bogus = 1").unwrap();
        node.reload();
        let line = eventually("the refusal is logged", || {
            let text = fs::read_to_string(&log).unwrap();
            let line = text.lines().find(|it| it.contains("reload failed"));
            line.map(str::to_owned).ok_or(text.clone())
        });
        assert_eq!(line.starts_with("<3>"), is_journal, "{line}");
        if format == "json" {
            let parsed: serde_json::Value = line[3..].parse().expect(&line);
            assert_eq!(parsed["level"], "ERROR");
        }
    }
}
