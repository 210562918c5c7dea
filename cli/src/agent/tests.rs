//! Faults of the driver and of other tasks, which no input can cause. Each test runs itself again as an agent whose
//! node thread panics or blocks inside a log call.

use std::io::{Read, Write};
use std::net::UdpSocket;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Instant;
use std::{env, fs, thread};

use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::Builder;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::*;

/// Set in the child process.
const IS_AGENT: &str = "TESTS_FAULTY_AGENT";

#[test]
fn a_driver_panic_is_logged_and_ends_the_process() {
    let mut agent = Faulty::start(|| panic!("injected fault"));
    assert_eq!(agent.exit_code(), Some(1));
    let log = agent.log();
    assert!(
        log.contains("injected fault") && log.contains(&Fault::panicked().to_string()),
        "{log}"
    );
}

#[test]
fn a_stalled_driver_fails_both_probes_and_two_signals_end_the_process() {
    let mut agent = Faulty::start(|| {
        loop {
            thread::park();
        }
    });
    for path in ["/readyz", "/livez"] {
        let answer = agent.wait(|agent| agent.get(path).filter(|text| text.contains("stalled")));
        assert!(answer.starts_with("HTTP/1.0 503"), "{answer}");
    }
    let status = agent.get("/v1/status").unwrap();
    assert!(status.contains(r#""engine":"stalled""#), "{status}");
    assert!(status.contains(r#""quorum":false"#), "{status}");

    kill_process(Pid::from_child(&agent.child), Signal::TERM).unwrap();
    agent.wait(|agent| agent.log().find("send a second signal"));
    kill_process(Pid::from_child(&agent.child), Signal::INT).unwrap();
    assert_eq!(agent.exit_code(), Some(130));
}

#[test]
fn the_panic_of_another_task_is_a_condition_and_fails_no_probe() {
    let mut agent = Faulty::start(|| drop(tokio::spawn(async { panic!("injected fault") })));
    let status = agent.wait(|agent| {
        agent
            .get("/v1/status")
            .filter(|text| text.contains("task_panicked"))
    });
    assert!(
        status.contains(file!()) && status.contains("Restart the node"),
        "{status}"
    );
    for path in ["/readyz", "/livez"] {
        agent.wait(|agent| {
            agent
                .get(path)
                .filter(|text| text.starts_with("HTTP/1.0 200"))
        });
    }
}

struct Faulty {
    child: Child,
    home: tempfile::TempDir,
    _silent_seed: UdpSocket,
}

impl Faulty {
    fn start(fault: fn()) -> Self {
        if env::var_os(IS_AGENT).is_some() {
            std::process::exit((run_agent(fault) == ExitCode::FAILURE).into());
        }
        let home = tempfile::tempdir().expect("a temporary directory");
        let seed = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let config = format!(
            "node = {{ data_dir = 'data', listen = '127.0.0.1:0', rpc_listen = '127.0.0.1:0' }}\n\
             cluster = {{ discovery = 'static', expect = 1, static.seeds = ['{}'] }}\n\
             detector.join_timeout = '1s'",
            seed.local_addr().expect("the socket is bound")
        );
        fs::write(home.path().join("convoke.toml"), config).expect("a writable directory");
        let child = Command::new(env::current_exe().expect("the test has a path"))
            .args([
                "--exact",
                thread::current().name().expect("the name of the test"),
            ])
            .env_clear()
            .envs(["HOME", "XDG_RUNTIME_DIR", IS_AGENT].map(|name| (name, home.path())))
            .current_dir(&home)
            .stdout(Stdio::null())
            .stderr(fs::File::create(home.path().join("log")).expect("a writable directory"))
            .spawn()
            .expect("the test binary starts");
        Self {
            child,
            home,
            _silent_seed: seed,
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.home.path().join("log")).expect("the log exists")
    }

    fn get(&self, path: &str) -> Option<String> {
        let mut stream = UnixStream::connect(self.home.path().join("data/control.sock")).ok()?;
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok().map(|_| answer)
    }

    fn exit_code(&mut self) -> Option<i32> {
        self.wait(|agent| agent.child.try_wait().expect("our child"))
            .code()
    }

    #[track_caller]
    fn wait<T>(&mut self, probe: impl Fn(&mut Self) -> Option<T>) -> T {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            if let Some(found) = probe(self) {
                return found;
            }
            assert!(Instant::now() < deadline, "timed out:\n{}", self.log());
            thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Faulty {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn run_agent(fault: fn()) -> ExitCode {
    let _flush = logging::FlushOnExit;
    let inject = move || {
        let subscriber = tracing_subscriber::registry().with(OnSeedFailure(fault));
        std::mem::forget(tracing::subscriber::set_default(subscriber));
    };
    let node = Builder::new_multi_thread()
        .worker_threads(1)
        .on_thread_start(inject)
        .enable_all()
        .build()
        .expect("a runtime");
    let main = Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let sources = Sources::default();
    let effective = config::load(&sources).expect("a valid configuration");
    crate::exit::report(main.block_on(run(&sources, &effective, node.handle())))
}

/// Calls a function when the driver logs an unreachable seed.
struct OnSeedFailure(fn());

impl<S: tracing::Subscriber> Layer<S> for OnSeedFailure {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if format!("{event:?}").contains("cannot reach seed") {
            self.0();
        }
    }
}
