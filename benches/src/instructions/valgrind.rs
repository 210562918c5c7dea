//! Runs a path under callgrind and reads its count.

use std::fs;
use std::io;
use std::process::{Command, Stdio};

use thiserror::Error;

use super::Path;

/// Restricts counting to calls of the marker function.
const MEASURED: &str = "--toggle-collect=*instructions::paths::measured*";

/// Why a path could not be counted.
#[derive(Debug, Error)]
pub enum CountError {
    /// Valgrind could not be started, or this program's own path is unknown.
    #[error("valgrind can't be started: {0}; install it (Debian's package is valgrind)")]
    Start(#[source] io::Error),
    /// The output directory could not be created, or the report could not be read.
    #[error("cannot use valgrind's output file: {0}")]
    Room(#[source] io::Error),
    /// The run exited with an error.
    #[error("valgrind failed on {path:?}:\n{words}")]
    Failed {
        /// The name of the path.
        path: &'static str,
        /// Valgrind's stderr.
        words: String,
    },
    /// The run succeeded, but counted no instructions.
    #[error(
        "valgrind counted nothing for {path:?}: the marker function has another name in this build"
    )]
    Nothing {
        /// The name of the path.
        path: &'static str,
    },
}

/// The number of instructions in one iteration of a path. Runs the current executable under
/// callgrind, with the arguments `walk PATH`.
///
/// # Errors
/// See [`CountError`].
pub fn count(path: Path) -> Result<u64, CountError> {
    let folder = tempfile::tempdir().map_err(CountError::Room)?;
    let written = folder.path().join("callgrind.out");
    let program = std::env::current_exe().map_err(CountError::Start)?;
    let mut valgrind = Command::new("valgrind");
    valgrind
        .args(["--quiet", "--tool=callgrind", MEASURED])
        .arg(format!("--callgrind-out-file={}", written.display()))
        .arg(program)
        .args(["walk", path.name])
        .stdin(Stdio::null());
    let output = valgrind.output().map_err(CountError::Start)?;
    if !output.status.success() {
        let words = String::from_utf8_lossy(&output.stderr).into_owned();
        let path = path.name;
        return Err(CountError::Failed { path, words });
    }
    let report = fs::read_to_string(&written).map_err(CountError::Room)?;
    match total(&report) {
        Some(total) if total > 0 => Ok(total / u64::from(path.turns)),
        _ => Err(CountError::Nothing { path: path.name }),
    }
}

/// The total in a callgrind report.
fn total(report: &str) -> Option<u64> {
    let totals = report
        .lines()
        .find_map(|line| line.strip_prefix("totals: "));
    totals?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_is_read_from_a_callgrind_report() {
        let report = "version: 1\nevents: Ir\nsummary: 77\n\nfn=(1) a\n1 77\n\ntotals: 77\n";
        assert_eq!(total(report), Some(77));
        assert_eq!(total("totals: \n"), None);
        assert_eq!(total(""), None);
    }
}
