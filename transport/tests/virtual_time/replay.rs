//! Under `tests/replay`, a test is a function of its seed.
#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::{env, fs};

use convoke::elections::LEASE_DEFAULT;
use convoke::testing::{Cluster, Host};
use convoke::{Node, StartError};
use fastrand::Rng;
use tokio::time::{Instant, sleep};

use crate::common::{ms, secs};

const TOOLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests");
const GUIDE: &str = include_str!("../../docs/testing.md");
const HOSTS: usize = 5;

#[expect(clippy::print_stdout, reason = "another test compares the output")]
fn trace(began: Instant, node: &Node, what: impl std::fmt::Debug) {
    println!("trace {:?} {} {what:?}", began.elapsed(), node.name());
}

/// Starts a node with an application that writes a key while it leads, and traces all that they see.
async fn start(host: &Host, began: Instant) {
    let start = async |options| {
        let (node, mut events) = Node::start_subscribed(options).await?;
        let subscriber = node.clone();
        host.spawn(async move {
            while let Some(event) = events.next().await {
                trace(began, &subscriber, event);
            }
        });
        node.discover(host.discovery());
        Ok::<_, StartError>(node)
    };
    let node = host.start_with(start).await.unwrap();
    host.spawn(async move {
        while let Ok(leadership) = node.campaign(&"job".parse().unwrap(), LEASE_DEFAULT).await {
            while leadership.is_valid() {
                let before = node.kv().get("token").await;
                let written = node.kv().put("token", leadership.token().to_string()).await;
                trace(began, &node, ("leads", leadership.token(), before, written));
                sleep(ms(700)).await;
            }
        }
    });
}

#[tokio::test(start_paused = true)]
async fn a_random_history_ends_in_one_cluster() {
    let mut rng = Rng::with_seed(RandomState::new().hash_one(()));
    let (cluster, began) = (Cluster::new(HOSTS), Instant::now());
    let mut steps = [0, 1, 2, 3, 4, 5].repeat(2);
    rng.shuffle(&mut steps);
    for host in cluster.hosts() {
        start(host, began).await;
    }
    cluster.converged(secs(2)).await.unwrap();
    for step in steps {
        let (n, pause) = (rng.usize(..HOSTS), ms(rng.u64(..12_000)));
        match step {
            0 => cluster[n].kill().await,
            1 => cluster[n].power_off().await,
            2 => cluster[n].stop().await,
            3 => cluster.cut_off([n, rng.usize(..HOSTS)]),
            4 => cluster.faults().set_loss(0.3 * rng.f64()),
            _ => cluster.heal(),
        }
        sleep(pause).await;
        if cluster[n].running().is_none() {
            start(&cluster[n], began).await;
        }
    }
    cluster.heal();
    cluster.converged(secs(40)).await.unwrap();
    for node in cluster.nodes() {
        trace(
            began,
            &node,
            (node.stats().bytes_sent, node.view().fingerprint()),
        );
    }
}

#[test]
fn one_seed_gives_one_trace_and_another_seed_another() {
    // All run at once, so that they disturb each other's timing.
    let runs = [1, 1, 1, 2, 2, 2, 3, 3].map(|seed: u8| {
        Command::new(format!("{TOOLS}/replay"))
            .arg(env::current_exe().unwrap())
            .args(["replay::a_random_history", "--nocapture"])
            .env("TESTS_SEED", seed.to_string())
            .env_remove("TESTS_SEEDS")
            .stdout(Stdio::piped())
            .spawn()
            .map(|run| (seed, run))
            .unwrap()
    });
    let traces = runs.map(|(seed, run)| {
        let output = run.wait_with_output().unwrap();
        let trace = lines(&output, "trace ");
        assert!(output.status.success(), "seed {seed}");
        for word in ["MemberFailed", "MemberLeft", "leads"] {
            assert!(trace.iter().any(|line| line.contains(word)), "no {word}");
        }
        (seed, trace)
    });
    for ((seed, trace), (next_seed, next)) in traces.iter().zip(&traces[1..]) {
        let difference = trace.iter().zip(next).find(|(one, other)| one != other);
        assert_eq!(
            trace == next,
            seed == next_seed,
            "seed {seed}: {difference:#?}"
        );
    }
}

/// The rest of each line of the standard output that contains `marker`.
fn lines(output: &Output, marker: &str) -> Vec<String> {
    let text = String::from_utf8_lossy(&output.stdout);
    let found = text.lines().filter_map(|line| line.split_once(marker));
    found.map(|(_, rest)| rest.to_owned()).collect()
}

/// The guide's code block that contains `text`, without its first line.
fn block(text: &str) -> &'static str {
    let mut blocks = GUIDE.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(text)).expect(text);
    block.split_once('\n').unwrap().1
}

/// The application stands in for one with a cluster, which would take minutes to build.
#[test]
fn the_guides_commands_replay_a_failure_and_seed_nothing_but_tests() {
    const PROGRAM: &str = r#"
        fn main() {
            use std::hash::{BuildHasher, RandomState};
            println!("random: {}", RandomState::new().hash_one(()));
        }
        #[test]
        fn the_leader_fails_over() {
            main();
            assert_ne!(std::env::var("TESTS_SEED").unwrap(), "17");
        }"#;
    let folder = tempfile::tempdir().unwrap();
    let (app, checkout) = (folder.path().join("an app"), folder.path().join("convoke"));
    std::os::unix::fs::symlink(Path::new(TOOLS).join(".."), checkout).unwrap();
    let package = "[package]\nname = 'app'\nedition = '2024'\n".to_owned();
    for (path, text) in [
        ("src/main.rs", PROGRAM),
        ("Cargo.toml", &(package + block("opt-level"))),
        (".cargo/config.toml", block("[alias]")),
    ] {
        fs::create_dir_all(app.join(path).parent().unwrap()).unwrap();
        fs::write(app.join(path), text).unwrap();
    }
    let run = |line: &str| {
        let mut shell = Command::new("sh");
        let of_cargo = env::vars_os().map(|(variable, _)| variable);
        for variable in of_cargo.filter(|it| it.to_string_lossy().starts_with("CARGO_TARGET_")) {
            shell.env_remove(variable);
        }
        for variable in ["TESTS_SEED", "TESTS_SEEDS", "TESTS_COMMAND"] {
            shell.env_remove(variable);
        }
        shell.args(["-c", line]).current_dir(&app).output().unwrap()
    };
    let commands = block("$ cargo replay").lines();
    let commands = Vec::from_iter(commands.map(|line| line.strip_prefix("$ ").unwrap()));
    let [copy, once, many, replay] = commands[..] else {
        panic!("{commands:?}")
    };
    for output in [copy, once].map(run) {
        assert!(output.status.success(), "{output:?}");
    }
    let (found, replayed) = (run(many), run(&format!("cd src && {replay}")));
    let advice = String::from_utf8_lossy(&found.stderr);
    assert!(
        advice.contains(&format!("To replay: {replay}\n")),
        "{found:?}"
    );
    let random = |output: &Output| lines(output, "random: ").pop().unwrap();
    assert!(!replayed.status.success() && random(&replayed) == random(&found));

    let [one, other] = ["TESTS_SEED=17 cargo run"; 2].map(run);
    assert_ne!(random(&one), random(&other));
}
