//! The size limits that the simulator checks after every step.

/// A table's name, its length, and the length that it must not exceed.
pub(crate) type Limit = (&'static str, usize, usize);
