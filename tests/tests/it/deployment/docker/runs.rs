//! Runs the commands and files as printed, under a real engine.

use std::fs;

use convoke_tests::{Status, artifact, eventually, require};

use super::engine::Engine;
use super::{IMAGE, commands, section};
use crate::deployment::{file, text};

const COMPOSE: &str = "docker compose -f cli/deploy/compose.yaml";

#[test]
#[ignore = "long: needs a Docker engine"]
fn the_commands_of_the_readme_show_a_cluster_and_a_crash() {
    require("curl");
    let engine = Engine::with_image();
    check_out(&engine);
    let [up, members, dashboard, kill, down] = readme();
    engine.expect(&up);
    eventually("three members are listed", || {
        let listed = engine.expect(&members);
        let is_whole = listed.matches(" alive ").count() == 3;
        is_whole.ok_or(listed)
    });

    let link = engine.expect(&dashboard);
    let (page, token) = link.split_once("#token=").expect(&link);
    assert!(
        engine
            .expect(&format!("curl -fsS {page}"))
            .contains("<html")
    );
    let request = format!("curl -fsS {page}v1/members");
    engine.shell(&request).expect_complaint(&["401"]);
    let listed = engine.expect(&format!("{request} -H 'Authorization: Bearer {token}'"));
    assert!(listed.contains("convoke@node1"), "{listed}");

    engine.expect(&kill);
    wait_until_failed(&engine, "convoke@node3");
    engine.expect(&down);
    assert_eq!(engine.expect("docker ps -aq; docker volume ls -q"), "");
}

#[test]
#[ignore = "long: needs a Docker engine"]
fn the_shipped_file_keeps_its_cluster_and_keys_through_faults_and_recreation() {
    let engine = Engine::with_image();
    check_out(&engine);
    let compose = |arguments: &str| engine.expect(&format!("{COMPOSE} {arguments}"));
    compose("up --wait");
    compose("exec node1 convoke kv put kept 0");
    wait_for_cluster(&engine, 3);
    wait_for_key(&engine, "0");

    let network = |verb| format!("docker network {verb} convoke_default convoke-node3-1");
    let faults = [
        (
            format!("{COMPOSE} kill node3"),
            format!("{COMPOSE} start node3"),
        ),
        (
            format!("{COMPOSE} pause node3"),
            format!("{COMPOSE} unpause node3"),
        ),
        (network("disconnect"), network("connect")),
    ];
    for (n, (fault, repair)) in (1..).zip(faults) {
        engine.expect(&fault);
        wait_until_failed(&engine, "convoke@node3");
        compose(&format!("exec node1 convoke kv put kept {n}"));
        engine.expect(&repair);
        wait_for_cluster(&engine, 3);
        wait_for_key(&engine, &n.to_string());
    }

    for steps in [&["down", "up --wait"][..], &["up --wait --force-recreate"]] {
        let former = compose("ps -q");
        for step in steps {
            compose(step);
        }
        assert!(compose("ps -q").lines().all(|id| !former.contains(id)));
        wait_for_cluster(&engine, 3);
        wait_for_key(&engine, "3");
    }

    compose("down -v");
    compose("up --wait");
    expect_no_key(&engine);
}

/// The real `Containerfile` needs base images from a registry.
#[test]
#[ignore = "long: needs a Docker engine"]
fn the_shipped_file_builds_the_image_only_if_it_is_missing() {
    let engine = Engine::start();
    check_out(&engine);
    let stand_in = r#"FROM busybox
COPY . /source
RUN printf '#!/bin/sh\n[ $1 = health ] || exec sleep 1000\n' >/bin/convoke && chmod +x /bin/convoke
STOPSIGNAL SIGKILL
ENTRYPOINT ["/bin/convoke"]
"#;
    let containerfile = engine.folder().join("cli/deploy/Containerfile");
    fs::write(&containerfile, stand_in).unwrap();
    engine.expect(
        "mkdir target; touch Cargo.toml cli/Cargo.toml cli/http.token target/convoke secret",
    );

    let [up, .., down] = readme();
    let first = engine.shell(&up);
    let output = format!("{}{}", first.expect_code(0).stdout, first.stderr);
    assert!(!output.contains("Pull"), "{output}");
    let images = engine.expect("docker ps --format '{{.Image}}'");
    assert_eq!(images, [IMAGE; 3].join("\n"));
    let context = engine.expect("docker exec convoke-node2-1 find /source -type f | sort");
    assert_eq!(context, "/source/Cargo.toml\n/source/cli/Cargo.toml");

    engine.expect(&down);
    fs::write(&containerfile, "FROM busybox\nRUN false\n").unwrap();
    engine.expect(&up);
}

#[test]
#[ignore = "long: needs a Docker engine"]
fn the_substitutes_read_and_delete_files() {
    let engine = Engine::with_image();
    check_out(&engine);
    let [up, _, dashboard, ..] = readme();
    engine.expect(&up);
    let [read, delete] = recipe("Reading and deleting files");
    let link = engine.expect(&dashboard);
    assert_eq!(link.split("#token=").nth(1), Some(&*engine.expect(&read)));

    engine.expect(&format!(
        "docker run -d --name old --hostname old --volumes-from convoke-node1-1 {IMAGE} start --node-name convoke@old
        docker exec old convoke health --wait 2m
        docker stop old"
    ));
    let nodes = "docker exec convoke-node1-1 sh -c 'cd /var/lib/convoke; echo convoke@*'";
    let running = "convoke@node1 convoke@node2 convoke@node3";
    assert_eq!(engine.expect(nodes), format!("{running} convoke@old"));
    engine.expect(&delete);
    assert_eq!(engine.expect(nodes), running);
}

#[test]
#[ignore = "long: needs a Docker engine"]
fn containers_form_a_cluster_without_compose() {
    let engine = with_secret();
    let [network, on_one_host, on_host_network] = recipe("Without Compose");
    engine.expect(&network);
    engine.expect(&on_one_host);
    wait_for_cluster(&engine, 3);
    let logs = engine.expect("for name in web1 web2 web3; do docker logs $name 2>&1; done");
    assert!(!logs.contains("127.0.0.1:437"), "{logs}");
    engine.expect("docker rm --force web1 web2 web3");

    start_second_host(&engine);
    let prose = section("Without Compose");
    let (_, variant) = prose.split_once("To stay on a bridge").expect("a variant");
    let spans: Vec<&str> = variant.split('`').skip(1).step_by(2).collect();
    let published = format!(
        "{} {}",
        on_host_network.replace(spans[0], spans[1]),
        spans[2]
    );
    for command in [on_host_network, published] {
        engine.expect(&command);
        eventually("the two hosts form a cluster", || {
            expect_whole(&engine, "convoke", 2)
        });
        // This call crosses the RPC port, towards the container.
        let diagnosis = engine.expect(&format!("{} diagnose convoke@10.0.0.1", second_host()));
        assert!(diagnosis.contains("10.0.0.1:5370"), "{diagnosis}");
        engine.expect("docker stop convoke; docker rm convoke");
    }
}

/// The README's commands for Compose.
fn readme() -> [String; 5] {
    let mut commands = commands(&text("../../README.md"));
    commands.retain(|command| command.starts_with("docker "));
    commands.try_into().expect("the test runs every command")
}

/// The commands under a heading of the deployment page.
fn recipe<const N: usize>(heading: &str) -> [String; N] {
    let commands = commands(&section(heading));
    commands.try_into().expect("the test runs every command")
}

/// Copies the files of a checkout that Compose reads. A build fails until a test adds a `Containerfile`.
fn check_out(engine: &Engine) {
    fs::create_dir_all(engine.folder().join("cli/deploy")).expect("the folder is writable");
    for path in [".dockerignore", "cli/deploy/compose.yaml"] {
        fs::copy(file("../..").join(path), engine.folder().join(path)).expect(path);
    }
}

fn with_secret() -> Engine {
    let engine = Engine::with_image();
    // Many desktops have this mask, which makes a new file writable by its group.
    let steps = commands(&section("Mounting the secret"));
    engine.expect(&format!("umask 002\n{}", steps.join("\n")));
    engine
}

/// The `convoke` command of the host 10.0.0.2.
fn second_host() -> String {
    let program = artifact("convoke");
    // Root would otherwise keep its state in the machine's /var/lib/convoke.
    let state = "XDG_STATE_HOME=$HOME/.local/state";
    format!("env {state} ip netns exec second '{}'", program.display())
}

/// Starts a node outside Docker, on the network of the engine's host. It ends with the engine.
fn start_second_host(engine: &Engine) {
    engine.expect(&format!(
        "ip netns add second
        ip link add second up master uplink type veth peer name eth0 netns second
        ip -n second -batch - <<<$'link set lo up\\nlink set eth0 up\\naddress add 10.0.0.2/24 dev eth0'
        install -D -m 600 private/secret .config/convoke/secret
        setsid -f {} start --node-name convoke@10.0.0.2 --seed 10.0.0.1 >second.log 2>&1",
        second_host()
    ));
}

fn status(engine: &Engine, container: &str) -> Result<Status, String> {
    let command = format!("docker exec {container} convoke cluster status --json");
    Ok(serde_json::from_str(&engine.attempt(&command)?).expect("it is JSON"))
}

/// Fails unless the container's node is ready, and has `size` running members that all vote.
fn expect_whole(engine: &Engine, container: &str, size: usize) -> Result<(), String> {
    let status = status(engine, container)?;
    if status.running_nodes.len() != size || status.cluster.voting.voters != size {
        return Err(format!("{status:?}"));
    }
    engine.attempt(&format!("docker exec {container} convoke health"))?;
    Ok(())
}

/// Waits until the running containers are one cluster of this size.
#[track_caller]
fn wait_for_cluster(engine: &Engine, size: usize) {
    let containers = engine.containers();
    assert_eq!(containers.len(), size, "{containers:?}");
    eventually("the containers form one cluster", || {
        (containers.iter()).try_for_each(|container| expect_whole(engine, container, size))
    });
}

#[track_caller]
fn wait_until_failed(engine: &Engine, name: &str) {
    eventually("the first node reports the failure", || {
        let status = status(engine, "convoke-node1-1")?;
        let has_failed = status.stopped_nodes == [name] && status.cluster.quorum;
        has_failed.ok_or(format!("{status:?}"))
    });
}

#[track_caller]
fn wait_for_key(engine: &Engine, value: &str) {
    for container in engine.containers() {
        eventually("every node has the key", || {
            let found = engine.attempt(&format!("docker exec {container} convoke kv get kept"))?;
            (found == value).ok_or(found)
        });
    }
}

#[track_caller]
fn expect_no_key(engine: &Engine) {
    for container in engine.containers() {
        let found = engine.shell(&format!("docker exec {container} convoke kv get kept"));
        found.expect_complaint(&["has no value"]);
    }
}
