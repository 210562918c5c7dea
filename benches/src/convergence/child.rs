//! One round in a process and a network of its own: how it is started, and what it does there.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::fs::{Advice, fadvise};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;
use tokio::runtime::{self, Runtime};

use super::bare_quic::BareQuic;
use super::convoke::Convoke;
use super::engine::Engine;
use super::error::Error;
use super::figure::Figure;
use super::ground::{Ground, apart};
use super::measure::Round;
use super::meter::{self, Whose, held};
use super::outcome::{Assignment, Outcome};
use super::panics::Panics;
use super::peers;
use super::processes::Processes;
use super::subject::Subject;

/// How often it is looked whether a round has ended.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// What all processes of a round may hold.
const MEMORY_MAX: u64 = 8 << 30;
/// How often it is looked what they do.
const MEMORY_INTERVAL: Duration = Duration::from_secs(1);

/// Has a fresh process measure, and ends it after its time.
///
/// # Errors
/// When it can't be started, gives no figure, or takes longer than it may.
pub(super) fn run(assignment: &Assignment) -> Result<Outcome, Error> {
    let own = std::env::current_exe().map_err(|cause| Error::File {
        path: "the bench".to_owned(),
        cause,
    })?;
    let text = serde_json::to_string(assignment).expect("an assignment is plain");
    // What the round writes goes away with this guard, however the round ends.
    let folder = folder()?;
    let mut command = apart(&own)?;
    command.arg("--assignment").arg(text);
    let child = spawn(command.env("TMPDIR", folder.path()))?;
    end(child, assignment.limit())
}

/// How the names of folders for temporary files begin.
const FOLDER_PREFIX: &str = "convergence-";

/// A folder for temporary files, which goes away with its guard.
///
/// # Errors
/// When it can't be made.
pub(super) fn folder() -> Result<TempDir, Error> {
    let folder = tempfile::Builder::new().prefix(FOLDER_PREFIX).tempdir();
    folder.map_err(|cause| Error::File {
        path: std::env::temp_dir().display().to_string(),
        cause,
    })
}

fn spawn(command: &mut Command) -> Result<Child, Error> {
    // Its standard input tells it that this process is there.
    command
        // Ctrl-C is for this process alone: the other one has something to take away before it ends.
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|cause| Error::Missing {
            program: "unshare",
            cause,
            package: "util-linux",
        })
}

fn end(mut child: Child, limit: Duration) -> Result<Outcome, Error> {
    let said = reader(child.stdout.take().expect("it is piped"));
    let complaint = reader(child.stderr.take().expect("it is piped"));
    let began = Instant::now();
    let ended = loop {
        match child.try_wait() {
            Ok(Some(status)) => break Some(status),
            Ok(None) if began.elapsed() < limit => thread::sleep(LOOK_INTERVAL),
            _ => break None,
        }
    };
    let Some(status) = ended else {
        // Namespaces and all that is in them go with it.
        let _ = child.kill();
        let _ = child.wait();
        return Err(Error::TooLong(limit));
    };
    let (said, complaint) = (text(said), text(complaint));
    if !status.success() {
        let words = complaint.trim();
        return Err(match words.strip_prefix("unshare: ") {
            Some(words) if !words.starts_with("failed to execute") => {
                Error::NoNamespace(words.to_owned())
            }
            _ if words.is_empty() => Error::NoOutcome(format!("the process ended: {status}")),
            _ => Error::NoOutcome(words.to_owned()),
        });
    }
    serde_json::from_str(&said).map_err(|error| Error::NoOutcome(format!("{error} in {said:?}")))
}

fn reader(mut from: impl io::Read + Send + 'static) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        // What was read before an error is better than nothing.
        let _ = from.read_to_end(&mut bytes);
        bytes
    })
}

fn text(reader: thread::JoinHandle<Vec<u8>>) -> String {
    let bytes = reader.join().unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// What the fresh process does: measures, and prints the outcome.
///
/// # Errors
/// When there is nothing to measure.
pub(super) fn measure(assignment: &Assignment) -> Result<(), Error> {
    thread::spawn(end_with_parent);
    thread::spawn(end_with_memory);
    open_files();
    let outcome = outcome(assignment)?;
    let text = serde_json::to_string(&outcome).expect("an outcome is plain");
    // Whoever is gone does not read.
    let _ = writeln!(io::stdout(), "{text}");
    Ok(())
}

fn outcome(assignment: &Assignment) -> Result<Outcome, Error> {
    let ground = Ground::new()?;
    let panics = Panics::count();
    let mut outcome = match assignment.engine {
        _ if assignment.runs_convoke() => {
            let program = program(assignment.program.as_deref())?;
            have_read_anew(&program, assignment.figure);
            play(&Processes::new(program), &ground, assignment)
        }
        Engine::Convoke => play(&Convoke::default(), &ground, assignment),
        Engine::BareQuic => play(&BareQuic::new(assignment.nodes), &ground, assignment),
        _ => peers::measure(&ground, assignment),
    }?;
    outcome.notes.extend(panics.words());
    Ok(outcome)
}

/// Measures nodes of this engine.
///
/// # Errors
/// When there is nothing to measure.
pub(super) fn play<S: Subject>(
    subject: &S,
    ground: &Ground,
    assignment: &Assignment,
) -> Result<Outcome, Error> {
    let runtime = runtime(assignment).map_err(|cause| Error::File {
        path: "the runtime".to_owned(),
        cause,
    })?;
    let round = Round {
        subject,
        ground,
        assignment,
    };
    let outcome = runtime.block_on(round.measure());
    // The nodes end with the process.
    runtime.shutdown_background();
    outcome
}

fn runtime(assignment: &Assignment) -> io::Result<Runtime> {
    let mut builder = runtime::Builder::new_multi_thread();
    if assignment.one_thread {
        builder.worker_threads(1);
    }
    builder.enable_all().build()
}

/// Lets this process open as many files as it may: each node has two sockets, and a shell grants 1024.
fn open_files() {
    let may = getrlimit(Resource::Nofile).maximum;
    let limits = Rlimit {
        current: may,
        maximum: may,
    };
    // Where it is refused, a node that does not start says so.
    let _ = setrlimit(Resource::Nofile, limits);
}

/// Standard input ends when the process does that started this one, and was to take its folder away.
fn end_with_parent() {
    let _ = io::stdin().read_to_end(&mut Vec::new());
    let folder = std::env::temp_dir();
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    if name.starts_with(FOLDER_PREFIX) {
        // What can't be taken away stays.
        let _ = std::fs::remove_dir_all(&folder);
    }
    std::process::exit(1);
}

/// Ends the round before it takes the machine's memory.
fn end_with_memory() {
    loop {
        let all = [Whose::Own, Whose::Others].map(|whose| held(whose).unwrap_or_default());
        let bytes: u64 = all.iter().sum();
        if bytes > MEMORY_MAX {
            // Whoever is gone does not read.
            let _ = writeln!(
                io::stderr(),
                "ended: it held more than {} GB",
                MEMORY_MAX >> 30
            );
            std::process::exit(1);
        }
        meter::leave_out_this_thread();
        thread::sleep(MEMORY_INTERVAL);
    }
}

/// Has cargo, where it runs this bench, build the `convoke` program from the same sources.
///
/// # Errors
/// Where that fails.
pub(super) fn build_program() -> Result<(), Error> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .args([
            "build",
            "--profile=bench",
            "--locked",
            "--package",
            "convoke-cli",
        ])
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    // What cargo says of this package to this process. Build scripts of dependencies look at the same names,
    // and all that depends on those would be built anew, now and again by the next command.
    for (name, _) in std::env::vars_os() {
        let words = name.to_string_lossy();
        if words.starts_with("CARGO_PKG_") || words.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    match cargo.status() {
        Ok(status) if status.success() => Ok(()),
        _ => Err(Error::NoProgram("the `convoke` program".to_owned())),
    }
}

/// Has the system read a program from the disk again, by what is used of it. Where it was written or read
/// whole, as after it was linked, the kernel maps more of it into each process: some 2 MB of `convoke`.
pub(super) fn have_read_anew(program: &Path, figure: Figure) {
    // A join would wait for the disk, and says nothing of memory.
    if figure == Figure::Join {
        return;
    }
    // Where this fails, the figure for memory is larger, and nothing else is changed.
    if let Ok(file) = File::open(program) {
        let _ = file.sync_all();
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
    }
}

/// The `convoke` program: this one, or the one that was built beside the bench.
///
/// # Errors
/// Where it is not there.
pub(super) fn program(given: Option<&Path>) -> Result<PathBuf, Error> {
    let beside = || {
        let own = std::env::current_exe().unwrap_or_default();
        // target/release/deps/convergence-0123 or target/release/convergence → target/release
        let folder = own.parent().unwrap_or(Path::new("")).to_owned();
        let profile = folder.parent().filter(|_| folder.ends_with("deps"));
        profile.unwrap_or(&folder).join("convoke")
    };
    let program = given.map_or_else(beside, Path::to_owned);
    if program.is_file() {
        return Ok(program);
    }
    let words = program.display().to_string();
    Err(match given {
        Some(_) => Error::NoSuchProgram(words),
        None => Error::NoProgram(words),
    })
}
