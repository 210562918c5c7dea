//! Why there is no figure.

use std::io;
use std::time::Duration;

use thiserror::Error;

/// What builds the `convoke` program beside this one.
const BUILD: &str = if cfg!(debug_assertions) {
    "cargo build -p convoke-cli"
} else {
    "cargo build --profile bench -p convoke-cli"
};

/// Why a round gave nothing.
#[derive(Debug, Error)]
pub(crate) enum Error {
    /// A program that is needed does not run.
    #[error("{program} does not run: {cause} (install {package})")]
    Missing {
        /// Its name.
        program: &'static str,
        /// What the system says.
        cause: io::Error,
        /// What brings it, on Debian.
        package: &'static str,
    },
    /// A program that is needed fails.
    #[error("{program} fails: {complaint}")]
    Fails {
        /// Its name.
        program: &'static str,
        /// What it says.
        complaint: String,
    },
    /// There is no namespace to be had.
    #[error(
        "no network of its own can be made: {0}. The bench needs root, or a system that lets users \
         make namespaces (in a container: CAP_SYS_ADMIN and CAP_NET_ADMIN)"
    )]
    NoNamespace(String),
    /// A node does not start.
    #[error("node {number} does not start: {cause}")]
    Start {
        /// Which.
        number: usize,
        /// What it says.
        cause: String,
    },
    /// The nodes did not become one cluster.
    #[error("the cluster is not whole: {} of the pairs are up", super::words::percent(*.0))]
    NotWhole(f64),
    /// The engine is not in this build.
    #[error("{0} is not in this build: cargo bench -p convoke-benches --features peers …")]
    NoPeers(&'static str),
    /// The program that was named is not there.
    #[error("--program {0}: there is no such file")]
    NoSuchProgram(String),
    /// The program was not built.
    #[error("{0} is not there: {build}", build = BUILD)]
    NoProgram(String),
    /// The round was ended.
    #[error("ended after {0:?}")]
    TooLong(Duration),
    /// The process that measured ended without a figure.
    #[error("{0}")]
    NoOutcome(String),
    /// No round gave a figure, or none was asked for that there is.
    #[error("nothing was measured")]
    Nothing,
    /// Convoke did less than it is held to.
    #[error("aims missed: {0}")]
    Missed(usize),
    /// A report would overwrite the other one.
    #[error("--json and --html name the same file: name two")]
    OneFile,
    /// There is nowhere to write to.
    #[error("{0} can't be written: there is no such folder. Make it, or name another file")]
    NoFolder(String),
    /// A file can't be read or written.
    #[error("{path}: {cause}")]
    File {
        /// Which.
        path: String,
        /// What the system says.
        cause: io::Error,
    },
    /// A picture can't be drawn.
    #[error("cannot draw: {0}")]
    Draw(String),
}
