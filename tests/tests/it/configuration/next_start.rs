//! What would stop an agent's next start shows while it still runs, and passing faults do not stop it.

use std::fs;
use std::net::{SocketAddr, TcpListener, UdpSocket};

use convoke_tests::Fleet;
use socket2::{Domain, Socket, Type};

use super::write;
use crate::monitoring::conditions::wait_for_warnings;
use crate::services::elections::Process;

const REFUSED: &[&str] = &["reload_refused"];

#[test]
fn a_refused_reload_is_a_condition_and_a_warning_until_the_file_is_corrected() {
    let fleet = Fleet::new();
    let configure = |text: &str| write(&fleet, "c.toml", text);
    configure("");
    let configured = fleet.launch(1).args(&["--config", "c.toml"]).start();
    let peer = fleet.start(2);
    peer.join(&configured.name);
    let warning = || {
        let run = configured.convoke(&["health", "--safe-to-stop", "--wait", "3m"]);
        let safe = format!("{} is safe to stop.\n", configured.name);
        assert_eq!(run.expect_code(0).stdout, safe);
        run.stderr
    };
    assert_eq!(warning(), "");
    // All but the first file are valid, and fail only at a start.
    for (text, cause) in [
        (
            "[node.checks.db]\ncommand = 'true'\nintervall = '5s'",
            "intervall",
        ),
        ("http.token_file = 'lost.token'", "lost.token"),
        ("dns.listen = '192.0.2.1'", "cannot listen on 192.0.2.1"),
        (
            "security.secret_file = 'lost.secret'",
            "lost.secret is gone",
        ),
    ] {
        configure(text);
        configured.reload();
        wait_for_warnings(&configured, REFUSED, REFUSED);
        configured.wait_for_status_line(&[REFUSED[0], cause]);
        assert!(warning().contains(cause));
        configure("");
        wait_for_warnings(&configured, REFUSED, &[]);
    }
    // A planned stop finds a mistake that was never reloaded.
    configure("cluster.nam = 'prod'");
    convoke_tests::eventually("the stop warns", || {
        let warning = warning();
        warning.contains("would not start again").ok_or(warning)
    });
}

#[test]
fn a_refused_reload_changes_nothing() {
    let fleet = Fleet::new();
    let configure = |text: &str| write(&fleet, "convoke.toml", text);
    let node = fleet.start(1);
    let tags = || node.convoke(&["tags", "list"]).stdout;
    let reload = |outcome: &str| {
        let count = || node.log().matches(outcome).count();
        let before = count();
        node.reload();
        convoke_tests::eventually(outcome, || (count() > before).ok_or(node.log()));
    };
    // A node without settings reloads as its file comes and goes.
    configure("");
    reload("configuration reloaded");
    fs::remove_file(fleet.folder().join("convoke.toml")).unwrap();
    reload("configuration reloaded");
    configure("node.tags.zone = 'north'");
    reload("configuration reloaded");

    fleet.convoke(&["ca", "init"]).expect_code(0);
    (fleet.convoke(&["ca", "issue", "other@h", "--out", "."])).expect_code(0);
    let wrong_name = "node.tags.zone = 'south'
        security = {mode = 'pki', ca = 'convoke-ca/ca.pem', cert = 'other@h.pem', key = 'other@h.key'}";
    let [set, held] = ["set", "held"].map(|key| format!("{key}={}", "x".repeat(300)));
    node.convoke(&["tags", "set", &set]).expect_code(0);
    let too_large = format!(
        "node.tags.zone = 'south'\nnode.checks.a = {{command = 'true', tags = ['{held}']}}"
    );
    for (text, cause) in [
        (&*too_large, "cannot apply node.checks"),
        ("", "convoke.toml is empty"),
        ("\u{feff}\r\n", "convoke.toml is empty"),
        ("node.tags.zone = 'south'\nhttp.token_file = 'lost'", "lost"),
        (wrong_name, "cannot apply the security settings"),
    ] {
        configure(text);
        reload("reload failed");
        node.wait_for_log(&["reload failed", cause]);
        assert!(tags().contains("north"), "{text}");
    }
    fs::remove_file(fleet.folder().join("convoke.toml")).unwrap();
    reload("convoke.toml is gone");
    wait_for_warnings(&node, REFUSED, REFUSED);
    assert!(tags().contains("north"));

    configure("# The defaults.");
    reload("configuration reloaded");
    assert!(!tags().contains("north"));
}

#[test]
fn the_check_of_this_host_fails_where_the_start_does() {
    let fleet = Fleet::new();
    write(&fleet, "convoke.toml", "http.token_file = 'lost.token'");
    for run in [
        fleet.convoke(&["config", "check"]),
        fleet.launch(1).run_to_end(),
    ] {
        run.expect_code(78).expect_complaint(&["lost.token"]);
    }
}

#[test]
fn the_start_waits_for_each_port_that_an_outgoing_connection_has_borrowed() {
    let fleet = Fleet::new();
    let server = TcpListener::bind((fleet.address(1), 0)).unwrap();
    let server = server.local_addr().map(|at| (server, at)).unwrap();
    for (key, port, kind) in [
        ("http.listen", 18083, Type::STREAM),
        ("dns.listen", 8600, Type::STREAM),
        ("dns.listen", 8601, Type::DGRAM),
        ("node.listen", 4390, Type::DGRAM),
        // The default RPC port.
        ("node.advertise", 5371, Type::DGRAM),
    ] {
        let address = SocketAddr::from((fleet.address(1), port));
        let client = Socket::new(Domain::IPV4, kind, None).unwrap();
        client.bind(&address.into()).unwrap();
        client.set_linger(Some(std::time::Duration::ZERO)).unwrap();
        client.connect(&server.1.into()).unwrap();
        let launch = fleet
            .launch(1)
            .args(&["--set", &format!("{key}={address}")]);
        let mut agent = Process::start(&mut launch.start_command());
        agent.wait_for(&format!("port {port} is in use by an outgoing connection"));
        if kind == Type::STREAM && key == "http.listen" {
            // A service manager retries this code.
            assert_eq!(agent.exit_code(), Some(75));
            agent = Process::start(&mut launch.start_command());
            agent.wait_for("waiting up to");
        }
        drop(client);
        agent.wait_for("is started");
        fleet.convoke(&["stop"]).expect_code(0);
    }
    // In the range that the kernel gives to clients, a socket that is not connected may be a client's.
    let client = UdpSocket::bind((fleet.address(1), 0)).unwrap();
    let listen = format!("node.listen={}", client.local_addr().unwrap());
    let agent = Process::start(&mut fleet.launch(1).args(&["--set", &listen]).start_command());
    agent.wait_for("waiting up to");
    drop(client);
    agent.wait_for("is started");
    fleet.convoke(&["stop"]).expect_code(0);
    // Another server is a mistake in the configuration.
    let other = UdpSocket::bind((fleet.address(1), 4391)).unwrap();
    let taken = format!("node.listen={}", other.local_addr().unwrap());
    let refused = fleet.launch(1).args(&["--set", &taken]).run_to_end();
    assert!(!refused.expect_code(78).stderr.contains("waiting"));
}

#[test]
fn run_and_lead_stop_their_command_and_fail_when_their_copy_of_the_token_is_stale() {
    let fleet = Fleet::new();
    let node = fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "1").start();
    let token = node.data_dir().join("http.service-token");
    fs::copy(&token, fleet.folder().join("copy")).unwrap();
    let start = |file: &str, words: &str| {
        let line = format!(
            "--url {} --token-file {file} {words} --",
            node.http_address()
        );
        let mut command = fleet.command(&Vec::from_iter(line.split(' ')));
        let script = "trap 'echo stopped gracefully; exit' TERM; echo running; sleep 600 & wait";
        let process = Process::start(command.args(["sh", "-c", script]));
        process.wait_for(if words == "lead held" {
            "waiting to lead"
        } else {
            "running"
        });
        process
    };
    let stale = ["run --tag a=1 --stop-delay 0s", "lead job"].map(|it| start("copy", it));
    let leader = Process::start(&mut node.command(&["lead", "held", "--", "sleep", "600"]));
    leader.wait_for("leading held");
    let mut standby = start("copy", "lead held");
    let current = start(token.to_str().unwrap(), "run --tag b=1");
    write(&fleet, "new", "0123456789abcdef0123456789abcdef");
    fs::rename(fleet.folder().join("new"), &token).unwrap();
    for mut process in stale {
        assert_eq!(process.exit_code(), Some(75), "{}", process.output());
        process.wait_for("stopped gracefully");
        process.wait_for("has refused the token");
    }
    assert_eq!(standby.exit_code(), Some(75));
    // A process that reads the agent's own file follows the rotation.
    (node.convoke(&["health", "--serving", "--tag", "b=1", "--wait", "3m"])).expect_code(0);
    assert!(!current.output().contains("stopped"));
}

/// The agent runs as `nobody`, and root changes its files.
mod unprivileged {
    use std::os::unix::fs::{MetadataExt as _, chown};

    use convoke_tests::http::Request;
    use convoke_tests::{eventually, run};

    use super::*;
    use crate::services::held_tags::users::{NOBODY, as_nobody};

    /// `convoke` with the unit's directories. The fleet's `state` is `/run/state`, and its `etc` is `/etc`.
    fn unit(fleet: &Fleet, args: &[&str]) -> std::process::Command {
        let [state, etc] = ["state", "etc"].map(|it| fleet.folder().join(it));
        for directory in [&state, &state.join("convoke"), &etc] {
            fs::create_dir_all(directory).expect("the folder is writable");
        }
        chown(state.join("convoke"), Some(NOBODY), Some(NOBODY)).expect("the test runs as root");
        let mut command = fleet.command(args);
        command
            .env("XDG_STATE_HOME", "/run/state")
            .env("XDG_CONFIG_HOME", "/run/state");
        command.env("XDG_RUNTIME_DIR", "/run/state/convoke");
        let prepare = format!(
            "mount -t tmpfs none /run && mkdir /run/state && mount --bind {state:?} /run/state && \
             mount --bind {etc:?} /etc"
        );
        as_nobody(&prepare, &command)
    }

    fn chmod(fleet: &Fleet, mode: &str, path: &str) {
        let mut chmod = std::process::Command::new("chmod");
        run(chmod.arg(mode).arg(fleet.folder().join(path))).expect_code(0);
    }

    fn wait_for_condition(fleet: &Fleet, words: &[&str]) {
        eventually(&format!("the status has {words:?}"), || {
            let status = run(&mut unit(fleet, &["cluster", "status"])).stdout;
            words.iter().all(|it| status.contains(it)).ok_or(status)
        });
    }

    #[test]
    fn the_advice_for_a_secret_of_another_user_lets_the_agent_read_it() {
        let fleet = Fleet::new();
        let file = fleet.folder().join("secret");
        write(&fleet, "secret", convoke::Secret::generate().to_text());
        for (mount, owner, group, mode, advised) in [
            ("ro", 1000, 1000, "664", "644"),
            ("ro", 1000, 1000, "600", "644"),
            ("ro", 1000, NOBODY, "660", "640"),
            ("ro", NOBODY, 1000, "666", "600"),
            ("rw", 1000, 1000, "644", "600"),
        ] {
            let read = || {
                let prepare = format!(
                    "mount -t tmpfs -o mode=755 none /run && touch /run/secret && \
                     mount --bind -o {mount} {file:?} /run/secret"
                );
                let command = fleet.command(&["secret", "fingerprint", "/run/secret"]);
                run(&mut as_nobody(&prepare, &command))
            };
            chown(&file, Some(owner), Some(group)).unwrap();
            chmod(&fleet, mode, "secret");
            let advice = read().expect_code(1).stderr.clone();
            assert_eq!(advice.contains("read-only"), mount == "rw", "{advice}");
            let command = advice.split('`').nth(1).expect(&advice);
            assert!(command.contains(&format!("chmod {advised}")), "{advice}");
            // A command without a file is for the host's.
            let script = match command.contains("/run/secret") {
                true => command.replace("/run/secret", "\"$0\""),
                false => format!("{command} \"$0\""),
            };
            let mut shell = std::process::Command::new("sh");
            run(shell.args(["-c", &script]).arg(&file)).expect_code(0);
            read().expect_code(0);
        }
    }

    #[test]
    fn the_check_fails_where_the_start_cannot_create_its_files() {
        let fleet = Fleet::new();
        for setting in ["node.data_dir", "security.secret_file"] {
            fs::create_dir_all(fleet.folder().join("etc/convoke")).unwrap();
            write(
                &fleet,
                "etc/convoke/convoke.toml",
                format!("{setting} = '/etc/convoke/new'"),
            );
            for command in [&["config", "check"][..], &["start"]] {
                run(&mut unit(&fleet, command))
                    .expect_code(78)
                    .expect_complaint(&["/etc/convoke"]);
            }
        }
    }

    #[test]
    fn a_closed_configuration_directory_is_never_taken_for_an_absent_file() {
        let fleet = Fleet::new();
        let start = || {
            let agent =
                Process::start(&mut unit(&fleet, &["start", "--node-name", &fleet.name(1)]));
            agent.wait_for("is started");
            agent
        };
        fs::create_dir_all(fleet.folder().join("etc/convoke")).unwrap();
        write(&fleet, "etc/convoke/convoke.toml", "node.tags.zone = 'a'");
        let agent = start();
        chmod(&fleet, "750", "etc/convoke");
        agent.signal(rustix::process::Signal::HUP);
        wait_for_condition(&fleet, &["reload_refused: /etc/convoke/convoke.toml"]);
        // This is how `systemctl reload` fails.
        run(&mut unit(&fleet, &["config", "check"])).expect_code(78);
        assert!(
            run(&mut unit(&fleet, &["members"]))
                .stdout
                .contains("zone=a")
        );
        run(&mut unit(&fleet, &["stop"])).expect_code(0);
        run(&mut unit(&fleet, &["start"]))
            .expect_code(78)
            .expect_complaint(&["/etc/convoke/convoke.toml: cannot be reached"]);
    }

    #[test]
    fn roots_new_files_belong_to_the_agent_and_the_check_reports_those_that_do_not() {
        let fleet = Fleet::new();
        let (name, http) = (fleet.name(1), SocketAddr::from((fleet.address(1), 18083)));
        let start = [
            "start",
            "--node-name",
            &name,
            "--http-listen",
            &http.to_string(),
        ];
        let agent = Process::start(&mut unit(&fleet, &start));
        agent.wait_for("is started");
        let token = fleet
            .folder()
            .join(format!("state/convoke/{name}/http.read-token"));
        let new = token.with_extension("new");
        let generate = [
            "secret",
            "generate",
            "--token",
            "--out",
            new.to_str().unwrap(),
        ];
        fleet.convoke(&generate).expect_code(0);
        fs::rename(&new, &token).unwrap();
        let request = Request::get("/metrics").token(&fs::read_to_string(&token).unwrap());
        eventually("the new token works", || {
            let status = request.send(http).status;
            (status == 200).ok_or(status.to_string())
        });
        fleet.convoke(&["ca", "init"]).expect_code(0);
        fleet
            .convoke(&["ca", "issue", &name, "--out", "state/convoke"])
            .expect_code(0);
        let key = fleet.folder().join(format!("state/convoke/{name}.key"));
        assert_eq!(key.metadata().unwrap().uid(), NOBODY);

        let check = |code| {
            for mut check in [
                fleet.command(&["config", "check"]),
                unit(&fleet, &["config", "check"]),
            ] {
                let checked = run(check.env("CONVOKE_NODE_NAME", &name));
                let is_named = checked
                    .expect_code(code)
                    .stderr
                    .contains("http.read-token: run `chown");
                assert_eq!(is_named, code != 0, "{checked:?}");
            }
        };
        check(0);
        chown(&token, Some(0), Some(0)).unwrap();
        check(78);
        agent.signal(rustix::process::Signal::HUP);
        wait_for_condition(&fleet, &["reload_refused", "http.read-token"]);
    }
}
