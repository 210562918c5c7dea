//! Where a value of the configuration came from.

use std::fmt;
use std::path::{Path, PathBuf};

/// The source of a value. Later variants override earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Default,
    /// Derived from something else, usually another key that was set.
    Follows(&'static str),
    File {
        path: PathBuf,
        /// Line and column, counted from 1; `None` for the file as a whole.
        place: Option<(usize, usize)>,
    },
    /// The name of an environment variable.
    Environment(String),
    /// A flag, as written on the command line.
    Flag(String),
}

impl Origin {
    /// A file as a whole.
    pub(super) fn file(path: &Path) -> Self {
        Self::File {
            path: path.to_path_buf(),
            place: None,
        }
    }

    /// The sort key for problems: by source, then by position in the file.
    pub(crate) fn order(&self) -> (u8, (usize, usize)) {
        match self {
            Self::Default | Self::Follows(_) => (0, (0, 0)),
            Self::File { place, .. } => (1, place.unwrap_or_default()),
            Self::Environment(_) => (2, (0, 0)),
            Self::Flag(_) => (3, (0, 0)),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Follows(key) => write!(f, "from {key}"),
            Self::File {
                path,
                place: Some((line, column)),
            } => {
                write!(f, "{}:{line}:{column}", path.display())
            }
            Self::File { path, place: None } => path.display().fmt(f),
            Self::Environment(variable) => write!(f, "environment {variable}"),
            Self::Flag(flag) => write!(f, "flag {flag}"),
        }
    }
}
