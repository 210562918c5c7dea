//! A private Docker engine from `tests/tools/docker-engine`, and a shell beside it.

use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use convoke_tests::{Run, TIMEOUT, artifact, require, run_within};
use tempfile::TempDir;

use crate::deployment::file;

/// Prints the variables that select the engine on one line, and ends with its input.
const HOLD: &str = r#"printf '%q ' export {PATH="$PATH",DOCKER_HOST="$DOCKER_HOST",DOCKER_CONFIG="$DOCKER_CONFIG"}
    echo; cat"#;

/// The engine and its containers are removed on drop.
pub(super) struct Engine {
    /// It is in the engine's namespaces.
    holder: Child,
    exports: String,
    folder: TempDir,
}

impl Engine {
    /// Starts an engine whose only image is `busybox`.
    pub(super) fn start() -> Self {
        require("docker");
        let mut holder = Command::new(file("../../tests/tools/docker-engine"))
            .args(["bash", "-c", HOLD])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the script runs");
        let mut output = BufReader::new(holder.stdout.take().expect("it is piped"));
        let mut engine = Self {
            holder,
            exports: String::new(),
            folder: tempfile::tempdir().expect("the temporary folder is writable"),
        };
        output.read_line(&mut engine.exports).expect("it is text");
        assert!(!engine.exports.is_empty(), "the engine has not started");
        engine.expect(
            r#"mkdir -p busybox/bin; cp "$(command -v busybox)" busybox/bin
            chroot busybox /bin/busybox --install -s /bin
            tar -C busybox -c . | docker import - busybox; rm -r busybox"#,
        );
        engine
    }

    /// Starts an engine that has also loaded the release's image, with the program under test.
    pub(super) fn with_image() -> Self {
        let engine = Self::start();
        // This needs Cargo for the license notices, which the shell with its own home cannot run.
        let mut build = Command::new(file("build-image"));
        build
            .arg(artifact("convoke"))
            .arg(engine.folder().join("convoke.oci.tar"));
        run_within(&mut build, TIMEOUT).expect_code(0);
        engine.expect("docker load -i convoke.oci.tar; rm convoke.oci.tar");
        engine
    }

    /// The shell's working directory.
    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs shell commands on the engine's host, up to the first that fails.
    pub(super) fn shell(&self, script: &str) -> Run {
        let pid = self.holder.id();
        let mut command = Command::new("nsenter");
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", self.folder())
            .args([format!("--target={pid}"), "--net".into(), "--mount".into()])
            .arg(format!("--pid=/proc/{pid}/ns/pid_for_children"))
            .args(["bash", "-eo", "pipefail", "-c"])
            .arg(format!("{}cd\n{script}", self.exports));
        run_within(&mut command, TIMEOUT)
    }

    /// The output of commands that must succeed.
    #[track_caller]
    pub(super) fn expect(&self, script: &str) -> String {
        self.attempt(script).unwrap_or_else(|run| panic!("{run}"))
    }

    /// The output of commands, or a description of their failure.
    pub(super) fn attempt(&self, script: &str) -> Result<String, String> {
        let run = self.shell(script);
        if run.code != Some(0) {
            return Err(format!("$ {script}\n{}{}", run.stdout, run.stderr));
        }
        Ok(run.stdout.trim().to_owned())
    }

    /// The names of the running containers, sorted.
    pub(super) fn containers(&self) -> Vec<String> {
        let names = self.expect("docker ps --format '{{.Names}}' | sort");
        names.lines().map(str::to_owned).collect()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs =
                "for id in $(docker ps -aq); do echo == $id; docker logs -n 40 $id 2>&1; done";
            let _ = io::stderr().write_all(self.shell(logs).stdout.as_bytes());
        }
        // This closes its input first.
        let _ = self.holder.wait();
    }
}
