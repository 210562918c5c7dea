//! Reads what people write, and prepares text and figures for them to read.

pub(crate) mod distribution;
pub(crate) mod encoding;
pub(crate) mod escape;
pub(crate) mod shell;
pub(crate) mod target;
