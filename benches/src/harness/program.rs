//! Finds the programs that benchmarks run.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};

/// The profile whose output is beside this executable.
const PROFILE: &str = if cfg!(debug_assertions) {
    "dev"
} else {
    "bench"
};

/// Searches `PATH`, and the directories that Debian adds to it only for root.
pub(crate) fn in_path(name: &str, package: &str) -> anyhow::Result<PathBuf> {
    let mut folders = env::var_os("PATH").unwrap_or_default();
    folders.push(":/usr/sbin:/sbin");
    let mut files = env::split_paths(&folders).map(|folder| folder.join(name));
    let found = files.find(|file| file.is_file());
    found.with_context(|| format!("cannot find {name}: install {package}"))
}

/// Builds the adapter for HashiCorp's memberlist in `folder`. It does so offline, from the sources in Debian's packages.
pub(crate) fn memberlist(folder: &Path) -> anyhow::Result<PathBuf> {
    let source = include_str!("../../peers/memberlist.go");
    fs::write(folder.join("memberlist.go"), source)?;
    let output = Command::new(in_path("go", "golang-go")?)
        .envs([("GO111MODULE", "off"), ("GOPATH", "/usr/share/gocode")])
        .env_remove("GOFLAGS")
        .args(["build", "-o", "memberlist", "memberlist.go"])
        .current_dir(folder)
        .output()?;
    ensure!(
        output.status.success(),
        "go build failed; install golang-github-hashicorp-memberlist-dev:\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(folder.join("memberlist"))
}

/// The path of the `convoke` program: `given` (from `--program`), or else the one beside this
/// executable. With `build`, Cargo builds the latter first.
pub(crate) fn convoke(given: Option<&Path>, build: bool) -> anyhow::Result<PathBuf> {
    if let Some(path) = given {
        let name = path.display();
        ensure!(path.is_file(), "--program {name}: there is no such file");
        return Ok(std::path::absolute(path)?);
    }
    let arguments = format!("build --profile {PROFILE} --locked -p convoke-cli");
    if build {
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.current_dir(env!("CARGO_MANIFEST_DIR"));
        // Build scripts track these variables: passing them on would rebuild dependencies.
        for (name, _) in env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
                cargo.env_remove(name);
            }
        }
        let status = cargo.args(arguments.split(' ')).status();
        let status = status.context("cannot run cargo")?;
        ensure!(status.success(), "`cargo {arguments}` failed");
    }
    // A benchmark is target/PROFILE/build/PACKAGE/HASH/out/NAME, and a program target/PROFILE/NAME.
    let this = env::current_exe()?;
    let folder = this.parent().context("this program has no directory")?;
    let profile = folder
        .ancestors()
        .nth(4)
        .filter(|_| folder.ends_with("out"));
    let path = profile.unwrap_or(folder).join("convoke");
    let name = path.display();
    ensure!(
        path.is_file(),
        "{name} does not exist: run `cargo {arguments}`, or pass --program"
    );
    Ok(path)
}
