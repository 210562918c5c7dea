//! A program that embeds nodes under a plain `#[tokio::main]` outlasts a lack of threads.

use std::path::Path;
use std::process::{self, Command};
use std::{env, panic};

use convoke::elections::LEASE_DEFAULT;
use convoke::{Health, Node, Options, Peer, Secret};
use convoke_tests::{Fleet, TIMEOUT, eventually, run_within};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::{PLENTY, setpriv, threads};

const USER: u32 = 59_008;
/// The program's node names. The test runs itself as the program, with this variable.
const NAMES: &str = "TESTS_EMBEDDED_NAMES";
const DONE: &str = "the program has finished";

#[test]
fn a_plain_tokio_program_outlasts_a_lack_of_threads() {
    if let Ok(names) = env::var(NAMES) {
        return program(&names);
    }
    let fleet = Fleet::new();
    let (_crate, module) = module_path!().split_once("::").unwrap();
    let test = format!("{module}::a_plain_tokio_program_outlasts_a_lack_of_threads");
    let wrapper = setpriv(USER);
    let mut words = wrapper.split_whitespace();
    let mut command = Command::new(words.next().unwrap());
    command
        .args(words)
        .arg(env::current_exe().unwrap())
        .args(["--exact", &test, "--nocapture"])
        .env(NAMES, [1, 2, 3].map(|n| fleet.name(n)).join(" "))
        .current_dir(fleet.folder());
    let ran = run_within(&mut command, TIMEOUT);
    ran.expect_code(0);
    assert!(ran.stdout.contains(DONE), "{}", ran.stdout);
}

#[tokio::main]
#[expect(clippy::print_stdout, reason = "the test reads it")]
async fn program(names: &str) {
    // Like `panic = "abort"`, this also fails on a panic that would be caught.
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        print(panic);
        process::exit(101);
    }));
    let before = threads(process::id());
    let secret = Secret::generate();
    let options = |name: &str| Options {
        data_dir: Some(name.into()),
        ..Options::new(name.parse().expect("a name"), secret.clone())
    };
    let names: Vec<_> = names.split(' ').collect();
    let first = Node::start(options(names[0])).await.expect("it starts");
    let second = Node::start(options(names[1])).await.expect("it starts");
    let seed = Peer::Address(first.gossip_address());
    second.join(&seed).await.expect("it joins");
    use_services(&first, &second, "before").await;
    // Tokio's pool has no thread left by then, and each node has one.
    wait_for_threads(before + 2);

    limit_threads(1);
    use_services(&first, &second, "during").await;
    let by_name = "app@localhost".parse().expect("a peer");
    let failed = second.join(&by_name).await.expect_err("it needs a lookup");
    assert!(failed.to_string().contains("thread"), "{failed}");
    let refused = Node::start(options(names[2])).await;
    let refused = refused.expect_err("it needs a thread");
    assert!(refused.is_temporary(), "{refused}");

    limit_threads(PLENTY);
    let third = Node::start(options(names[2])).await.expect("it starts");
    third.join(&seed).await.expect("it joins");
    use_services(&first, &third, "after").await;
    let nodes = [first, second, third];
    for node in &nodes {
        assert!(is_locked(node), "{node:?}");
        node.shutdown().await;
        assert_eq!(node.health(), Health::Stopped);
    }
    wait_for_threads(before);
    println!("{DONE}");
}

/// Writes each kind of file, and wins an election, which needs the stored votes of both nodes.
async fn use_services(node: &Node, peer: &Node, round: &str) {
    assert!(node.ready().await && peer.ready().await);
    node.kv().put("round", round).await.expect("it is stored");
    let tags = node.update_tags([("round", Some(round))]);
    tags.await.expect("it is stored");
    peer.flush().await.expect("it is stored");
    let election = round.parse().expect("a name");
    let campaign = peer.campaign(&election, LEASE_DEFAULT);
    drop(campaign.await.expect("it wins"));
}

fn is_locked(node: &Node) -> bool {
    let lock = Path::new(&node.name().to_string()).join("lock");
    let lock = std::fs::File::open(lock).expect("it exists");
    lock.try_lock().is_err()
}

/// Blocks only the main task: the nodes run on the runtime's workers.
fn wait_for_threads(expected: usize) {
    eventually(&format!("it has {expected} threads"), || {
        let count = threads(process::id());
        (count == expected).ok_or(count.to_string())
    });
}

fn limit_threads(count: u32) {
    let limit = Rlimit {
        current: Some(count.into()),
        ..getrlimit(Resource::Nproc)
    };
    setrlimit(Resource::Nproc, limit).expect("it is below the hard limit");
}
