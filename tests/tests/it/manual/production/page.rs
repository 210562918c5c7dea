//! A page of the manual, as sections of code blocks.

use crate::manual::{read, repository};

pub(super) struct Page(String);

/// An `sh` block, whose first line names its hosts.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Block {
    pub(super) script: String,
}

impl Page {
    pub(super) fn open(name: &str) -> Self {
        Self(read(&repository().join("cli/docs").join(name)))
    }

    pub(super) fn headings(&self) -> impl Iterator<Item = &str> {
        self.0.lines().filter_map(|line| line.strip_prefix("## "))
    }

    /// All `sh` blocks.
    pub(super) fn all_blocks(&self) -> Vec<Block> {
        blocks(&self.0)
    }

    /// The `sh` blocks of a section.
    pub(super) fn blocks(&self, heading: &str) -> Vec<Block> {
        blocks(self.section(heading))
    }

    /// The code blocks of a section that are in this language.
    pub(super) fn code(&self, heading: &str, language: &str) -> Vec<String> {
        code(self.section(heading), language)
    }

    pub(super) fn section(&self, heading: &str) -> &str {
        let (_, rest) = (self.0.split_once(&format!("\n## {heading}\n"))).expect(heading);
        rest.split("\n## ").next().expect("a first part")
    }
}

impl Block {
    /// The first line, after `# On`.
    pub(super) fn hosts(&self) -> &str {
        let first = self.script.lines().next();
        let hosts = first.and_then(|it| it.strip_prefix("# On "));
        hosts.expect("a block begins with `# On HOSTS`")
    }
}

/// The `sh` blocks of any part of a page.
pub(super) fn blocks(text: &str) -> Vec<Block> {
    let scripts = code(text, "sh").into_iter();
    scripts.map(|script| Block { script }).collect()
}

fn code(text: &str, language: &str) -> Vec<String> {
    let content = |rest: &str| rest.split_once("```").expect("the block ends").0.to_owned();
    let fence = format!("```{language}\n");
    text.split(&fence).skip(1).map(content).collect()
}
