//! What every benchmark of real nodes shares.
//!
//! A benchmark's first process calls [`namespace::supervise`] for each measurement. That starts the
//! program again in new network and PID namespaces, where it launches [agents](agent), reads a
//! [meter] and sends back [records](record). The first process renders them as a [report].

pub(crate) mod agent;
pub(crate) mod log;
pub(crate) mod meter;
pub(crate) mod namespace;
pub(crate) mod plot;
pub(crate) mod program;
pub(crate) mod record;
pub(crate) mod report;
pub(crate) mod wire;

use std::fmt::Display;
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::process::ExitCode;

const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 1);

/// The loopback address of node `number`.
pub(crate) fn address(number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + number as u32)
}

/// The inverse of [`address`].
pub(crate) fn number(address: Ipv4Addr) -> Option<usize> {
    let offset = address.to_bits().checked_sub(FIRST_ADDRESS.to_bits())?;
    Some(offset as usize)
}

/// Prints a line to stderr, unless that is closed.
pub(crate) fn progress(line: impl Display) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// On an error, prints it and returns exit code 1.
pub(crate) fn exit_code(result: anyhow::Result<()>) -> ExitCode {
    result.map_or_else(
        |error| {
            progress(format!("{error:#}"));
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_has_its_own_address() {
        assert_eq!(address(0), Ipv4Addr::new(127, 77, 0, 1));
        assert_eq!(address(255), Ipv4Addr::new(127, 77, 1, 0));
        assert_eq!(number(address(100_000)), Some(100_000));
        assert_eq!(number(Ipv4Addr::LOCALHOST), None);
    }
}
