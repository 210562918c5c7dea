//! The settings of the system resolver. They are parsed only after a change, because the parser logs each
//! option that it does not know.

use std::fs;
use std::sync::{Mutex, PoisonError};

use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use hickory_resolver::system_conf::read_system_conf;

use super::error::DnsError;

/// The host name gives the default search domain.
const SOURCES: [&str; 2] = ["/etc/resolv.conf", "/proc/sys/kernel/hostname"];

struct Parsed {
    sources: [Option<Vec<u8>>; 2],
    settings: (ResolverConfig, ResolverOpts),
}

pub(super) fn settings() -> Result<(ResolverConfig, ResolverOpts), DnsError> {
    static LAST: Mutex<Option<Parsed>> = Mutex::new(None);
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    let sources = read_sources();
    if let Some(parsed) = last.as_ref().filter(|parsed| parsed.sources == sources) {
        return Ok(parsed.settings.clone());
    }
    let settings = read_system_conf().map_err(|cause| DnsError::System(cause.to_string()))?;
    // The parser reads the file itself, and may have seen a rewrite in progress.
    let is_from_sources = sources[0].is_some() && sources == read_sources();
    *last = is_from_sources.then(|| Parsed {
        sources,
        settings: settings.clone(),
    });
    Ok(settings)
}

fn read_sources() -> [Option<Vec<u8>>; 2] {
    SOURCES.map(|path| fs::read(path).ok())
}
