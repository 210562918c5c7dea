//! Reads membership changes from the logs of agents.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom};
use std::path::Path;

use super::agent::Kind;

/// The state of one node in the view of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Up,
    Failed,
    /// Left, or not yet known.
    Gone,
}

/// Iterates over the complete lines of a growing file. More may follow after `None`.
#[derive(Debug)]
pub(crate) struct Log {
    file: BufReader<File>,
    partial: String,
}

impl Log {
    pub(super) fn from_end(path: &Path) -> io::Result<Self> {
        let mut file = BufReader::new(File::open(path)?);
        file.seek(SeekFrom::End(0))?;
        let partial = String::new();
        Ok(Self { file, partial })
    }
}

impl Iterator for Log {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        self.file.read_line(&mut self.partial).ok()?;
        let line = self.partial.strip_suffix('\n')?.trim_end().to_owned();
        self.partial.clear();
        Some(line)
    }
}

impl Kind {
    pub(super) fn is_started(self, line: &str) -> bool {
        match self {
            Self::Convoke => line.ends_with(" is started."),
            Self::Serf => line.contains("Serf agent running"),
            Self::Erlang => line == "Erlang node running",
        }
    }

    /// The number and new status of the member that a log line is about.
    pub(crate) fn change(self, line: &str) -> Option<(usize, Status)> {
        let (event, member) = match self {
            Self::Convoke => {
                let (event, fields) = line.split_once(": member ")?.1.split_once(' ')?;
                (event, fields.split_once("member=node@")?.1)
            }
            Self::Serf => {
                let (_, event) = line.split_once("serf: EventMember")?;
                event.split_once(": node@")?
            }
            Self::Erlang => line.split_once(" node@")?,
        };
        let status = match event {
            "joined" | "Join" | "nodeup" => Status::Up,
            "failed" | "Failed" | "nodedown" => Status::Failed,
            "left" | "Leave" => Status::Gone,
            _ => return None,
        };
        let address = member.split(' ').next()?.parse().ok()?;
        Some((super::number(address)?, status))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn each_log_format_is_read() {
        let failed = Some((3, Status::Failed));
        let convoke = |event| {
            let fields = "node=node@127.77.0.1 member=node@127.77.0.4 incarnation=1";
            Kind::Convoke.change(&format!("WARN convoke::view: member {event} {fields}"))
        };
        assert_eq!((convoke("failed"), convoke("suspected")), (failed, None));
        let serf = "[INFO] serf: EventMemberFailed: node@127.77.0.4 127.77.0.4";
        assert_eq!(Kind::Serf.change(serf), failed);
        assert_eq!(Kind::Erlang.change("nodedown node@127.77.0.4"), failed);
    }

    #[test]
    fn a_partial_line_waits_for_its_end() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"old\n").unwrap();
        let mut log = Log::from_end(file.path()).unwrap();
        file.write_all(b"one\ntw").unwrap();
        assert_eq!(Vec::from_iter(&mut log), ["one"]);
        file.write_all(b"o\n").unwrap();
        assert_eq!(Vec::from_iter(&mut log), ["two"]);
    }
}
