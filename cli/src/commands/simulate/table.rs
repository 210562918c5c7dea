//! The text report: times, load and false failures, each with an explanation.

use std::fmt::Write as _;
use std::time::Duration;

use convoke_core::sim::report::{Contender, Scenario, Script};

use super::figures::{Fault, Figures, Time};
use super::layout;
use super::plan::{Plan, VERSION};
use super::row::{Traffic, has_sides};
use super::words::{bytes, count, counted, human_duration, number, round};

/// A note for every report that has times.
pub(super) const LOWER_BOUNDS: &str =
    "Simulated milliseconds are lower bounds: they leave out most of the processing.";
/// A note for the reports of a leave, whose traffic counts for far longer than its time.
pub(super) const LEAVE_TRAFFIC: &str = "Traffic includes idle traffic, and counts for 10 s or, if that is later, until all nodes know.";
/// A note for the reports of a crash, whose times would otherwise be taken for those of `kill -9`.
pub(super) const SILENT_CRASH: &str = "The crash is silent, as when a host loses power. To simulate a killed process, add --set refused=on";

/// A note for the times without quorum.
pub(super) const OUTAGE: &str = "A side lacks quorum while at least one of its nodes does.";

const BOLD: &str = "\x1b[1m";
const DIM: &str = "\x1b[2m";
const GREEN: &str = "\x1b[32m";
const RED: &str = "\x1b[31m";
const RESET: &str = "\x1b[0m";

/// How long the runs took, and how many ran at once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Effort {
    /// Wall-clock time.
    pub(super) took: Duration,
    /// Number of runs in parallel.
    pub(super) parallel: usize,
}

/// Renders the report, with or without colors.
pub(super) fn table(plan: &Plan, figures: &Figures, effort: Effort, colour: bool) -> String {
    let mut page = Page {
        text: String::new(),
        colour,
    };
    page.header(plan);
    page.times(plan, figures);
    page.sides(figures);
    page.quorum(figures);
    page.load(plan, figures);
    page.zones(figures);
    page.alarms(plan, figures);
    page.footer(plan, figures, effort);
    page.text
}

/// The report as it is being written.
struct Page {
    text: String,
    colour: bool,
}

impl Page {
    fn paint(&self, code: &str, text: &str) -> String {
        if self.colour && !text.is_empty() {
            format!("{code}{text}{RESET}")
        } else {
            text.to_owned()
        }
    }

    fn line(&mut self, text: &str) {
        writeln!(self.text, "{}", text.trim_end()).expect("writing to a string cannot fail");
    }

    fn header(&mut self, plan: &Plan) {
        let setup = &plan.setup;
        let title = format!("{}: {}", plan.scenario, lower_first(&plan.meaning));
        self.line(&self.paint(BOLD, &title));
        let loss = match setup.loss {
            0.0 => "no loss".to_owned(),
            loss => format!("{} % loss", percent(loss)),
        };
        let seeds = match plan.seeds {
            1 => format!("seed {}", plan.first_seed),
            seeds => format!(
                "{} starting at {}",
                counted(seeds, "seed"),
                count(plan.first_seed)
            ),
        };
        let cluster = format!(
            "{} nodes running {}{}, {loss}, {seeds}",
            count(setup.nodes as u64),
            name(setup.protocol),
            layout::describe(setup),
        );
        self.line(&cluster);
        let network = format!("{} network: {}", plan.net, lower_first(&plan.travel));
        self.line(&network);
        self.line(&timers(&[plan]));
        if is_crash_silent(plan) {
            self.line(SILENT_CRASH);
        }
        self.line("");
    }

    fn times(&mut self, plan: &Plan, figures: &Figures) {
        let rows = figures.timings(figures.never(&plan.setup));
        if rows.is_empty() {
            return;
        }
        let head = format!(
            "{:<18} {:>9} {:>9} {:>9} {:>9}",
            "TIME", "P50", "P99", "MAX", "SAMPLES"
        );
        self.line(&self.paint(DIM, &head));
        for row in rows {
            let (label, times) = (row.time.label(), row.samples);
            if let Some(timeouts) = row.timeouts {
                self.line(&self.paint(RED, &format!("{label:<18} {timeouts}")));
            }
            if times.len() == 0 {
                continue;
            }
            let [p50, p99, max] = [times.quantile(0.5), times.quantile(0.99), times.max()]
                .map(|time| time.map_or_default(human_duration));
            let samples = count(times.len());
            let meaning = meaning(row.time, plan.setup.scenario);
            let meaning = match plan.sampled_per().filter(|_| !row.time.is_per_run()) {
                Some(per) => self.paint(DIM, &format!("{per}, {meaning}")),
                None => self.paint(DIM, meaning),
            };
            self.line(&format!(
                "{label:<18} {p50:>9} {p99:>9} {max:>9} {samples:>9}  {meaning}"
            ));
        }
        self.line(&self.paint(DIM, LOWER_BOUNDS));
        self.line("");
    }

    fn sides(&mut self, figures: &Figures) {
        let mut lines = figures.sides.lines(figures.runs).into_iter();
        if let Some(head) = lines.next() {
            self.line(&self.paint(DIM, &head));
            lines.for_each(|line| self.line(&line));
            self.line(&self.paint(DIM, "\"no\" means not before the network was restored."));
            self.line("");
        }
    }

    fn quorum(&mut self, figures: &Figures) {
        if figures.outages.is_empty() {
            return;
        }
        self.line(&self.paint(DIM, "QUORUM"));
        for line in figures.outages.lines(figures.runs) {
            self.line(&line);
        }
        self.line(&self.paint(DIM, OUTAGE));
        self.line("");
    }

    fn zones(&mut self, figures: &Figures) {
        let Some(traffic) = figures.traffic().and_then(|it| it.between_zones) else {
            return;
        };
        let head = format!("{:<18} {:>9} {:>9}", "BETWEEN ZONES", "PER SEC", "TOTAL");
        self.line(&self.paint(DIM, &head));
        self.load_row(
            "bytes",
            &bytes(traffic.bytes_per_s as f64),
            &bytes(traffic.bytes as f64),
            "sent to other zones by all nodes, even if lost on the way",
        );
        if let Some(heal) = traffic.heal_bytes {
            let meaning = "the same from the end of the fault to reconvergence";
            self.load_row("bytes to heal", "", &bytes(heal as f64), meaning);
        }
        self.line("");
    }

    fn load_row(&mut self, label: &str, rate: &str, whole: &str, meaning: &str) {
        let meaning = self.paint(DIM, meaning);
        self.line(&format!("{label:<18} {rate:>9} {whole:>9}  {meaning}"));
    }

    fn load(&mut self, plan: &Plan, figures: &Figures) {
        let head = format!("{:<18} {:>9} {:>9}", "LOAD PER NODE", "PER SEC", "TOTAL");
        self.line(&self.paint(DIM, &head));
        if let Some(note) = figures.traffic_note() {
            self.line(&note);
        }
        let traffic = figures.traffic();
        let cell = |of: fn(Traffic) -> String| traffic.map_or("-".to_owned(), of);
        let mut row = |label: &str, rate: String, whole: String, meaning: &str| {
            self.load_row(label, &rate, &whole, meaning);
        };
        row(
            "messages",
            cell(|it| number(it.messages_per_node_per_s)),
            cell(|it| number(it.messages_per_node)),
            "mean protocol messages sent",
        );
        row(
            "bytes",
            cell(|it| bytes(it.bytes_per_node_per_s)),
            cell(|it| bytes(it.bytes_per_node)),
            "sent, including headers, acks and handshakes",
        );
        let busiest = cell(|it| bytes(it.bytes_of_busiest_node as f64));
        row(
            "bytes, busiest",
            String::new(),
            busiest,
            "sent by the busiest node",
        );
        if plan.setup.scenario == Scenario::Leave {
            self.line(&self.paint(DIM, LEAVE_TRAFFIC));
        }
        self.line("");
    }

    fn alarms(&mut self, plan: &Plan, figures: &Figures) {
        self.line(&self.paint(DIM, "FALSE POSITIVES"));
        let false_failures = match plan.setup.scenario {
            Scenario::Partition => "healthy members declared failed by nodes that could reach them",
            _ => "healthy members declared failed, summed over the healthy nodes",
        };
        let scope = if plan.setup.scenario == Scenario::Anomalies {
            ", summed over the worst run's grid"
        } else {
            ", in the worst run"
        };
        let mut row = |label: &str, number: u64, meaning: &str| {
            let meaning = self.paint(DIM, meaning);
            self.line(&format!("{label:<18} {:>9}  {meaning}", count(number)));
        };
        let events = figures.false_failures();
        row("false failures", events.at_healthy, false_failures);
        if events.at_impaired > 0 {
            row(
                "at impaired nodes",
                events.at_impaired,
                "the same at nodes that were paused or losing packets themselves",
            );
        }
        row(
            "members affected",
            figures.false_failed_members_max,
            &format!("distinct healthy members declared failed{scope}"),
        );
        let wrong = if has_sides(&plan.setup) {
            "verdicts on running members, except those across the partition"
        } else {
            "like false failures, but for all running members, even if paused or cut off"
        };
        row("wrong verdicts", figures.wrong_verdicts, wrong);
        row(
            "members concerned",
            figures.wrong_verdict_members_max,
            &format!("distinct members with a wrong verdict{scope}"),
        );
        row(
            "suspicions",
            figures.suspicions,
            "suspicion events, for both failed and healthy members",
        );
        row(
            "refutations",
            figures.refutations,
            "suspicions that were refuted",
        );
        self.line("");
    }

    fn footer(&mut self, plan: &Plan, figures: &Figures, effort: Effort) {
        let checked = match plan.setup.params.checks {
            true => "; invariants checked at every step",
            false => "",
        };
        let verdict = match (figures.faulty, figures.runs) {
            (0, 1) => format!("converged: all nodes agree on the membership{checked}"),
            (0, runs) => format!(
                "converged: all nodes agree on the membership in all {} runs{checked}",
                count(runs)
            ),
            (faulty, runs) => {
                format!("{} of {} failed", count(faulty), counted(runs, "run"))
            }
        };
        let verdict = self.paint(if figures.faulty == 0 { GREEN } else { RED }, &verdict);
        self.line(&verdict);
        let took = effort.took.as_secs_f64().max(1e-6);
        let factor = figures.simulated.as_secs_f64() / took;
        let at_a_time = match effort.parallel {
            1 => String::new(),
            several => format!(", {several} runs in parallel"),
        };
        self.line(&format!(
            "{} simulated in {}{at_a_time}: {} as fast as real time",
            human_duration(figures.simulated),
            human_duration(effort.took),
            times(factor)
        ));
        self.line(&format!(
            "trace {}, version {VERSION}\nreproduce with: {}",
            figures.trace_hash(),
            plan.command()
        ));
    }
}

/// Whether the plan has crashes that are silent by default.
pub(super) fn is_crash_silent(plan: &Plan) -> bool {
    matches!(plan.setup.scenario, Scenario::Crash | Scenario::MassCrash)
        && plan.script != Script::PauseTolerance
        && !plan.set.contains_key("refused")
}

/// What a row of the times measures.
const fn meaning(time: Time, scenario: Scenario) -> &'static str {
    use Scenario::*;
    match (time, scenario) {
        (Time::KnownByAll, JoinStorm | RestartAll) => "until all views converged",
        (Time::KnownByAll, Partition) => "until every node reported the partition",
        (Time::KnownByAll, MassCrash | Anomalies) => "until all nodes observed it",
        (Time::KnownByAll, _) => "from the event until all nodes observed it",
        (Time::Known, _) => "the same, measured per node",
        (Time::FirstSuspected, MassCrash | Anomalies) => "until the first node suspected it",
        (Time::FirstSuspected, _) => "from a crash to the first suspicion",
        (Time::FirstFailed, _) => "until the first node declared it failed",
        (Time::FailedEverywhere, Anomalies) => "until all others declared it failed",
        (Time::FailedEverywhere, Partition) => "until every node listed only its side",
        (Time::FailedEverywhere, _) => "until all live nodes declared it failed",
        (Time::FirstFailureKnown, _) => "until all knew of the first failure",
        (Time::LastFailureKnown, _) => "until all knew of every failure",
        (Time::Healed, RestartAll) => "from the first shutdown to reconvergence",
        (Time::Healed, Steady) => "from the end of starvation to quorum and idle traffic",
        (Time::Healed, Churn) => "only the final settling, after the churn ended",
        (Time::Healed, _) => "from the end of the fault to reconvergence",
    }
}

/// The timers of these plans: their value, or their range.
pub(super) fn timers(plans: &[&Plan]) -> String {
    let range = |timer: fn(&Plan) -> Duration| {
        let all = || plans.iter().map(|plan| timer(plan));
        let [least, most] =
            [all().min(), all().max()].map(|it| round(&human_duration(it.unwrap_or_default())));
        if least == most {
            least
        } else {
            format!("{least} to {most}")
        }
    };
    format!(
        "probe interval {}, minimum suspicion timeout {}",
        range(Plan::probe_interval),
        range(Plan::suspicion_min)
    )
}

/// Describes a failed run, with the command that replays it.
pub(super) fn fault(plan: &Plan, fault: &Fault) -> String {
    let unequal = (!fault.converged).then(|| match fault.differences.is_empty() {
        true => "did not converge in time".to_owned(),
        false => "did not converge: final views differ from the actual membership".to_owned(),
    });
    let what: Vec<String> = unequal
        .into_iter()
        .chain(fault.differences.clone())
        .chain(fault.violations.clone())
        .collect();
    format!(
        "seed {}: {}\n  replay: {}",
        fault.seed,
        what.join("\n  "),
        plan.replay(fault.seed)
    )
}

/// A protocol's display name.
pub(super) const fn name(protocol: Contender) -> &'static str {
    match protocol {
        Contender::Convoke => "Convoke",
        Contender::Lifeguard => "a model of memberlist",
        Contender::Swim => "a model of plain SWIM",
    }
}

/// Formats a fraction as a percentage without trailing zeros, such as `5` or `0.1`.
pub(super) fn percent(share: f64) -> String {
    let text = format!("{:.3}", share * 100.0);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn times(factor: f64) -> String {
    match factor {
        _ if factor < 9.95 => format!("{factor:.1} times"),
        _ => format!("{} times", count(factor.round() as u64)),
    }
}

pub(super) fn lower_first(sentence: &str) -> String {
    let mut chars = sentence.chars();
    let first = chars.next().into_iter().flat_map(char::to_lowercase);
    first.chain(chars.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use convoke_core::sim::report::Run;

    use crate::commands::simulate::figures::tests::{crash, outcome};
    use crate::commands::simulate::plan::tests::plan;

    const EFFORT: Effort = Effort {
        took: Duration::from_millis(500),
        parallel: 2,
    };

    fn shown(colour: bool) -> String {
        let plan = plan("crash|--nodes|1000|--seeds|2|--loss|2.5%").unwrap();
        let mut figures = Figures::default();
        figures.add(&plan.setup, &outcome(crash(1, 4000)));
        figures.add(&plan.setup, &outcome(crash(2, 4500)));
        table(&plan, &figures, EFFORT, colour)
    }

    #[test]
    fn the_report_shows_the_scenario_its_times_and_its_cost() {
        let text = shown(false);
        for expected in [
            "crash: one member crashes\n",
            "1,000 nodes running Convoke, 2.5 % loss, 2 seeds starting at 1\n",
            "lan network: one data center, 0.25 ms median latency\n",
            "known by all          4.00 s    4.50 s    4.50 s         2  from the event",
            "first suspected       900 ms    900 ms    900 ms         2  from a crash",
            "agree on the membership in all 2 runs\n",
            "14.0 s simulated in 500 ms, 2 runs in parallel: 28 times as fast as real time\n",
            "convoke simulate crash --nodes 1000 --loss 0.025 --seeds 2\n",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
        assert!(!text.contains("healed"), "nothing to heal: {text}");
    }

    #[test]
    fn timeouts_are_shown_with_their_count() {
        let plan = plan("partition|--nodes|8|--seeds|2").unwrap();
        let mut figures = Figures::default();
        let never = Run {
            missed: 1,
            ..Run::default()
        };
        figures.add(&plan.setup, &outcome(never));
        let text = table(&plan, &figures, EFFORT, true);
        let expected = format!("{RED}healed             not within 120 s (1 of 1){RESET}\n");
        assert!(text.contains(&expected), "{text}");
        let healed = Run {
            healed: vec![Duration::from_secs(1)],
            ..Run::default()
        };
        figures.add(&plan.setup, &outcome(healed));
        let text = table(&plan, &figures, EFFORT, false);
        assert!(
            text.contains("healed             not within 120 s (1 of 2)\n"),
            "{text}"
        );
        assert!(text.contains("healed                1.00 s"), "{text}");
    }

    #[test]
    fn colours_change_nothing_but_colours_and_no_line_is_long() {
        let (plain, coloured) = (shown(false), shown(true));
        assert!(!plain.contains('\x1b') && coloured.contains('\x1b'));
        let mut stripped = coloured;
        for code in [BOLD, DIM, GREEN, RED, RESET] {
            stripped = stripped.replace(code, "");
        }
        assert_eq!(stripped, plain);
        for line in plain.lines() {
            assert!(
                line.chars().count() <= 110 && line.trim_end() == line,
                "{line}"
            );
        }
    }

    #[test]
    fn a_failed_run_is_shown_with_its_seed_and_replay_command() {
        let plan = plan("crash|--nodes|8|--seeds|9").unwrap();
        let fault = super::fault(
            &plan,
            &Fault {
                seed: 4,
                converged: false,
                differences: vec!["node 3, which runs, is held failed by 2 of 7".into()],
                violations: vec!["n1 rose from the dead".into()],
            },
        );
        let expected = "seed 4: did not converge: final views differ from the actual membership\n  node 3, \
         which runs, is held failed by 2 of 7\n  n1 rose from the dead\n  replay: convoke \
         simulate crash --nodes 8 --first-seed 4";
        assert_eq!(fault, expected);
    }

    #[test]
    fn fractions_are_shown_in_percent() {
        assert_eq!(
            [0.05, 0.001, 0.5, 0.3].map(percent),
            ["5", "0.1", "50", "30"]
        );
    }
}
