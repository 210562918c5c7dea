//! `convoke top` in an 80x24 tmux window.

use std::path::PathBuf;
use std::process::Command;

use convoke_tests::{Fleet, Node, eventually, run};

/// A private tmux server, identified by its socket.
pub(crate) struct Terminal(PathBuf);

impl Terminal {
    /// Runs `command`, then prints its exit code.
    pub(crate) fn start(fleet: &Fleet, command: &Command) -> Self {
        let terminal = Self(fleet.folder().join("tmux"));
        let mut tmux = terminal.tmux(&["new-session", "-d", "-x", "80", "-y", "24"]);
        tmux.args(["sh", "-c", r#""$@"; echo "exit code $?"; read line"#, "sh"]);
        tmux.arg(command.get_program()).args(command.get_args());
        let variables = command
            .get_envs()
            .filter_map(|(key, value)| Some((key, value?)));
        run(tmux.env_clear().envs(variables)).expect_code(0);
        terminal
    }

    fn tmux(&self, args: &[&str]) -> Command {
        convoke_tests::require("tmux");
        let mut tmux = Command::new("tmux");
        tmux.args(["-u", "-f", "/dev/null", "-S"])
            .arg(&self.0)
            .args(args);
        tmux
    }

    pub(crate) fn press(&self, keys: &[&str]) {
        run(self.tmux(&["send-keys"]).args(keys)).expect_code(0);
    }

    /// Waits for `text`, and returns the screen.
    pub(crate) fn shows(&self, text: &str) -> String {
        eventually(text, || {
            let screen = run(&mut self.tmux(&["capture-pane", "-p"])).stdout;
            if screen.contains(text) {
                Ok(screen)
            } else {
                Err(screen)
            }
        })
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.tmux(&["kill-server"]).output();
    }
}

#[test]
fn in_tmux_it_follows_a_failure_reconnects_and_restores_the_terminal() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(3);
    Node::wait_until_voters(&nodes);
    let top = Terminal::start(&fleet, &fleet.command(&["top", "--node", &nodes[0].name]));
    top.shows("3 alive");

    nodes[2].kill();
    top.shows("member failed");
    top.press(&["/convoke3 failed", "Enter"]);
    top.shows("1-1 of 1 matching \"convoke3 failed\"");
    top.press(&["Enter"]);
    top.shows(&format!("Why {}", nodes[2].name));
    top.shows("Queried:");

    nodes[0].kill();
    top.shows("DISCONNECTED");
    nodes[0].restart();
    nodes[2].restart();
    top.shows("3 alive");
    top.press(&["q"]);
    assert_eq!(top.shows("exit code 0").trim(), "exit code 0");
}

#[test]
fn without_a_terminal_it_names_the_alternatives() {
    let top = Fleet::new().convoke(&["top"]);
    top.expect_code(2)
        .expect_complaint(&["needs a terminal", "convoke members"]);
}
