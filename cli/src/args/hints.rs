//! Suggestions for a subcommand that was typed without its group, such as `convoke status`.

use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory, Error};

use super::Cli;

/// Replaces clap's suggestion by spelling when a group has a subcommand of exactly that name.
pub(crate) fn suggest_group(mut error: Error) -> Error {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    let commands: Vec<_> = Cli::command()
        .get_subcommands()
        .filter(|group| group.find_subcommand(typed).is_some())
        .map(|group| format!("{} {typed}", group.get_name()))
        .collect();
    if !commands.is_empty() {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(commands),
        );
    }
    error
}
