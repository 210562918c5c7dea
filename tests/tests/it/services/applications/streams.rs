//! Many streams, and commands whose output nobody reads any more.

use std::fs;
use std::io::{BufRead as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, artifact, eventually, rounds};
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::services::output;

const STREAMS_MAX: usize = 1000;
/// Twice the memory of one stream that the manual states.
const IDLE_BYTES_MAX: u64 = 30 << 10;
const STALLED_BYTES_MAX: u64 = 170 << 10;

#[test]
fn a_printing_command_ends_when_its_pipe_closes() {
    let node = Fleet::new().start(1);
    output(&node, &["health", "--wait", "1m"]);
    for (args, prints) in [
        (&["monitor"][..], false),
        (&["kv", "watch"], true),
        (&["leader", "--watch", "--json"], true),
    ] {
        let mut child = node.convoke_in_background(args);
        let mut pipe = std::io::BufReader::new(child.stdout.take().unwrap());
        assert!(!prints || pipe.read_line(&mut String::new()).unwrap() > 0);
        drop(pipe);
        eventually("the command ends", || {
            child.try_wait().unwrap().ok_or(format!("{args:?}"))
        });
        let ended = child.wait_with_output().unwrap();
        assert!(
            ended.status.success() && ended.stderr.is_empty(),
            "{args:?}: {ended:?}"
        );
    }
}

#[test]
fn a_thousand_streams_fit_into_their_memory_and_the_next_is_refused() {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).unwrap();
    let room = files
        .maximum
        .map_or(STREAMS_MAX, |it| STREAMS_MAX.min(it as usize / 8));
    let fleet = Fleet::new();
    let usual = fleet.folder().join("with-the-usual-limit");
    let script = format!(
        "#!/bin/sh\nulimit -Sn 1024\nexec {} \"$@\"\n",
        artifact("convoke").display()
    );
    fs::write(&usual, script).unwrap();
    fs::set_permissions(&usual, fs::Permissions::from_mode(0o755)).unwrap();
    let node = fleet.launch(1).binary(Some(&usual)).start();
    output(&node, &["health", "--wait", "1m"]);
    let api = node.api();
    let open = |prefix: &str| {
        api.open(&Request::get(&format!("/v1/kv-watch?prefix={prefix}")))
            .unwrap()
    };
    let put = |key: &str, value: &str| {
        let response = api.send(&format!("PUT /v1/kv/{key}"), value);
        assert_eq!(response.unwrap().status, 200);
    };

    let before = node.private_memory();
    let stalled = rounds(room / 10, room);
    let prefixes = (0..room).map(|n| if n < stalled { "" } else { "small" });
    let mut streams: Vec<_> = prefixes.map(open).collect();
    assert!(streams.iter().all(|(response, _)| response.status == 200));
    assert_eq!(open("").0.status, 429);
    put("small", "");
    for (_, stream) in &mut streams {
        assert!(stream.lines().any(|line| line.unwrap().contains("small")));
    }
    let idle = node.private_memory().saturating_sub(before) / room as u64;

    let value = "x".repeat(64 << 10);
    for _ in 0..20 {
        put("large", &value);
    }
    // This stream has its turn after the others have filled their sockets.
    let (_, last) = streams.last_mut().unwrap();
    put("small", "last");
    assert!(last.lines().any(|line| line.unwrap().contains("last")));
    let grown = node.private_memory().saturating_sub(before);
    let stalled = idle + grown.saturating_sub(idle * room as u64) / stalled as u64;
    writeln!(
        std::io::stderr(),
        "bytes per stream: {idle} idle, {stalled} stalled"
    )
    .unwrap();
    assert!(idle < IDLE_BYTES_MAX && stalled < STALLED_BYTES_MAX);

    streams.pop();
    eventually("a stream is accepted", || {
        let (response, _) = open("small");
        (response.status == 200).ok_or(format!("{response:?}"))
    });
}
