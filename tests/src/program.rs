//! Locates the `convoke` binary, and runs commands to completion.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Cargo arguments that resolve the same features as `cargo test --workspace`, so that both
/// commands share one build.
const BUILD: &str = "build --locked --workspace --bins --examples";

/// The result of a command.
#[derive(Clone, Debug)]
pub struct Run {
    /// The exit code, or `None` if a signal ended the process.
    pub code: Option<i32>,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
    /// How long it took.
    pub took: Duration,
}

impl Run {
    /// Asserts the exit code. The failure message includes all output.
    #[track_caller]
    pub fn expect_code(&self, code: i32) -> &Self {
        assert_eq!(self.code, Some(code), "exit code, after {self:#?}");
        self
    }

    /// Asserts that stderr contains all of these words, ignoring case, and no panic.
    #[track_caller]
    pub fn expect_complaint(&self, words: &[&str]) -> &Self {
        let stderr = self.stderr.to_lowercase();
        for word in words {
            assert!(
                stderr.contains(&word.to_lowercase()),
                "no {word:?} on stderr: {self:#?}"
            );
        }
        assert!(!stderr.contains("panicked"), "a panic: {self:#?}");
        self
    }
}

/// The program under test.
pub(crate) fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| artifact("convoke"))
}

/// A program of the workspace, by its path in the profile's output directory. The workspace is built
/// first unless `TESTS_BINARY_BUILT` is set.
///
/// # Panics
/// If the build fails or the program is missing.
pub fn artifact(path: &str) -> PathBuf {
    let test = std::env::current_exe().expect("a running test has a path");
    // target/debug/build/PACKAGE/HASH/out/test or target/debug/soak → target/debug
    let folder = test.parent().expect("a program lies in a folder");
    let profile = match folder.ancestors().nth(4) {
        Some(profile) if folder.ends_with("out") => profile,
        _ => folder,
    };
    if std::env::var_os("TESTS_BINARY_BUILT").is_none() {
        build(profile);
    }
    // With `build.build-dir`, test binaries and programs are in different directories.
    let program = match (std::env::var_os("CARGO_TARGET_DIR"), profile.file_name()) {
        (Some(target), Some(name)) if Path::new(&target).is_absolute() => {
            Path::new(&target).join(name).join(path)
        }
        _ => profile.join(path),
    };
    assert!(
        program.exists(),
        "{} is missing: cargo {BUILD}",
        program.display()
    );
    program
}

fn build(profile: &Path) {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(BUILD.split(' ')).arg("--quiet");
    if let Some(name) = profile.file_name().filter(|name| *name != "debug") {
        cargo.arg("--profile").arg(name);
    }
    without_package_variables(&mut cargo);
    let status = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).status();
    assert!(
        status.expect("cargo runs").success(),
        "cargo {BUILD} failed"
    );
}

/// Prepares a command that runs Cargo from within a test. Removes the variables that describe the test's
/// package: build scripts track these variables, so passing them on would rebuild dependencies.
pub fn without_package_variables(command: &mut Command) -> &mut Command {
    for (name, _) in std::env::vars() {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
    command
}

/// Runs a command until it exits, for at most 60 s.
pub fn run(command: &mut Command) -> Run {
    run_within(command, Duration::from_secs(60))
}

/// Runs a command until it exits.
///
/// # Panics
/// If the command takes longer than `limit`. The command is killed before the panic.
pub fn run_within(command: &mut Command, limit: Duration) -> Run {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    // The output goes to files, because a full pipe would block a command with much output.
    let create =
        |name| std::fs::File::create(folder.path().join(name)).expect("a fresh folder is writable");
    let read = |name| std::fs::read(folder.path().join(name)).expect("written by the command");
    let text = |name| String::from_utf8_lossy(&read(name)).into_owned();
    command
        .stdin(Stdio::null())
        .stdout(create("out"))
        .stderr(create("err"));
    let began = Instant::now();
    let mut child = command
        .spawn()
        .unwrap_or_else(|error| panic!("{command:?} does not start: {error}"));
    let status: ExitStatus = loop {
        match child.try_wait().expect("the child is ours") {
            Some(status) => break status,
            None if began.elapsed() > limit => {
                child.kill().expect("the child is ours");
                child.wait().expect("the child is ours");
                panic!(
                    "{command:?} did not end within {limit:?}:\n{}\n{}",
                    text("out"),
                    text("err")
                );
            }
            None => std::thread::sleep(Duration::from_millis(5)),
        }
    };
    Run {
        code: status.code(),
        stdout: text("out"),
        stderr: text("err"),
        took: began.elapsed(),
    }
}
