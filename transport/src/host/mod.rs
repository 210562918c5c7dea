//! What a node needs of its host: tasks, clocks, files and text, and the words for their failures.

pub mod atomic_file;
pub mod excerpt;
pub mod file_watch;
pub(crate) mod filesystem;
pub(crate) mod runtime;
pub mod shortage;
pub mod text;
pub(crate) mod warning;
