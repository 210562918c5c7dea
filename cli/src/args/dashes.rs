//! Keeps a value that begins with a dash from being taken for `-h` or `-V`.
//!
//! Help exits with 0, so a script that runs `convoke kv put KEY "$VALUE"` would believe in a write that
//! has not happened.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Error, Parser as _};

use super::{Cli, Command, KvCommand};

const FLAGS: [&str; 4] = ["-h", "--help", "-V", "--version"];

/// Turns a request for help or the version into a usage error, if the argument that caused it may be a
/// value. `arguments` include the program's name.
pub(crate) fn refuse_value_as_flag(
    error: Error,
    arguments: impl Iterator<Item = OsString>,
) -> Error {
    if !matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
    ) {
        return error;
    }
    let mut arguments: Vec<_> = arguments.collect();
    let is_cause = |argument: &OsString| {
        let bytes = argument.as_encoded_bytes();
        FLAGS.iter().any(|flag| bytes.starts_with(flag.as_bytes()))
    };
    // Otherwise the cause is the subcommand `help`.
    let Some(position) = arguments.iter().position(is_cause) else {
        return error;
    };
    let cause = std::mem::replace(&mut arguments[position], PLACEHOLDER.into());
    let is_flag = FLAGS.iter().any(|flag| cause == *flag);
    if is_flag && !Cli::try_parse_from(arguments).is_ok_and(|cli| has_value(&cli.command)) {
        return error;
    }
    let message = "an argument begins like --help or --version, so nothing was done\n\n  \
                   tip: to pass it as a value, put '--' before it. For help, give the command alone\n";
    Error::raw(ErrorKind::UnknownArgument, message)
}

/// Stands in for the flag.
const PLACEHOLDER: &str = "placeholder";

/// Whether the flag stood where the command takes any text.
fn has_value(command: &Command) -> bool {
    let payload = match command {
        Command::Kv(KvCommand::Put { .. }) => return true,
        Command::Event(args) => &args.payload,
        Command::Query(args) => &args.payload,
        Command::Call(args) => &args.payload,
        _ => return false,
    };
    payload.as_ref().is_some_and(|it| it == PLACEHOLDER)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exit_code(line: &str) -> i32 {
        let words = || line.split(' ').map(|word| word.replace('_', " ").into());
        let arguments = || std::iter::once(OsString::from("convoke")).chain(words());
        let error = Cli::try_parse_from(arguments()).expect_err(line);
        refuse_value_as_flag(error, arguments()).exit_code()
    }

    #[test]
    fn a_value_is_never_taken_for_a_flag() {
        for command in [
            "kv put k",
            "event e",
            "query q",
            "call n@h c",
            "maintenance enable --reason",
        ] {
            for value in
                FLAGS
                    .into_iter()
                    .chain(["-hwaccel_auto", "-h_db_-p_5432", "-V2", "-Xmx2g"])
            {
                assert_eq!(
                    exit_code(&format!("{command} {value}")),
                    2,
                    "{command} {value}"
                );
            }
        }
        for line in [
            "kv put -h v",
            "kv get -host",
            "kv delete -V1",
            "tags set -h=1",
            "owner -hash",
        ] {
            assert_eq!(exit_code(line), 2, "{line}");
        }
    }

    #[test]
    fn help_and_the_version_are_still_shown() {
        for command in [
            "kv",
            "kv put",
            "kv get",
            "event",
            "call",
            "start --node-name a@h",
            "cluster join a@h",
        ] {
            for flag in FLAGS {
                assert_eq!(
                    exit_code(&format!("{command} {flag}")),
                    0,
                    "{command} {flag}"
                );
            }
        }
        assert_eq!(["--help", "-V", "help kv put"].map(exit_code), [0; 3]);
    }
}
