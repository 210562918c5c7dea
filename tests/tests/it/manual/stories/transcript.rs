//! Reads the steps of a story, and compares a command's output with the page's.

pub(super) enum Step {
    Comment(String),
    Command {
        host: u8,
        line: String,
        shown: String,
    },
}

/// The steps of the `console` blocks that have a host's prompt.
pub(super) fn steps(page: &str) -> Vec<Step> {
    let blocks = page.split("```console\n").skip(1);
    let blocks = blocks.map(|rest| rest.split_once("```").expect("the block ends").0);
    let blocks = blocks.filter(|block| block.lines().any(|line| command(line).is_some()));
    let mut steps = Vec::new();
    for line in blocks.flat_map(str::lines) {
        let comment = line.strip_prefix("# ").map(|it| Step::Comment(it.into()));
        if let Some(step) = comment.or_else(|| command(line)) {
            steps.push(step);
        } else if let Some(Step::Command { shown, .. }) = steps.last_mut() {
            shown.extend([line, "\n"]);
        } else {
            panic!("output without a command: {line}");
        }
    }
    steps
}

fn command(line: &str) -> Option<Step> {
    let (host, line) = line.strip_prefix("host")?.split_once("$ ")?;
    Some(Step::Command {
        host: host.parse().ok()?,
        line: line.into(),
        shown: String::new(),
    })
}

/// Fails with `output` unless it is what the page shows. There, `…` stands for omitted text, and a long
/// line may be wrapped.
pub(super) fn compare(shown: &str, output: &str) -> Result<(), String> {
    let is_same = matches(&normalize(shown), &normalize(output));
    is_same.ok_or_else(|| output.to_owned())
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once('…') else {
        return pattern.trim() == text.trim();
    };
    let rest = text.strip_prefix(start.trim());
    rest.is_some_and(|rest| {
        let mut tails = (0..=rest.len()).filter_map(|at| rest.get(at..));
        tails.any(|tail| matches(pattern, tail))
    })
}

/// Collapses white space, and masks the values that differ between runs.
fn normalize(text: &str) -> String {
    let mut words = Vec::new();
    for word in text.split_whitespace() {
        let is_time = word.starts_with("20") && word.get(10..11) == Some("T");
        let is_counter = matches!(
            words.last(),
            Some(&("fingerprint" | "(epoch" | "(incarnation"))
        );
        words.push(if is_time || is_counter { "?" } else { word });
    }
    words.join(" ")
}

#[test]
fn only_marked_text_may_be_omitted() {
    let output = "a b\nc (epoch 3)\nd\n";
    for shown in ["a\n  b c (epoch 1) d", "…\nc …", "a b\n…\nd\n…"] {
        assert_eq!(compare(shown, output), Ok(()), "{shown}");
    }
    for shown in ["", "a b", "b …", "… c", "… d … a …"] {
        assert!(compare(shown, output).is_err(), "{shown}");
    }
}
