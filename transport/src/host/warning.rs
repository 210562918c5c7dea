//! Problems that do not keep a node from running.

use std::fmt;
use std::path::PathBuf;

/// A problem that does not keep the node from running. It displays as a message for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Warning {
    /// Other hosts probably cannot reach the node's address. Ends when the node moves, or when the
    /// machine has the address.
    Address(String),
    /// The start found a damaged file in the data directory. The node never reads or deletes the
    /// copy, so it repeats this warning for as long as it runs.
    DamagedFile {
        /// Where the damaged content is kept.
        copy: PathBuf,
        /// Which file it was, and what is lost.
        message: String,
    },
    /// Stored tags did not fit beside the configured ones. Ends when each is set or deleted again.
    TagsLeftOut(String),
    /// The node does not try to correct it, as when a port was in use.
    UntilRestart(String),
    /// Some [scopes](crate::ports) do not fit beside the node's other tags, so a reader takes all
    /// of its instances to have a tag that only some have. Ends when they fit.
    InstanceTagsLeftOut(String),
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(message)
            | Self::DamagedFile { message, .. }
            | Self::TagsLeftOut(message)
            | Self::InstanceTagsLeftOut(message)
            | Self::UntilRestart(message) => f.write_str(message),
        }
    }
}
