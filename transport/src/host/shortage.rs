//! Recognizes the errors of a host that lacks something for now: disk space, descriptors, memory, threads
//! or a volume.
//!
//! They say nothing about the settings or the request, so the same operation may succeed later. This
//! module is shared with the agent, and is not part of the API.

use std::io;

use rustix::io::Errno;

/// What the host lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// Disk space, or a quota of it.
    Space,
    /// A working disk, or the server of a network or FUSE volume.
    Volume,
    /// File descriptors, of the process or of the system.
    Descriptors,
    /// Memory, including that of socket buffers.
    Memory,
    /// Threads or processes.
    Threads,
    /// Something that the error does not identify.
    Other,
}

/// The errors that mean a shortage in any operation.
const OF_ANY: [(Errno, Shortage); 8] = [
    (Errno::MFILE, Shortage::Descriptors),
    (Errno::NFILE, Shortage::Descriptors),
    (Errno::NOMEM, Shortage::Memory),
    (Errno::NOBUFS, Shortage::Memory),
    (Errno::AGAIN, Shortage::Threads),
    // Outside files, `ENOSPC` is a limit of the kernel, such as that on epoll watches.
    (Errno::NOSPC, Shortage::Other),
    (Errno::DQUOT, Shortage::Other),
    (Errno::IO, Shortage::Other),
];

/// What errors mean in an operation on a file. On a socket, most of them are about its peer.
const OF_FILES: [(Errno, Shortage); 10] = [
    (Errno::NOSPC, Shortage::Space),
    (Errno::DQUOT, Shortage::Space),
    // Any failing disk, and NFS with `soft`.
    (Errno::IO, Shortage::Volume),
    // FUSE without its server, and a request during which the server ended.
    (Errno::NOTCONN, Shortage::Volume),
    (Errno::CONNABORTED, Shortage::Volume),
    // NFS with `softerr`, and a handle that its server no longer knows.
    (Errno::TIMEDOUT, Shortage::Volume),
    (Errno::STALE, Shortage::Volume),
    // CIFS with `soft`, its default, and while it reconnects.
    (Errno::HOSTDOWN, Shortage::Volume),
    (Errno::AGAIN, Shortage::Volume),
    // An automount of systemd whose mount has failed.
    (Errno::NODEV, Shortage::Volume),
];

/// The kinds that identify a shortage without its number.
const KINDS: [io::ErrorKind; 6] = [
    io::ErrorKind::OutOfMemory,
    io::ErrorKind::WouldBlock,
    io::ErrorKind::StorageFull,
    io::ErrorKind::QuotaExceeded,
    io::ErrorKind::StaleNetworkFileHandle,
    io::ErrorKind::NotConnected,
];

impl Shortage {
    /// The shortage behind the error of any operation. No network error is one.
    pub fn of(error: &io::Error) -> Option<Self> {
        find(&OF_ANY, error)
    }

    /// The shortage behind the error of an operation on a file. A network error then comes from its volume.
    pub fn of_file(error: &io::Error) -> Option<Self> {
        find(&OF_FILES, error).or_else(|| Self::of(error))
    }

    /// What an operator can do. It names no setting, because none is at fault.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::Space => "the disk is full; free some space",
            Self::Volume => "check that its volume is mounted and works",
            Self::Descriptors => "try again later, or raise the limit on open files",
            Self::Memory => "try again later, or free some memory",
            Self::Threads => "try again later, or raise the limit on threads",
            Self::Other => "try again later",
        }
    }
}

fn find(table: &[(Errno, Shortage)], error: &io::Error) -> Option<Shortage> {
    let is_cause = |number: Errno| match Errno::from_io_error(error) {
        Some(own) => own == number,
        // An error that was given more context has lost its number, but not its kind.
        None => KINDS.contains(&error.kind()) && error.kind() == number.kind(),
    };
    let row = table.iter().find(|&&(number, _)| is_cause(number));
    row.map(|&(_, shortage)| shortage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_error_is_a_shortage_only_for_a_file() {
        for number in [
            Errno::NOTCONN,
            Errno::CONNABORTED,
            Errno::TIMEDOUT,
            Errno::STALE,
            Errno::HOSTDOWN,
            Errno::NODEV,
        ] {
            let error = number.into();
            assert_eq!(Shortage::of(&error), None, "{error}");
            assert_eq!(Shortage::of_file(&error), Some(Shortage::Volume), "{error}");
        }
    }

    #[test]
    fn a_file_that_asks_for_another_attempt_blames_its_volume() {
        let error = Errno::AGAIN.into();
        assert_eq!(Shortage::of(&error), Some(Shortage::Threads));
        assert_eq!(Shortage::of_file(&error), Some(Shortage::Volume));
    }

    #[test]
    fn an_error_keeps_its_meaning_inside_another() {
        for number in [
            Errno::NOMEM,
            Errno::AGAIN,
            Errno::NOSPC,
            Errno::DQUOT,
            Errno::STALE,
            Errno::NOENT,
        ] {
            let error = io::Error::from(number);
            let outer = io::Error::new(error.kind(), "at path /Too many open files");
            assert_eq!(Shortage::of(&outer), Shortage::of(&error), "{error}");
            assert_eq!(
                Shortage::of_file(&outer),
                Shortage::of_file(&error),
                "{error}"
            );
        }
    }

    #[test]
    fn a_wrong_path_or_permission_is_no_shortage() {
        for number in [Errno::NOENT, Errno::NOTDIR, Errno::ACCESS, Errno::ROFS] {
            assert_eq!(Shortage::of_file(&number.into()), None, "{number}");
            let path = format!("/{}", io::Error::from(Errno::NOSPC));
            let with_path = io::Error::new(io::Error::from(number).kind(), path);
            assert_eq!(Shortage::of_file(&with_path), None, "{number}");
        }
    }
}
