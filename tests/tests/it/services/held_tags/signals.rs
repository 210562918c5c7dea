//! A command under `run` or `lead` gets its signals as under a service manager.

use std::fs;
use std::net::{TcpStream, UdpSocket};
use std::process::Command;

use convoke_tests::server::Haproxy;
use convoke_tests::{Fleet, Node, eventually, require};
use rustix::process::Signal;

use super::{SERVICE, run, wait_for_tags};
use crate::monitoring::top::Terminal;
use crate::services::elections::{Process, is_running, wait_until_gone, wrapped};
use crate::upgrades::rolling::released_binary;

pub(super) const WRAPPERS: [&str; 2] =
    ["run --tag role=web --stop-delay 0", "lead job --lease 60s"];
/// Keeps a shell running, and lets it handle signals at once.
const IDLE: &str = "sleep 600 & echo pid $!; while :; do wait; sleep 0.1; done";

pub(super) fn single(fleet: &Fleet) -> Node {
    fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "1").start()
}

fn wrap(node: &Node, wrapper: &str, script: &str) -> Process {
    let mut command = node.command(&Vec::from_iter(wrapper.split(' ')));
    Process::start(command.args(["--", "sh", "-c", script]))
}

#[test]
fn reload_and_log_signals_spare_the_workers_and_wrapper_scripts_still_stop() {
    let node = single(&Fleet::new());
    for wrapper in WRAPPERS {
        let script = format!("for s in HUP USR1 USR2; do trap \"echo got $s\" $s; done; {IDLE}");
        let server = wrap(&node, wrapper, &script);
        let worker = server.number("pid", 0);
        for (signal, name) in [
            (Signal::HUP, "HUP"),
            (Signal::USR1, "USR1"),
            (Signal::USR2, "USR2"),
        ] {
            server.signal(signal);
            server.wait_for(&format!("got {name}"));
        }
        assert!(is_running(worker), "{wrapper}");
        server.signal(Signal::TERM);
        wait_until_gone(worker);

        // The shell runs its trap only when the server below it has ended.
        let script = format!("trap 'exit 7' TERM; sh -c '{SERVICE}'; exit 1");
        for (signal, code) in [(Signal::TERM, 7), (Signal::HUP, 129)] {
            let mut shell = wrap(&node, wrapper, &script);
            let server = shell.number("pid", 0);
            shell.signal(signal);
            assert_eq!(shell.exit_code(), Some(code), "{wrapper}");
            assert!(!is_running(server));
        }
    }
}

#[test]
fn a_script_that_ignores_sighup_lets_its_server_reload_but_not_the_workers() {
    let node = single(&Fleet::new());
    // A shell cannot catch a signal that it has inherited as ignored.
    let server = format!("trap \"echo reloaded\" HUP; {IDLE}");
    let script = format!("trap '' HUP; env --default-signal=HUP sh -c '{server}'; exit 1");
    for wrapper in WRAPPERS {
        let web = wrap(&node, wrapper, &script);
        let worker = web.number("pid", 0);
        web.signal(Signal::HUP);
        web.wait_for("reloaded");
        assert!(is_running(worker), "{wrapper}");
    }
}

#[test]
fn the_stop_signal_replaces_sigterm_and_sigquit_withdraws_the_tags_first() {
    let node = single(&Fleet::new());
    let script = "trap 'exit 3' QUIT; echo pid $$; while :; do sleep 0.1; done";
    let mut web = run(&node, "--tag role=web --stop-delay 1h", script);
    let command = web.number("pid", 0);
    wait_for_tags(&node, &node, "role=web");
    web.signal(Signal::QUIT);
    wait_for_tags(&node, &node, "");
    assert!(is_running(command));
    web.signal(Signal::QUIT);
    assert_eq!(web.exit_code(), Some(3));

    // The signal ends the outer shell. The server must finish without a SIGTERM.
    let server =
        r#"trap "sleep 0.5; echo finished; exit" USR1; echo pid $$; while :; do sleep 0.1; done"#;
    let cases = [Signal::TERM, Signal::USR1].map(|signal| WRAPPERS.map(|it| (it, signal)));
    for (wrapper, signal) in cases.concat() {
        let wrapper = format!("{wrapper} --stop-signal SIGusr1");
        let mut web = wrap(&node, &wrapper, &format!("sh -c '{server}'; exit 1"));
        web.number("pid", 0);
        web.signal(signal);
        assert_eq!(web.exit_code(), Some(128 + Signal::USR1.as_raw()));
        assert!(web.output().contains("finished"), "{}", web.output());
    }
    let refused = node.convoke(&["lead", "job", "--stop-signal", "STOP", "--", "true"]);
    refused.expect_code(2).expect_complaint(&["one of TERM"]);
}

/// HAProxy keeps the agent's side of a stream open after the client has closed it. `run` ends the hold
/// with `DELETE`.
#[test]
fn behind_a_proxy_the_tags_go_before_the_command_also_with_a_released_agent() {
    let (fleet, released) = (Fleet::new(), released_binary());
    for (n, binary) in [(1, None), (2, Some(&*released))] {
        let node = fleet.launch(n).binary(binary).start();
        let address = format!("{}:9000", fleet.address(n));
        let proxy = Haproxy::start(&format!(
            "listen api\n mode http\n timeout connect 1h\n timeout client 1h\n timeout server 1h\n \
             bind {address}\n server agent {}\n",
            node.http_address()
        ));
        eventually("HAProxy listens", || {
            TcpStream::connect(&address).map_err(|_| proxy.log())
        });
        let start = |script| {
            let line = format!("--url {address} run --tag role=web --ttl 1h --stop-delay 1h --");
            let mut command = fleet.command(&Vec::from_iter(line.split(' ')));
            command.env("CONVOKE_TOKEN", node.http_token());
            Process::start(command.args(["sh", "-c", script]))
        };
        let web = start(SERVICE);
        wait_for_tags(&node, &node, "role=web");
        web.signal(Signal::TERM);
        web.wait_for("withdrew the tags");
        assert_eq!(node.api().get("/v1/tags").unwrap(), "{}");
        assert!(is_running(web.number("pid", 0)));
    }
}

#[test]
fn in_tmux_a_background_command_that_reads_the_terminal_continues_after_fg() {
    let fleet = Fleet::new();
    let node = single(&fleet);
    let mut shell = Command::new("bash");
    let convoke = node.command(&[]);
    let variables = convoke
        .get_envs()
        .filter_map(|(key, value)| Some((key, value?)));
    shell.args(["--norc", "-i"]).envs(variables);
    let terminal = Terminal::start(&fleet, shell.env("C", convoke.get_program()));
    for (index, wrapper) in WRAPPERS.iter().enumerate() {
        let file = fleet.folder().join(format!("pid{index}"));
        let script = format!("echo $$ > {}; read it; echo got $it", file.display());
        terminal.press(&[&format!("$C {wrapper} -- sh -c '{script}' &"), "Enter"]);
        let wait_for_state = |state: &str| {
            eventually(&format!("the command is in state {state}"), || {
                let id = fs::read_to_string(&file).unwrap_or_default();
                let stat = fs::read_to_string(format!("/proc/{}/stat", id.trim()));
                let (stat, field) = (stat.unwrap_or_default(), format!(") {state} "));
                (!id.is_empty() && stat.contains(&field)).ok_or(stat)
            });
        };
        wait_for_state("T");
        terminal.press(&[
            "fg; echo ended $?-$((40 + ",
            &index.to_string(),
            "))",
            "Enter",
        ]);
        // While the shell edits a line, the terminal does not turn Enter into a newline.
        wait_for_state("S");
        terminal.press(&[&format!("line{index}"), "Enter"]);
        terminal.shows(&format!("got line{index}"));
        terminal.shows(&format!("ended 0-4{index}"));
    }
}

#[test]
fn a_name_lookup_that_hangs_does_not_delay_the_exit() {
    require("namespaces");
    let fleet = Fleet::new();
    let node = fleet.start(1);
    // One lookup takes 450 s, which is longer than any wait of a test.
    let ip = fleet.address(9);
    let _silent = UdpSocket::bind((ip, 53)).unwrap();
    let resolver = format!("nameserver {ip}\n").repeat(3) + "options timeout:30 attempts:5\n";
    let file = fleet.folder().join("resolv.conf");
    fs::write(&file, resolver).unwrap();
    let mount = format!("mount --bind {file:?} /etc/resolv.conf && exec \"$@\"");
    let line = "run --tag role=web --check-http http://web.example/ --check-timeout 50ms \
                --check-failures 1 -- sh -c";
    let mut command = node.command(&Vec::from_iter(line.split(' ')));
    let unshare = ["unshare", "--mount", "sh", "-c", &mount, "sh"];
    let mut web = Process::start(&mut wrapped(&unshare, command.arg(SERVICE)));
    web.wait_for("timed out after 50ms");
    super::signal(web.number("pid", 0), Signal::TERM);
    assert_eq!(web.exit_code(), Some(143));
}
