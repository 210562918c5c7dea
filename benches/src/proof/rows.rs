//! The rows of the table: what each simulates and shows, and its targets.

use super::reading::Reading::{self, *};
use crate::harness::record::Limit::{self, AtMost, Below};

/// The title of a group of rows, and the function that adds them.
type Group = (&'static str, fn(&mut Plan));

pub(super) const GROUPS: [Group; 12] = [
    ("Graceful leave", leave),
    ("Silent crash", crash),
    ("Mass failure", mass_crash),
    ("Slow members (Lifeguard's experiments)", slow_members),
    ("Packet loss", loss),
    ("Partitions", partitions),
    ("Concurrent joins and restarts", storms),
    ("Idle load", idle),
    ("Across four regions, round trips of up to 290 ms", regions),
    ("A rack of 2 % is cut off", rack),
    ("Running members that were declared failed", running_members),
    (
        "False failures by size and share (events / events at healthy nodes / members affected)",
        sizes_and_shares,
    ),
];

/// Two pairs of node count and seed count: one for the full table, and one for `--quick`.
type Scale = [(usize, u64); 2];

const SMALL: Scale = [(128, 40), (32, 10)];
const MEDIUM: Scale = [(1000, 40), (128, 10)];
const LARGE: Scale = [(10_000, 2), (1000, 1)];
const LOSSY: Scale = [(256, 5), (48, 1)];

const DETECTION: &[Limit] = &[AtMost(5000.0), Below(7000.0)];
const ZERO: &[Limit] = &[AtMost(0.0)];
const ANOMALIES: [(&str, &str); 2] = [("I/O block", "io-block"), ("freeze", "freeze")];
const DEGRADED: [(&str, &str); 2] = [
    ("lose 80 % of packets", "lossy"),
    ("receive nothing in alternate 20 s periods", "one-way"),
];

#[derive(Debug)]
pub(super) struct Row {
    /// Starts at 1.
    pub(super) group: usize,
    pub(super) what: String,
    pub(super) case: Case,
    pub(super) reading: Reading,
    /// For Convoke: one limit for all of the reading's values, or one for each.
    pub(super) limits: Vec<Limit>,
}

/// What is simulated.
#[derive(Clone, Debug)]
pub(super) struct Case {
    scenario: String,
    pub(super) size: Size,
    /// The most seeds for memberlist and SWIM, which are slower to simulate. With 0 they are omitted.
    model_seeds_max: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) nodes: usize,
    pub(super) seeds: u64,
}

pub(super) struct Plan {
    quick: bool,
    seeds: Option<u64>,
    group: usize,
    rows: Vec<Row>,
}

/// The rows of these groups, or of all groups if `groups` is empty. `seeds` replaces every row's
/// own count.
pub(super) fn plan(groups: &[u8], quick: bool, seeds: Option<u64>) -> Vec<Row> {
    let mut plan = Plan {
        quick,
        seeds,
        group: 0,
        rows: Vec::new(),
    };
    for (group, (_, add_rows)) in (1..).zip(GROUPS) {
        if groups.is_empty() || groups.contains(&group) {
            plan.group = group.into();
            add_rows(&mut plan);
        }
    }
    plan.rows
}

impl Case {
    /// The arguments of `convoke simulate` for each column.
    pub(super) fn commands(&self) -> Vec<String> {
        let protocols = ["", " --protocol lifeguard", " --protocol swim"];
        let (scenario, nodes) = (&self.scenario, self.size.nodes);
        let columns = protocols.into_iter().zip(self.seeds());
        columns
            .map(|(flag, seeds)| format!("{scenario} --nodes {nodes} --seeds {seeds}{flag}"))
            .collect()
    }

    /// The number of seeds for each column.
    pub(super) fn seeds(&self) -> Vec<u64> {
        match self.size.seeds.min(self.model_seeds_max) {
            0 => vec![self.size.seeds],
            models => vec![self.size.seeds, models, models],
        }
    }

    fn with_model_seeds(self, model_seeds_max: u64) -> Self {
        Self {
            model_seeds_max,
            ..self
        }
    }

    /// Convoke alone, with the minimum suspicion timeout that the models have at this size on a LAN.
    fn tolerant(mut self) -> Self {
        let timeout = model_suspicion_ms(self.size.nodes);
        self.scenario += &format!(" --set tolerate_pause={timeout}ms");
        self.with_model_seeds(0)
    }

    /// Convoke alone, tuned for fast detection.
    fn fast(mut self) -> Self {
        self.scenario += " --set detect_within=2500ms";
        self.with_model_seeds(0)
    }
}

impl Plan {
    fn pick<T: Copy>(&self, full_and_quick: [T; 2]) -> T {
        full_and_quick[usize::from(self.quick)]
    }

    fn case(&self, scenario: impl Into<String>, scale: Scale) -> Case {
        let (nodes, seeds) = self.pick(scale);
        let seeds = self.seeds.unwrap_or(seeds);
        Case {
            scenario: scenario.into(),
            size: Size { nodes, seeds },
            model_seeds_max: u64::MAX,
        }
    }

    fn row(&mut self, what: impl Into<String>, case: Case, reading: Reading, limits: &[Limit]) {
        let (group, what, limits) = (self.group, what.into(), limits.to_vec());
        self.rows.push(Row {
            group,
            what,
            case,
            reading,
            limits,
        });
    }

    /// Without further parameters, the scenario runs Lifeguard's whole grid.
    fn anomalies(&self, anomaly: &str) -> Case {
        let grid = self.pick(["", " --set anomalous=8 --set stop=32768ms"]);
        let scenario = format!("anomalies --set anomaly={anomaly}{grid}");
        self.case(scenario, [(128, 5), (48, 1)]).with_model_seeds(1)
    }

    /// Returns the row's title and its case.
    fn loss(&self, percent: u32) -> (String, Case) {
        let minutes = self.pick([10, 2]);
        let what = format!("{percent} % loss for {minutes} minutes: false failures");
        let scenario = format!("loss --loss {percent}% --set duration={minutes}m");
        (what, self.case(scenario, LOSSY).with_model_seeds(1))
    }
}

fn leave(plan: &mut Plan) {
    for (scale, limit) in [(SMALL, 15.0), (MEDIUM, 20.0), (LARGE, 30.0)] {
        plan.row(
            "known by all",
            plan.case("leave", scale),
            Known,
            &[AtMost(limit)],
        );
    }
    for (scale, limit) in [([(128, 200), (32, 40)], 60.0), (MEDIUM, 300.0)] {
        let what = "known by all at 5 % loss, 99th percentile";
        let case = plan.case("leave --loss 5%", scale);
        plan.row(what, case, KnownP99, &[AtMost(limit)]);
    }
    for scale in [SMALL, MEDIUM, LARGE] {
        let case = plan.case("leave", scale);
        // Five for the leave, and twelve of idle traffic.
        plan.row(
            "all messages per node in 10 s",
            case,
            Messages,
            &[AtMost(17.0)],
        );
    }
}

fn crash(plan: &mut Plan) {
    let large = plan.case("crash", [(10_000, 40), (1000, 2)]);
    for case in [
        plan.case("crash", SMALL),
        plan.case("crash", MEDIUM),
        large.with_model_seeds(plan.pick(LARGE).1),
    ] {
        plan.row("detected by all", case, Failed, DETECTION);
    }
    for scale in [SMALL, MEDIUM] {
        let case = plan.case("crash", scale).tolerant();
        plan.row(
            "with the models' suspicion timeout: detected by all",
            case,
            Failed,
            &[],
        );
    }
    for scale in [SMALL, MEDIUM, LARGE] {
        let what = "with `detect_within = 2.5s`: detected by all";
        let case = plan.case("crash", scale).fast();
        plan.row(what, case, Failed, &[Below(2500.0)]);
    }
    let case = plan.case("steady", SMALL).fast();
    plan.row("at 2.5 s: idle traffic per node", case, ByteRate, &[]);
    for (name, anomaly) in ANOMALIES {
        let what = format!("at 2.5 s: healthy members declared failed, {name} as in 4");
        let case = plan.anomalies(anomaly).fast();
        plan.row(what, case, FalseFailuresByObserver, &[]);
    }
    let (_, case) = plan.loss(5);
    let what = "at 2.5 s: total suspicions at 5 % loss";
    plan.row(what, case.clone().fast(), Suspicions, &[]);
    let what = "at 2.5 s: false failures at 5 % loss";
    plan.row(what, case.clone().fast(), FalseFailures, &[]);
    let what = "default settings: total suspicions at 5 % loss";
    plan.row(what, case, Suspicions, &[]);
}

fn mass_crash(plan: &mut Plan) {
    let cases = [(10, 10, 4000.0), (30, 14, 6000.0), (50, 16, 8000.0)].map(|limits| {
        let (percent, seconds, _) = limits;
        let scenario = format!("mass-crash --set share={percent}% --set duration={seconds}s");
        (limits, plan.case(scenario, [(1000, 3), (200, 2)]))
    });
    for ((percent, seconds, _), case) in cases.clone() {
        let what = format!("{percent} % crash: last failure detected by all, max");
        plan.row(what, case, FailedMax, &[Below(f64::from(seconds) * 1e3)]);
    }
    for ((percent, seconds, bytes), case) in cases {
        let what = format!("{percent} % crash: traffic per node over {seconds} s");
        plan.row(what, case, ByteRate, &[Below(bytes)]);
    }
}

fn slow_members(plan: &mut Plan) {
    for (name, anomaly) in ANOMALIES {
        let columns = "events / events at healthy nodes / members affected";
        let what = format!("{name}: healthy members declared failed ({columns})");
        plan.row(what, plan.anomalies(anomaly), FalseFailuresByObserver, ZERO);
    }
    for (name, anomaly) in ANOMALIES {
        let what = format!("{name}: 32 s pauses detected by all");
        plan.row(what, plan.anomalies(anomaly), Failed, DETECTION);
    }
}

fn loss(plan: &mut Plan) {
    for percent in [5, 10, 20, 30] {
        let (what, case) = plan.loss(percent);
        plan.row(what, case, FalseFailures, ZERO);
    }
    for (fault, cut) in DEGRADED {
        let what = format!("1 % of the nodes {fault}: false failures of other nodes");
        let case = plan.case(format!("asymmetric --set cut={cut}"), [(256, 3), (100, 1)]);
        plan.row(what, case, FalseFailures, ZERO);
    }
}

/// The verdicts on the impaired members themselves, which are not false failures.
fn running_members(plan: &mut Plan) {
    let scale = [(128, 5), (32, 1)];
    for seconds in [2, 5, 8, 12] {
        let scenario = format!(
            "anomalies --set anomaly=freeze --set anomalous=1 --set stop={seconds}s --set run=30s --set duration=30s"
        );
        let what = format!("one member freezes once for {seconds} s");
        plan.row(what, plan.case(scenario, scale), RunningFailed, &[]);
    }
    let what = "one member is cut off in alternate 5 s periods";
    plan.row(what, plan.case("flapping", scale), RunningFailed, &[]);
    let case = plan.case("asymmetric --set cut=lossy", [(256, 3), (100, 1)]);
    plan.row(
        "1 % of the nodes lose 80 % of packets",
        case,
        RunningFailed,
        &[],
    );
}

fn sizes_and_shares(plan: &mut Plan) {
    let mut at_each_size = |what: &str, scenario: &str| {
        for scale in [[(16, 3), (16, 1)], [(64, 3), (24, 1)], [(256, 3), (32, 1)]] {
            plan.row(
                what,
                plan.case(scenario, scale),
                FalseFailuresByObserver,
                &[],
            );
        }
    };
    for (fault, cut) in DEGRADED {
        for percent in [5, 10, 30] {
            let scenario = format!("asymmetric --set cut={cut} --set share={percent}%");
            at_each_size(&format!("{percent} % of the nodes {fault}"), &scenario);
        }
    }
    for percent in [30, 40, 50] {
        let scenario = format!("loss --loss {percent}% --set duration=2m");
        at_each_size(&format!("{percent} % loss for 2 minutes"), &scenario);
    }
}

fn partitions(plan: &mut Plan) {
    let minutes = plan.pick([30, 5]);
    let long = (format!("{minutes} minutes"), minutes);
    let short = ("60 s".to_owned(), 1);
    // In some partitions the sides find each other again by chance. The last number of each entry
    // is the seed count that the full table uses for those.
    let series = [
        (&short, [(256, 5), (48, 2)], 5),
        (&short, [(1000, 5), (100, 1)], 5),
        (&long, [(256, 1), (48, 1)], 1),
        (&long, [(1000, 1), (100, 1)], 9),
    ];
    for (index, ((length, minutes), scale, seeds)) in series.into_iter().enumerate() {
        let singles = format!("split={}:1:1", plan.pick(scale).0 - 2);
        let by_chance = [(scale[0].0, seeds), scale[1]];
        for (name, cut, scale) in [
            ("halves", "split=1:1", scale),
            ("90 % and 10 %", "split=9:1", scale),
            ("a half and two quarters", "split=2:1:1", scale),
            ("two single nodes and the rest", singles.as_str(), by_chance),
            ("thirds", "split=1:1:1", scale),
            ("halves, one way", "cut=one-way", by_chance),
            ("single pairs of nodes", "cut=pairs", scale),
        ] {
            let scenario = format!("partition --set {cut} --set duration={minutes}m");
            let mut case = plan.case(scenario, scale);
            // The memberlist and SWIM models do not reconnect to failed members. One row shows
            // that, and the other rows omit the models.
            if (index, name) != (0, "halves") {
                case = case.with_model_seeds(0);
            }
            // Detection does not depend on the duration, and a cut between pairs fails no member.
            if index == 0 && cut != "cut=pairs" {
                let what = format!("{name}: every node lists only its side");
                plan.row(what, case.clone(), Failed, &[]);
                let what = format!("{name}: every node reports the partition");
                plan.row(what, case.clone().with_model_seeds(0), Known, &[]);
            }
            let what = format!("{name}, {length}: time to merge");
            // In a long partition the side with quorum reaps the other side, and the merge must
            // transfer those members again.
            let median = if *minutes > 1 { 2500.0 } else { 1000.0 };
            let limits = [AtMost(median), AtMost(5000.0)];
            plan.row(what, case.clone(), Healed, &limits);
            if index == 0 && cut == "cut=pairs" {
                let what = format!("{name}, {length}: false failures");
                plan.row(what, case, FalseFailures, ZERO);
            }
        }
    }
}

fn rack(plan: &mut Plan) {
    for scale in [[(250, 3), (100, 2)], [(1000, 3), (200, 1)]] {
        let case = plan.case("partition --set split=49:1 --set duration=45s", scale);
        let (case, limits) = (case.with_model_seeds(0), [AtMost(10_000.0)]);
        plan.row("it has lost quorum", case.clone(), RackLostQuorum, &limits);
        plan.row(
            "it has stopped answering",
            case.clone(),
            RackStopped,
            &limits,
        );
        plan.row("every node lists only its side", case, Failed, &[]);
    }
}

fn storms(plan: &mut Plan) {
    let [join, free, restart] =
        ["join-storm", "join-storm --set cpu=off", "restart-all"].map(|scenario| {
            plan.case(scenario, [(1000, 16), (200, 4)])
                .with_model_seeds(2)
        });
    let what = "all join one node, with CPU costs: convergence";
    plan.row(what, join.clone(), Known, &[Below(2000.0)]);
    let what = "all join one node, without CPU costs: convergence";
    plan.row(what, free, Known, &[Below(1000.0)]);
    let what = "all join one node: sent by the busiest node, max";
    // Besides answering each join, the seed sends the whole member list to about one joiner in
    // seven during anti-entropy.
    plan.row(what, join, BusiestBytes, &[AtMost(9e6)]);
    let what = "all restart within a second: convergence after the first stop";
    plan.row(what, restart, Healed, &[AtMost(3000.0)]);
}

fn idle(plan: &mut Plan) {
    for (what, reading, limit) in [
        ("traffic per node, with headers", ByteRate, 260.0),
        ("messages per node per second", MessageRate, 2.1),
    ] {
        for scale in [SMALL, MEDIUM, LARGE] {
            plan.row(what, plan.case("steady", scale), reading, &[AtMost(limit)]);
        }
    }
}

fn regions(plan: &mut Plan) {
    let [leave, crash, steady] = ["leave", "crash", "steady"]
        .map(|scenario| plan.case(format!("{scenario} --net wan"), [(128, 20), (32, 10)]));
    plan.row("leave: known by all", leave, Known, &[]);
    let limits = [AtMost(12_300.0), Below(17_000.0)];
    plan.row("crash: detected by all", crash, Failed, &limits);
    let what = "idle traffic per node, with headers";
    plan.row(what, steady, ByteRate, &[AtMost(260.0)]);
    let (what, mut case) = plan.loss(2);
    case.scenario += " --net wan";
    plan.row(what, case, FalseFailures, ZERO);
}

/// The models' minimum suspicion timeout. The benchmarks are built without the simulator.
fn model_suspicion_ms(nodes: usize) -> u128 {
    4 * ((nodes as f64).log10().max(1.0) * 1000.0) as u128
}

#[cfg(test)]
mod tests {
    use convoke_core::sim::baseline::Config;

    #[test]
    fn the_tolerant_rows_have_the_timeout_of_the_models() {
        for nodes in 1..=10_000 {
            let expected = Config::lifeguard().suspicion_min(nodes).as_millis();
            assert_eq!(super::model_suspicion_ms(nodes), expected, "{nodes}");
        }
    }
}
