//! List limits of anti-entropy messages. They are part of the wire format.

/// Maximum number of ranges in a [`Compare`](super::Compare) or [`Summaries`](super::Summaries).
pub const RANGES_MAX: usize = 4096;
/// Maximum number of items in a [`Summaries`](super::Summaries).
pub const ITEMS_MAX: usize = 8192;
/// Maximum number of ids in a [`Want`](super::Message::Want).
pub const WANT_MAX: usize = 8192;
/// Maximum number of records in a [`Records`](super::Message::Records).
pub const RECORDS_MAX: usize = 8192;
