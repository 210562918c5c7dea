//! Renders records as Markdown, JSON and HTML. Runs are columns, and records are rows.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use serde_json::{Value, json};

use super::record::{Record, Target};
use super::{namespace, plot, progress};

const STYLE: &str = "body{font:15px/1.5 sans-serif;margin:2em auto;max-width:72em;padding:0 1em}\
table{border-collapse:collapse;margin-top:2em}svg{max-width:100%;height:auto}\
td,th{border-bottom:1px solid #e6eaed;padding:.2em .8em;text-align:left}";

/// The records of one subject at one size, over all rounds.
#[derive(Debug, Default)]
pub(crate) struct Run {
    /// Consecutive runs of the same section share a table.
    pub(crate) section: String,
    pub(crate) title: String,
    /// The title of the run in the same section against which this run's ratios are computed.
    pub(crate) baseline: Option<String>,
    pub(crate) records: Vec<Record>,
    /// Each remark, and how often it was made.
    pub(crate) notes: BTreeMap<String, u32>,
    /// The number of rounds that did not finish.
    pub(crate) failures: u32,
}

impl Run {
    pub(crate) fn new(title: impl Into<String>) -> Self {
        Self {
            section: "Figure".into(),
            title: title.into(),
            ..Self::default()
        }
    }

    /// Adds a record, or merges it into the one of the same name.
    pub(crate) fn add(&mut self, record: Record) {
        match self.records.iter_mut().find(|it| it.name == record.name) {
            Some(known) => {
                known.samples.merge(&record.samples);
                known.target = record.target.or(known.target);
            }
            None => self.records.push(record),
        }
    }

    pub(crate) fn note(&mut self, text: String) {
        if !self.notes.contains_key(&text) {
            progress(format!("{}: {text}", self.title));
        }
        *self.notes.entry(text).or_default() += 1;
    }

    pub(crate) fn record(&self, name: &str) -> Option<&Record> {
        self.records.iter().find(|record| record.name == name)
    }

    /// The number of targets that were missed.
    pub(crate) fn missed(&self) -> usize {
        let verdicts = self.records.iter().map(|record| self.verdict(record));
        verdicts.filter(|met| *met == Some(false)).count()
    }

    /// A target is met only if every round finished.
    fn verdict(&self, record: &Record) -> Option<bool> {
        record.meets_target().map(|met| met && self.failures == 0)
    }

    fn ratio(&self, record: &Record, section: &[Self]) -> Option<f64> {
        let title = self.baseline.as_ref().filter(|_| !record.distribution)?;
        let baseline = section.iter().find(|run| run.title == *title)?;
        let ratio = record.samples.median() / baseline.record(&record.name)?.samples.median();
        ratio.is_normal().then_some(ratio)
    }

    fn cell(&self, name: &str, section: &[Self]) -> String {
        let Some(record) = self.record(name) else {
            return if self.failures > 0 {
                "not reached"
            } else {
                "–"
            }
            .into();
        };
        let mut text = record.to_string();
        if let Some(ratio) = self.ratio(record, section) {
            text += &format!(" [{ratio:.2}×]");
        }
        if let Some(Target::Median(limit) | Target::Max(limit)) = record.target {
            let limit = limit.describe(|value| record.amount(value));
            let met = self.verdict(record) == Some(true);
            text += &format!("; target {limit}: {}", if met { "met" } else { "MISSED" });
        }
        text
    }
}

/// Runs a benchmark that has a single measurement, and prints its results. Returns exit code 1 for
/// a missed target, and 2 for a failure.
pub(crate) fn check_targets(limit: Duration) -> ExitCode {
    let mut run = Run::new("Result");
    if let Err(error) = namespace::supervise(&mut run, (), limit) {
        progress(format!("{error:#}"));
        return ExitCode::from(2);
    }
    print(std::slice::from_ref(&run));
    match run.failures {
        0 => u8::from(run.missed() > 0).into(),
        _ => ExitCode::from(2),
    }
}

/// Prints the Markdown to stdout, unless that is closed.
pub(crate) fn print(runs: &[Run]) {
    let _ = write!(io::stdout(), "{}", markdown(runs));
}

fn markdown(runs: &[Run]) -> String {
    let table = |section: &[Run]| {
        let mut rows = rows(section);
        rows.insert(1, vec!["---".into(); section.len() + 1]);
        let rows = rows.iter().map(|row| format!("| {} |\n", row.join(" | ")));
        let notes = notes(section).map(|note| format!("\n{note}\n"));
        rows.chain(notes).collect::<String>()
    };
    Vec::from_iter(sections(runs).map(table)).join("\n")
}

/// A self-contained page with the tables, and a plot of each distribution.
pub(crate) fn html(introduction: &str, runs: &[Run]) -> anyhow::Result<String> {
    let element = |tag, text: &str| {
        let text = text.replace('&', "&amp;").replace('<', "&lt;");
        format!("<{tag}>{text}</{tag}>")
    };
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Convoke benchmark</title>\
         <style>{STYLE}</style>{}",
        element("p", introduction)
    );
    for section in sections(runs) {
        page += "<table>";
        for (index, row) in rows(section).iter().enumerate() {
            let tag = if index == 0 { "th" } else { "td" };
            let cells = String::from_iter(row.iter().map(|cell| element(tag, cell)));
            page += &format!("<tr>{cells}</tr>");
        }
        page += "</table>";
        page.extend(notes(section).map(|note| element("p", &note)));
        for record in first_records(section).iter().filter(|it| it.distribution) {
            page += &plot::distribution(section, record)?;
        }
    }
    Ok(page + "</html>\n")
}

/// A list of the runs. A statistic is null if it timed out or was not measured.
pub(crate) fn json(runs: &[Run]) -> Value {
    let run = |run: &Run, section: &[Run]| {
        let records = run.records.iter().map(|record| {
            let samples = &record.samples;
            let [min, p90, p99, max] = [0.0, 0.9, 0.99, 1.0].map(|share| samples.quantile(share));
            json!({
                "name": record.name, "unit": record.unit, "samples": samples,
                "count": samples.count(), "median": samples.median(),
                "min": min, "p90": p90, "p99": p99, "max": max,
                "ratio": run.ratio(record, section),
                "target": record.target, "met": run.verdict(record),
            })
        });
        json!({
            "section": run.section, "title": run.title, "records": Value::from_iter(records),
            "notes": run.notes, "failures": run.failures,
        })
    };
    let all = sections(runs).flat_map(|section| section.iter().map(move |it| run(it, section)));
    all.collect()
}

/// The first record of each name, in order.
pub(super) fn first_records(runs: &[Run]) -> Vec<&Record> {
    let mut records: Vec<&Record> = Vec::new();
    for record in runs.iter().flat_map(|run| &run.records) {
        if records.iter().all(|known| known.name != record.name) {
            records.push(record);
        }
    }
    records
}

fn sections(runs: &[Run]) -> impl Iterator<Item = &[Run]> {
    runs.chunk_by(|a, b| a.section == b.section)
}

/// The cells of a table, header first.
fn rows(section: &[Run]) -> Vec<Vec<String>> {
    let row = |first: &str, cell: &dyn Fn(&Run) -> String| {
        let cells = section.iter().map(cell);
        Vec::from_iter([first.to_owned()].into_iter().chain(cells))
    };
    let mut rows = vec![row(&section[0].section, &|run| run.title.clone())];
    for record in first_records(section) {
        rows.push(row(&record.name, &|run| run.cell(&record.name, section)));
    }
    rows
}

fn notes(section: &[Run]) -> impl Iterator<Item = String> {
    section.iter().flat_map(|run| {
        run.notes.iter().map(|(text, count)| match count {
            1 => format!("{}: {text}", run.title),
            _ => format!("{}: {text} ({count} times)", run.title),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::super::record::Limit;
    use super::*;

    fn runs() -> [Run; 2] {
        let (mut ours, mut theirs) = (Run::new("ours"), Run::new("theirs"));
        ours.add(Record::new("Time", "s", [1.0]).within(Limit::Below(3.0)));
        ours.add(Record::new("Time", "s", [3.0]));
        ours.add(Record::new("Errors", "", [0.0]));
        theirs.add(Record::new("Time", "s", [5.0]));
        (theirs.baseline, theirs.failures) = (Some("ours".into()), 1);
        theirs.note("failed: <why>".into());
        [ours, theirs]
    }

    #[test]
    fn every_format_has_the_rounds_ratios_targets_and_notes() {
        let expected = "\
| Figure | ours | theirs |
| --- | --- | --- |
| Time | 2.00 s (1.00 s to 3.00 s); target < 3.00 s: met | 5.00 s [2.50×] |
| Errors | 0 | not reached |

theirs: failed: <why>
";
        assert_eq!(markdown(&runs()), expected);
        let page = html("", &runs()).unwrap();
        assert!(page.contains("<td>5.00 s [2.50×]</td>") && page.contains("&lt;why>"));
        let json = json(&runs());
        assert_eq!(json[0]["records"][0]["met"], true);
        assert_eq!(json[1]["records"][0]["ratio"], 2.5);
    }

    #[test]
    fn a_target_is_missed_if_a_round_failed() {
        let [mut run, _] = runs();
        assert_eq!(run.missed(), 0);
        run.failures = 1;
        assert_eq!(run.missed(), 1);
    }
}
