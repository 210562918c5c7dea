//! Gives lines their priority if stderr is systemd's journal, as in `sd-daemon(3)`.
//!
//! The journal removes the prefix, so a line of JSON stays valid.

use std::borrow::Cow;
use std::io;
use std::sync::LazyLock;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// A process also inherits the variable if its stderr was redirected, so the stream is compared.
static IS_JOURNAL: LazyLock<bool> = LazyLock::new(|| {
    let stream = rustix::fs::fstat(io::stderr()).map(|it| format!("{}:{}", it.st_dev, it.st_ino));
    std::env::var("JOURNAL_STREAM").is_ok_and(|named| Ok(named) == stream)
});

pub(crate) fn is_journal() -> bool {
    *IS_JOURNAL
}

/// `text` as it is written to stderr at this level.
pub(super) fn with_priority(level: Level, text: &str) -> Cow<'_, str> {
    if !is_journal() {
        return text.into();
    }
    let prefix = match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        _ => "<7>",
    };
    let lines = text.split_inclusive('\n');
    lines.flat_map(|line| [prefix, line]).collect()
}

/// Takes one whole log line per write.
#[derive(Clone)]
pub(super) struct Prioritized<W> {
    inner: W,
    level: Level,
}

impl<W> Prioritized<W> {
    pub(super) fn new(inner: W) -> Self {
        let level = Level::INFO;
        Self { inner, level }
    }
}

impl<W: io::Write + Clone> MakeWriter<'_> for Prioritized<W> {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        let (inner, level) = (self.inner.clone(), *event.level());
        Self { inner, level }
    }
}

impl<W: io::Write> io::Write for Prioritized<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        (self.inner).write_all(with_priority(self.level, &text).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
