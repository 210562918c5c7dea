//! Services, watches, and the recipes of the manual's page for applications.

mod cron;
mod failing;
mod instances;
mod nginx;
mod restarts;
mod streams;
mod watch;

use convoke_tests::{Node, eventually};
use serde_json::Value;

use super::elections::Process;

const PAGE: &str = include_str!("../../../../../cli/docs/applications.md");

/// The words that follow `start` in a line of the page.
fn words_after(start: &str) -> Vec<&'static str> {
    let line = PAGE.lines().find_map(|line| line.strip_prefix(start));
    line.expect(start).split(' ').collect()
}

/// The page's first block in this language.
pub(crate) fn block(language: &str) -> &'static str {
    let (_, rest) = PAGE
        .split_once(&format!("```{language}\n"))
        .expect(language);
    rest.split_once("```").expect("the block ends").0
}

/// Waits until `services --all` shows these instances of a service, as in `80 passing, 81 crashed`.
#[track_caller]
pub(crate) fn wait_for_states(node: &Node, service: &str, expected: &str) {
    eventually(&format!("{service} has {expected:?}"), || {
        let run = node.convoke(&["services", service, "--all", "--json"]);
        let listed: Vec<Value> = serde_json::from_str(&run.stdout).or(Err(run.stderr))?;
        let describe = |it: &Value| format!("{} {}", it["port"], it["state"]).replace('"', "");
        let found = listed.iter().map(describe).collect::<Vec<_>>().join(", ");
        (found == expected).ok_or(found)
    });
}

/// `convoke watch` with a command that prints each state on one line.
struct Watch {
    process: Process,
    /// The field by which a test knows an element of a state.
    field: &'static str,
}

impl Watch {
    /// The shell code `rest` runs after the state has been printed.
    fn start(node: &Node, subject: &str, field: &'static str, rest: &str) -> Self {
        let script = format!(r#"echo "state $(tr -d ' \n')"; {rest}"#);
        let mut command = node.command(&["watch"]);
        command
            .args(subject.split(' '))
            .args(["--", "sh", "-c", &script]);
        let process = Process::start(&mut command);
        Self { process, field }
    }

    /// For each run so far, the field of all elements, separated by spaces.
    fn states(&self) -> Vec<String> {
        let describe = |line: &str| {
            let elements: Vec<Value> = serde_json::from_str(line.strip_prefix("state ")?).ok()?;
            let fields: Vec<_> = elements
                .iter()
                .map(|it| it[self.field].to_string())
                .collect();
            Some(fields.join(" ").replace('"', ""))
        };
        self.process.output().lines().filter_map(describe).collect()
    }

    /// Waits until the latest run has had this state.
    #[track_caller]
    fn wait_for(&self, state: &str) {
        eventually(&format!("the command gets {state:?}"), || {
            let is_latest = self.states().last().is_some_and(|it| it == state);
            is_latest.ok_or_else(|| self.process.output())
        });
    }
}
