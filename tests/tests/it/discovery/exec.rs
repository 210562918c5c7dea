//! The exec strategy: a program prints the seeds.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::discovering::{die_and_find_each_other_again, start_at_once};
use convoke_tests::{Fleet, Launch, Node, eventually};

fn launch(fleet: &Fleet, n: u8, command: &str) -> Launch {
    let launch = fleet.launch(n).args(&["--discovery", "exec"]);
    launch.env("CONVOKE_CLUSTER_EXEC_COMMAND", command)
}

#[track_caller]
fn wait_for_status(node: &Node, text: &str) -> String {
    eventually(&format!("the status has {text:?}"), || {
        let status = node.convoke(&["cluster", "status"]).stdout;
        status.contains(text).then(|| status.clone()).ok_or(status)
    })
}

#[test]
fn an_empty_answer_forms_a_cluster_only_with_the_setting_that_the_node_names() {
    let mut node = launch(&Fleet::new(), 1, "true").start();
    node.wait_for_log(&["discovery found no seeds"]);
    node.wait_for_log(&["set cluster.expect = 1"]);
    let health = node.convoke(&["health", "--wait", "1s"]);
    health.expect_complaint(&["met 1, need 2", "set cluster.expect = 1"]);
    node.terminate();
    node.restart_as(|launch| launch.env("CONVOKE_CLUSTER_EXPECT", "1"));
    node.convoke(&["health", "--wait", "30s"]).expect_code(0);
}

#[test]
fn nodes_form_a_cluster_from_printed_addresses() {
    let fleet = Fleet::new();
    let command = format!("echo {} {}", fleet.address(9), fleet.address(1));
    let launches = (1..=3).map(|n| launch(&fleet, n, &command));
    let launches = launches.map(|it| it.env("CONVOKE_CLUSTER_EXEC_PORT", "4371"));
    let mut nodes = start_at_once(launches.collect());
    die_and_find_each_other_again(&mut nodes);
}

#[test]
fn failures_show_in_the_status_until_the_program_works() {
    let fleet = Fleet::new();
    let cases = [
        ("/no/such/program", "cannot run /no/such/program"),
        (
            "sh -c 'echo denied >&2; exit 3' hunter2",
            "exit status: 3: denied",
        ),
        ("echo $HOME", "printed \"$HOME\""),
        ("head -c 2000000 /dev/zero", "printed more than"),
        ("cat seeds", "seeds: No such file"),
    ];
    let nodes = (1..).zip(cases).map(|(n, (command, reason))| {
        let node = launch(&fleet, n, command).start();
        let status = wait_for_status(&node, reason);
        assert!(
            status.contains("FAILING") && !status.contains("hunter2"),
            "{status}"
        );
        node.wait_for_metric("convoke_discovery_failing", 1..=1);
        node
    });
    let nodes: Vec<_> = nodes.collect();
    let list = format!("# Seeds\r\n{} # the first\r\n", fleet.name(1));
    fs::write(fleet.folder().join("seeds"), list).unwrap();
    Node::wait_until_one(&[&nodes[0], &nodes[4]]);
    nodes[4].wait_for_metric("convoke_discovery_failing", 0..=0);

    let unset = launch(&fleet, 9, "").run_to_end();
    unset
        .expect_code(78)
        .expect_complaint(&["cluster.exec.command"]);
}

#[test]
fn a_failure_names_its_cause() {
    let fleet = Fleet::new();
    let cases = [
        (
            "#!/bin/sh\necho why >&2; sleep 900",
            "killed after 2.0s: why",
        ),
        ("#!/bin/sh\nseq 5000 >&2; echo denied >&2; exit 1", "denied"),
        ("#!/bin/sh\r\ntrue\r\n", "from CRLF to LF"),
        (
            "#!/no/shell -e\n",
            "interpreter \"/no/shell\" was not found",
        ),
    ];
    for (n, (script, reason)) in (1..).zip(cases) {
        let file = fleet.folder().join(format!("seeds{n}"));
        fs::write(&file, script).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        let launch = launch(&fleet, n, &format!("./seeds{n}"));
        let node = launch.env("CONVOKE_CLUSTER_EXEC_TIMEOUT", "2s").start();
        wait_for_status(&node, reason);
    }
}

#[test]
fn too_much_output_ends_the_program_before_its_time_limit() {
    let launch = launch(
        &Fleet::new(),
        1,
        "sh -c 'head -c 2000000 /dev/zero; sleep 900'",
    );
    let node = launch.env("CONVOKE_CLUSTER_EXEC_TIMEOUT", "10m").start();
    wait_for_status(&node, "killed; printed more than 1048576 bytes");
}

#[test]
fn a_hanging_program_ends_at_its_time_limit_or_with_the_agent() {
    let fleet = Fleet::new();
    for (n, timeout) in [(1, "2s"), (2, "10m"), (3, "10m")] {
        let command = format!("sh -c 'sleep 900 & echo $! >> pid{n}; wait'");
        let launch = launch(&fleet, n, &command);
        let mut node = launch.env("CONVOKE_CLUSTER_EXEC_TIMEOUT", timeout).start();
        let pid = eventually("the program runs", || {
            let pids = fs::read_to_string(fleet.folder().join(format!("pid{n}")));
            let pids = pids.unwrap_or_default();
            pids.split_once('\n')
                .map(|(first, _)| first.to_owned())
                .ok_or(pids.clone())
        });
        match n {
            1 => drop(wait_for_status(&node, "killed after 2.0s")),
            2 => assert_eq!(node.terminate().0, Some(0)),
            _ => node.kill(),
        }
        let log = node.log();
        assert!(
            !log.contains("timed out") && !log.contains("no seeds"),
            "{log}"
        );
        assert!(n == 1 || !log.contains("discovery failed"), "{log}");
        eventually("its child has ended", || {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            (stat.is_empty() || stat.contains(") Z ")).ok_or(stat)
        });
    }
}

#[test]
fn a_long_list_is_shortened_only_on_a_terminal() {
    let fleet = Fleet::new();
    let seeds = Vec::from_iter((100..220).map(|n| fleet.address(n).to_string()));
    let node = launch(&fleet, 1, &format!("echo {}", seeds.join(" "))).start();
    let piped = node.convoke(&["cluster", "discovery", "run"]).stdout;
    assert!(
        seeds.iter().all(|it| piped.matches(it).count() >= 2),
        "{piped}"
    );

    let command = node.command(&["cluster", "discovery", "run"]);
    let words = [command.get_program()]
        .into_iter()
        .chain(command.get_args());
    let line = Vec::from_iter(words.map(|word| format!("'{}'", word.display()))).join(" ");
    let mut script = std::process::Command::new("script");
    script
        .args(["-qec", &line, "/dev/null"])
        .env_clear()
        .env("PATH", "/usr/bin:/bin");
    script.envs(
        command
            .get_envs()
            .filter_map(|(key, value)| Some((key, value?))),
    );
    let shown = convoke_tests::run(&mut script).stdout;
    assert_eq!(shown.matches("and 100 more").count(), 2, "{shown}");
    assert!(shown.lines().count() < 30, "{shown}");
}

#[test]
fn empty_output_names_the_program_without_its_arguments() {
    let node = launch(&Fleet::new(), 1, "true hunter2").start();
    node.wait_for_log(&["INFO", "found no seeds", "the output of true"]);
    let run = node.convoke(&["cluster", "discovery", "run"]).stdout;
    assert!(run.contains("Source: the output of true"), "{run}");
    assert!(!(run + &node.log()).contains("hunter2"));
}
