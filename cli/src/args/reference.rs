//! Renders the manual's list of commands from their help, and checks that the committed page matches.

use clap::{Command, CommandFactory as _};

use super::Cli;
use super::groups::GROUPS;
use crate::config::reference::{assert_page, update_command};

const FILTER: &str = "args::reference";
const END: &str = "<!-- End of the generated list -->";

/// One table for each group of the top-level help.
fn tables() -> String {
    let cli = Cli::command();
    let mut text = String::new();
    for (title, names) in GROUPS {
        text += &format!("\n### {title}\n\n| Command | Purpose |\n|---|---|\n");
        // Clap adds `help` only when it parses.
        let commands = names.iter().filter_map(|name| cli.find_subcommand(name));
        text.extend(commands.map(|command| rows("", command)));
    }
    text
}

/// The row of a command, or those of its subcommands.
fn rows(parents: &str, command: &Command) -> String {
    let name = format!("{parents}{}", command.get_name());
    if command.has_subcommands() {
        let (parents, children) = (name + " ", command.get_subcommands());
        return children.map(|child| rows(&parents, child)).collect();
    }
    let purpose = command.get_about().expect("every command has a summary");
    format!("| `{name}` | {purpose} |\n")
}

#[test]
fn the_list_of_commands_is_up_to_date() {
    let page = include_str!("../../docs/commands.md");
    let (before, rest) = page.split_once("<!-- Generated").expect("the list begins");
    let (_, after) = rest.split_once(END).expect("the list ends");
    let update = update_command(FILTER);
    let start = format!("<!-- Generated from cli/src/args. To update: {update} -->");
    let expected = format!("{before}{start}\n{}\n{END}{after}", tables());
    assert_page("docs/commands.md", &expected, FILTER);
}
