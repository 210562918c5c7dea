//! `convoke simulate`: runs a large cluster in virtual time and reports the results.
//!
//! The simulator is `convoke_core::sim`; this module presents its results. Usage errors are
//! reported before the first run, and failed runs only after the results have been printed.

mod figures;
mod layout;
mod memory;
mod model;
mod outages;
mod plan;
pub(super) mod plot;
pub(super) mod progress;
mod report;
mod row;
mod runs;
mod series;
mod set;
mod sides;
mod stop;
mod sweep;
mod table;
pub(super) mod words;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::Instant;

use convoke_core::sim::report::Script;

use super::print_json;
use crate::args::SimulateArgs;
use crate::exit::{Code, Exit};
use crate::host::logging::colour;
use figures::Figures;
pub(super) use plan::Plan;
use plot::Target;
use progress::Bar;
use runs::Runner;
use series::{Point, SeriesReport};
pub(super) use stop::Stop;
use table::Effort;

/// Runs the command, with `runner` as the simulator.
///
/// # Errors
/// On a usage error, if the plot cannot be written, or if a run failed. Failed runs are reported
/// after the results.
pub(super) fn run(
    args: &SimulateArgs,
    runner: Runner<'_>,
    stop: &Stop,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let plans = Plan::all(args)?;
    let target = args.plot.as_deref().map(Target::new).transpose()?;
    let room = memory::available();
    if !args.force {
        plans
            .iter()
            .try_for_each(|plan| fits(plan, memory::total()))?;
    }
    warn(&plans, room);
    let batches = Vec::from_iter(plans.iter().map(|it| (it, memory::parallel(it, room))));
    let work = plans
        .iter()
        .map(|it| it.seeds * it.setup.nodes as u64)
        .sum();
    let (began, bar) = (Instant::now(), Bar::new(work, &plans[0].scenario));
    let (mut points, mut figures, mut first) = (Vec::new(), Figures::default(), None);
    let ran = runs::all(&batches, runner, &bar, stop, &mut |index, outcome| {
        if index > points.len() {
            points.push(Point::new(&plans[index - 1], &std::mem::take(&mut figures)));
        }
        figures.add(&plans[index].setup, &outcome);
        first.get_or_insert(outcome.run);
    });
    bar.clear();
    ran?;
    let wanted = args.seeds * plans.len() as u64;
    let Some(first) = first else {
        return Err(interrupted(0, wanted));
    };
    points.push(Point::new(&plans[points.len()], &figures));
    // A Ctrl-C after the last run does not count as an interruption.
    let runs = points.iter().map(|point| point.plan.seeds).sum();
    let Point { plan, report, .. } = &points[0];
    let (command, is_single) = (Plan::command_of_all(args), plans.len() == 1);
    // Only the table and the plot of a series show a pause.
    let is_detailed = is_single && plan.script != Script::PauseTolerance;
    let effort = Effort {
        took: began.elapsed(),
        parallel: batches[0]
            .1
            .min(usize::try_from(plan.seeds).unwrap_or(usize::MAX)),
    };
    let printed = match (args.json, is_single) {
        (true, true) => print_json(out, report),
        (true, false) => print_json(out, &SeriesReport::new(&command, &points)),
        (false, _) if is_detailed => {
            let text = table::table(plan, &figures, effort, colour(&io::stdout()));
            write!(out, "{text}").map_err(Into::into)
        }
        (false, _) => write!(out, "{}", series::table(&command, &points)).map_err(Into::into),
    };
    // The plot is written even if printing failed, for example on a closed pipe.
    if let Some(target) = target {
        target.write(&if is_detailed {
            plot::svg(plan, &figures, &first)?
        } else {
            plot::series::svg(&command, &points)?
        })?;
    }
    printed?;
    match runs < wanted {
        true => Err(interrupted(runs, wanted)),
        false => check_runs(&points),
    }
}

/// The error for a command that Ctrl-C has stopped.
fn interrupted(runs: u64, wanted: u64) -> anyhow::Error {
    let details = match runs {
        0 => "no results",
        _ => "results cover the completed runs only",
    };
    let (runs, wanted) = (words::count(runs), words::counted(wanted, "run"));
    Exit::error(
        Code::Interrupted,
        format!("interrupted after {runs} of {wanted}: {details}"),
    )
}

/// Refuses a simulation that needs more than the machine's total memory.
fn fits(plan: &Plan, total: Option<u64>) -> Result<(), Exit> {
    let needed = memory::of_run(plan);
    match total.filter(|total| *total < needed) {
        Some(total) => Err(Exit::new(
            Code::Refused,
            format!(
                "simulating {} nodes needs about {} of memory, but this process can get only {}: \
                 reduce --nodes, or pass --force. cli/docs/planning.md says what to expect of a larger fleet",
                words::count(plan.setup.nodes as u64),
                words::bytes(needed as f64),
                words::bytes(total as f64)
            ),
        )),
        None => Ok(()),
    }
}

/// Prints warnings about unused settings and low memory, before the first run.
fn warn(plans: &[Plan], room: Option<u64>) {
    let largest = plans.iter().max_by_key(|plan| memory::of_run(plan));
    let plan = largest.expect("a command has a plan");
    let needed = memory::of_run(plan);
    let short = room.filter(|room| *room < needed).map(|room| {
        format!(
            "simulating {} nodes needs about {} of memory, but only {} is available: the run \
             may fail",
            words::count(plan.setup.nodes as u64),
            words::bytes(needed as f64),
            words::bytes(room as f64)
        )
    });
    let mut said = BTreeSet::new();
    let warnings = plans.iter().flat_map(|it| &it.warnings).chain(&short);
    for warning in warnings.filter(|it| said.insert(*it)) {
        // A closed stderr is not an error.
        let _ = writeln!(io::stderr(), "convoke: warning: {warning}");
    }
}

/// Fails with the details of the failed runs, if there are any.
fn check_runs(points: &[Point]) -> anyhow::Result<()> {
    let faulty: u64 = points.iter().map(|point| point.faulty).sum();
    if faulty == 0 {
        return Ok(());
    }
    let faults = points
        .iter()
        .flat_map(|it| it.faults.iter().map(|fault| table::fault(&it.plan, fault)));
    let details = Vec::from_iter(faults);
    let more = faulty - details.len() as u64;
    let more = match more {
        0 => String::new(),
        more => format!("\nand {} more", words::count(more)),
    };
    let summary = |(protocol, points): (_, Vec<&Point>)| {
        let faulty = points.iter().map(|point| point.faulty).sum();
        let runs = words::counted(points.iter().map(|point| point.plan.seeds).sum(), "run");
        (faulty > 0).then(|| {
            format!(
                "{} of {runs} failed with {}",
                words::count(faulty),
                table::name(protocol)
            )
        })
    };
    let summaries: Vec<_> = series::lines(points).filter_map(summary).collect();
    Err(Exit::error(
        Code::Refused,
        format!("{}\n{}{more}", summaries.join("; "), details.join("\n")),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use clap::Parser as _;
    use convoke_core::sim::report::{Outcome, Progress, Run};
    use figures::tests::{crash, outcome};

    fn args(line: &str) -> SimulateArgs {
        let words = ["convoke", "simulate"].into_iter();
        match Cli::try_parse_from(words.chain(line.split_whitespace()))
            .expect(line)
            .command
        {
            Command::Simulate(args) => *args,
            other => panic!("{other:?}"),
        }
    }

    /// The output and result of a command in which seed 2 violates an invariant and seed 3 does not
    /// converge.
    fn ran(line: &str) -> (String, anyhow::Result<()>) {
        let runner = |_: &Plan, seed: u64, _: &mut dyn FnMut(Progress)| {
            let run = Run {
                converged: seed != 3,
                violations: Vec::from_iter((seed == 2).then(|| "n1 rose from the dead".to_owned())),
                ..crash(seed, 4000)
            };
            outcome(run)
        };
        let mut out = Vec::new();
        let result = run(&args(line), &runner, &Stop::default(), &mut out);
        (String::from_utf8(out).expect("text"), result)
    }

    #[test]
    fn failed_runs_are_an_error_after_the_results_are_printed() {
        let (out, result) = ran("crash --nodes 8 --seeds 4 --json");
        let json: serde_json::Value = serde_json::from_str(&out).expect("one object");
        assert_eq!(json["result"]["converged"], false);
        let error = result.unwrap_err();
        let exit = error.downcast_ref::<Exit>().expect("an exit code");
        assert_eq!(exit.code, Code::Refused);
        let again = "replay: convoke simulate crash --nodes 8 --first-seed";
        let expected = format!(
            "2 of 4 runs failed with Convoke\nseed 2: n1 rose from the dead\n  {again} 2\n\
             seed 3: did not converge in time\n  {again} 3"
        );
        assert_eq!(exit.message, expected);
        let (out, result) = ran("crash --nodes 8 --seeds 2");
        assert!(
            out.contains("1 of 2 runs failed") && result.is_err(),
            "{out}"
        );
    }

    #[test]
    fn a_series_shows_the_heal_and_blames_the_protocol_that_has_none() {
        let args = args("partition --nodes 8 --protocol convoke,swim");
        let mut out = Vec::new();
        let error = run(&args, &Plan::simulate, &Stop::default(), &mut out)
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("1 of 1 run failed with a model of plain SWIM\n"),
            "{error}"
        );
        let out = String::from_utf8(out).unwrap();
        assert!(
            cell(&out, "convoke", "HEAL").starts_with(|first: char| first.is_ascii_digit()),
            "{out}"
        );
        assert_eq!(cell(&out, "swim", "HEAL"), "> 120 s");
    }

    #[test]
    fn tables_separate_the_verdicts_of_impaired_nodes() {
        let runner = |_: &Plan, seed: u64, _: &mut dyn FnMut(Progress)| {
            outcome(Run {
                false_failed_events: 90,
                false_failed_at_well: 2,
                ..crash(seed, 4000)
            })
        };
        let [single, series, json] = ["", "--protocol convoke,swim", "--json"].map(|more| {
            let mut out = Vec::new();
            run(
                &args(&format!("asymmetric --nodes 8 {more}")),
                &runner,
                &Stop::default(),
                &mut out,
            )
            .unwrap();
            String::from_utf8(out).unwrap()
        });
        assert_eq!(cells(&single, "false failures")[1], "2");
        assert_eq!(cells(&single, "at impaired nodes")[1], "88");
        for protocol in ["convoke", "swim"] {
            assert_eq!(
                ["FALSE FAILURES", "AT IMPAIRED"].map(|heading| cell(&series, protocol, heading)),
                ["2", "88"]
            );
        }
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(json["result"]["false_failed_events"], 90);
    }

    fn cells<'a>(table: &'a str, row: &str) -> Vec<&'a str> {
        let line = table
            .lines()
            .find(|line| line.starts_with(row))
            .expect(table);
        line.split("  ")
            .map(str::trim)
            .filter(|cell| !cell.is_empty())
            .collect()
    }

    fn cell<'a>(table: &'a str, row: &str, heading: &str) -> &'a str {
        let column = cells(table, "PROTOCOL")
            .iter()
            .position(|cell| *cell == heading);
        cells(table, row)[column.expect(table)]
    }

    #[test]
    fn a_partition_shows_each_side() {
        let simulate = |format: &str| {
            let args = args(&format!(
                "partition --nodes 100 --set split=97:3 --set duration=45s {format}"
            ));
            let mut out = Vec::new();
            run(&args, &Plan::simulate, &Stop::default(), &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let json: serde_json::Value = serde_json::from_str(&simulate("--json")).unwrap();
        let (rest, rack) = (&json["result"]["sides"][0], &json["result"]["sides"][1]);
        assert_eq!((&rest["nodes"], &rack["nodes"]), (&97.into(), &3.into()));
        for key in ["lost_quorum_ms", "stopped_answering_ms"] {
            assert!(rest[key]["max"].is_null(), "{rest}");
            assert!(rack[key]["max"].as_f64().unwrap() < 10_000.0, "{rack}");
        }
        for key in ["reported_ms", "listed_itself_ms"] {
            assert!(
                rest[key]["max"].is_f64() && rack[key]["max"].is_f64(),
                "{json}"
            );
        }
        let text = simulate("");
        // Whether each cell of a side's row has a time, in the order of the keys above.
        let has_times = |side: &str| -> Vec<bool> {
            let row = text
                .lines()
                .find_map(|it| it.strip_prefix(side))
                .expect(&text);
            let cells = row.split("  ").map(str::trim).filter(|it| !it.is_empty());
            cells
                .map(|cell| {
                    let is_time = cell.starts_with(char::is_numeric) && cell.ends_with('s');
                    assert!(is_time || cell == "no", "{text}");
                    is_time
                })
                .collect()
        };
        assert_eq!(has_times("97 nodes"), [false, false, true, true], "{text}");
        assert_eq!(has_times("3 nodes"), [true; 4], "{text}");
    }

    #[test]
    fn lists_give_one_table_one_object_and_one_plot() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("plot.svg");
        let lists = "leave --nodes 30,8,30 --protocol swim,convoke --set suspicion_min=2s";
        let (out, result) = ran(&format!("{lists} --plot {}", file.display()));
        let rows = out.lines().filter(|it| it.contains("4.00 s to 4.00 s"));
        let rows =
            Vec::from_iter(rows.map(|it| Vec::from_iter(it.split_whitespace().take(2)).join(" ")));
        assert_eq!(
            rows,
            ["convoke 8", "convoke 30", "swim 8", "swim 30"],
            "{out}"
        );
        assert!(
            result.is_ok() && out.ends_with(&format!("convoke simulate {lists}\n")),
            "{out}"
        );
        let svg = std::fs::read_to_string(&file).unwrap();
        assert!(svg.contains("plain SWIM") && !svg.contains("memberlist") && !svg.contains("NaN"));

        let json = |line: &str| serde_json::from_str::<serde_json::Value>(&ran(line).0).unwrap();
        let results = &json(&format!("{lists} --json"))["results"];
        assert_eq!(results[3], json("leave --nodes 30 --protocol swim --json"));
        let error = ran("leave --nodes 8,9 --seeds 2")
            .1
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("2 of 4 runs failed") && error.contains("--nodes 9 --first-seed 2"),
            "{error}"
        );
    }

    #[test]
    fn a_series_names_only_the_time_that_its_scenario_has() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("plot.svg");
        for (scenario, has_time, has_waves) in [
            ("steady", false, false),
            ("scale-in", true, false),
            ("rolling-restart", true, true),
        ] {
            let args = args(&format!("{scenario} --nodes 3,4 --plot {}", file.display()));
            let mut out = Vec::new();
            run(&args, &Plan::simulate, &Stop::default(), &mut out).unwrap();
            for bytes in [out, std::fs::read(&file).unwrap()] {
                let text = String::from_utf8(bytes).unwrap();
                let found = (text.contains("until"), text.contains("slowest wave"));
                assert_eq!(found, (has_time, has_waves), "{text}");
            }
        }
    }

    #[test]
    fn an_interrupted_series_keeps_the_sizes_that_have_run() {
        let stop = Stop::default();
        let runner = |plan: &Plan, seed: u64, progress: &mut dyn FnMut(Progress)| {
            if plan.setup.nodes == 5001 {
                stop.ask();
            }
            progress(Progress { share: 0.5 });
            outcome(crash(seed, 4000))
        };
        let (args, mut out) = (args("crash --nodes 5000,5001 --force"), Vec::new());
        let error = run(&args, &runner, &stop, &mut out).unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with("interrupted after 1 of 2 runs"),
            "{error}"
        );
        let text = String::from_utf8(out).unwrap();
        assert!(
            text.contains(" 5,000 ") && !text.contains(" 5,001 "),
            "{text}"
        );
    }

    #[test]
    fn a_successful_run_writes_its_plot() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("plot.svg");
        let (out, result) = ran(&format!("crash --nodes 8 --plot {}", file.display()));
        assert!(result.is_ok() && out.contains("crash: one member"), "{out}");
        assert!(std::fs::read_to_string(&file).unwrap().starts_with("<svg"));
    }

    #[test]
    fn an_interrupted_command_reports_the_completed_runs() {
        let stop = Stop::default();
        let runner = |_: &Plan, seed: u64, progress: &mut dyn FnMut(Progress)| {
            if seed == 3 {
                stop.ask();
            }
            progress(Progress { share: 0.5 });
            outcome(crash(seed, 4000))
        };
        let mut args = args("crash --nodes 8 --seeds 9");
        // Large enough to run one seed at a time.
        args.nodes = vec![5000];
        args.force = true;
        let mut out = Vec::new();
        let error = run(&args, &runner, &stop, &mut out).unwrap_err();
        let exit = error.downcast_ref::<Exit>().expect("an exit code");
        assert_eq!(exit.code, Code::Interrupted);
        assert_eq!(
            exit.message,
            "interrupted after 2 of 9 runs: results cover the completed runs only"
        );
        let text = String::from_utf8(out).unwrap();
        assert!(text.contains("crash --nodes 5000 --seeds 2\n"), "{text}");
    }

    #[test]
    fn a_world_that_cannot_fit_is_refused() {
        let plan = plan::tests::plan("crash|--nodes|100000").unwrap();
        let exit = fits(&plan, Some(24 << 30)).unwrap_err();
        assert!(exit.message.contains("needs about 1.2 TB"), "{exit}");
        assert!(fits(&plan, None).is_ok());
    }

    #[test]
    fn an_unwritable_plot_is_reported_before_any_run() {
        let runner = |_: &Plan, _: u64, _: &mut dyn FnMut(Progress)| -> Outcome {
            unreachable!("nothing runs")
        };
        let args = args("crash --nodes 8 --plot /none/such/plot.svg");
        let error = run(&args, &runner, &Stop::default(), &mut Vec::new()).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("directory /none/such does not exist"),
            "{error}"
        );
    }
}
