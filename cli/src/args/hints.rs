//! Usage errors: suggestions for a subcommand that was typed without its group, such as
//! `convoke status`, and safe quoting of the arguments.

use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory, Error};

use super::Cli;
use crate::{escape, logging};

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

/// Prints clap's error, without colours if an argument in it had to be escaped or shortened.
pub(crate) fn print_usage_error(mut error: Error) {
    let unsafe_values = error.context().filter_map(|(kind, value)| match value {
        ContextValue::String(text) if escape::message(text) != *text => {
            Some((kind, ContextValue::String(escape::message(text))))
        }
        _ => None,
    });
    let replacements: Vec<_> = unsafe_values.collect();
    if replacements.is_empty() {
        // Where stderr is closed, there is nobody left to tell.
        return drop(error.print());
    }
    for (kind, value) in replacements {
        error.insert(kind, value);
    }
    // These tips repeat the argument.
    error.remove(ContextKind::Suggested);
    logging::print_error(&error.render().to_string());
}
