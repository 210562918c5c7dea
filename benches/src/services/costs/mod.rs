//! Measures the CPU time of each feature through the command, the API and the library, beside
//! the peers. `benches/docs/costs.md` describes the method.
//!
//! Each system is measured alone in its namespace. A record is named `COLUMN|ROW`.

mod agents;
mod library;
mod peers;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::ensure;
use serde::{Deserialize, Serialize};

use crate::harness::meter::{Meter, Scope};
use crate::harness::namespace::{self, report};
use crate::harness::progress;
use crate::harness::record::{Limit, Record, Target};
use crate::harness::report::{self, Run};

const COMMAND: &str = "Command";
const API: &str = "API";
const LIBRARY: &str = "Library";
const PEER_COMMAND: &str = "Peer's command";
const PEER_API: &str = "Peer's API";

const ROUNDS: usize = 3;
const DEADLINE: Duration = Duration::from_secs(180);
const SERVERS: usize = 3;
const SMALL_VALUE: &[u8] = &[b'v'; 100];
const PAGE_KEYS: usize = 100;
const READ_SPAN: Duration = Duration::from_millis(200);
const IDLE_SPAN: Duration = Duration::from_secs(2);
/// The time for a write to reach every server. Serf's gossip takes the longest.
const SETTLE: Duration = Duration::from_secs(1);
/// For each member, so that handlers keep up with the events.
const HANDLER_PAUSE: Duration = Duration::from_millis(2);
const POLL: Duration = Duration::from_millis(20);
const LATENCY_MS: Limit = Limit::AtMost(100.0);
/// The cost of finding the same instances in the large cluster, relative to the small one.
const LOOKUP_GROWTH: Limit = Limit::AtMost(2.0);

/// The size of every input.
struct Input {
    members: usize,
    keys: usize,
    value_bytes: usize,
    watchers: usize,
}

const INPUTS: [Input; 2] = [
    Input {
        members: SERVERS,
        keys: 200,
        value_bytes: 100,
        watchers: 1,
    },
    Input {
        members: 40,
        keys: 10_000,
        value_bytes: 60_000,
        watchers: 100,
    },
];

#[derive(Clone, Copy, Serialize, Deserialize)]
enum System {
    Agents,
    Library,
    Peers,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Part {
    Keys,
    Members,
}

/// A row of the table.
#[derive(Clone, Copy)]
enum Row {
    Get,
    Put,
    Import,
    List,
    Page,
    Watchers,
    Lead,
    Members,
    Owner,
    FewInstances,
    AllInstances,
    DnsA,
    DnsSrv,
    Tags,
    Event,
    HandledEvent,
    Query,
    KeyLatency,
    TagLatency,
}

impl Row {
    fn name(self, input: &Input) -> String {
        let Input {
            members,
            keys,
            value_bytes,
            watchers,
        } = input;
        match self {
            Self::Get => format!("Get, {value_bytes} bytes"),
            Self::Put => format!("Put, {value_bytes} bytes"),
            Self::Import => format!("Import, {keys} keys"),
            Self::List => format!("List, {keys} keys"),
            Self::Page => format!("Page of {PAGE_KEYS}, {keys} keys"),
            Self::Watchers => format!("Put, watched by {watchers}"),
            Self::Lead => format!("Lead and resign, {keys} keys"),
            Self::Members => format!("Members, {members} members"),
            Self::Owner => format!("Owner, {members} members"),
            Self::FewInstances => format!("Service of {SERVERS} instances, {members} members"),
            Self::AllInstances => format!("Service on every member, {members} members"),
            Self::DnsA => format!("DNS A, {members} records"),
            Self::DnsSrv => format!("DNS SRV, {members} records"),
            Self::Tags => format!("Change of a tag, {members} members"),
            Self::Event => format!("Event, {members} members"),
            Self::HandledEvent => format!("Event with handlers, {members} members"),
            Self::Query => format!("Query, {members} members"),
            Self::KeyLatency => format!("Delay of `watch kv`, {members} members"),
            Self::TagLatency => format!("Delay of `watch service`, {members} members"),
        }
    }

    /// How often a write is repeated. A read has `None`, and is repeated for [`READ_SPAN`].
    fn writes(self) -> Option<usize> {
        match self {
            Self::Import | Self::Tags => Some(3),
            Self::KeyLatency | Self::TagLatency => Some(5),
            Self::Lead | Self::Event | Self::Query => Some(20),
            // The CPU time of ended handlers is known only to a hundredth of a second.
            Self::HandledEvent => Some(100),
            Self::Put | Self::Watchers => Some(50),
            Self::Get | Self::List | Self::Page | Self::Members | Self::Owner => None,
            Self::FewInstances | Self::AllInstances | Self::DnsA | Self::DnsSrv => None,
        }
    }
}

/// Times operations on one running system.
struct Bench<'a> {
    input: &'a Input,
    /// Repeats nothing and waits for nothing, so the figures only show that the operations work.
    is_quick: bool,
    scope: Scope,
    /// The CPU seconds that the idle system uses in a second.
    idle: f64,
}

impl Bench<'_> {
    /// Call it when the system has started.
    fn calibrate(&mut self) -> anyhow::Result<()> {
        if !self.is_quick {
            sleep(SETTLE * (2 + self.input.members as u32 / 4));
            let meter = Meter::start(self.scope.clone())?;
            sleep(IDLE_SPAN);
            let cost = meter.read()?;
            self.idle = cost.cpu / cost.seconds;
        }
        Ok(())
    }

    fn settle(&self) {
        if !self.is_quick {
            sleep(SETTLE);
        }
    }

    /// Reports the CPU time of one `step`, which gets a new number each time.
    fn time<T>(
        &self,
        column: &str,
        row: Row,
        mut step: impl FnMut(usize) -> anyhow::Result<T>,
    ) -> anyhow::Result<()> {
        let name = format!("{column}|{}", row.name(self.input));
        let mut step = |n| step(n).map_err(|error| error.context(name.clone()));
        // The first step opens connections and fills caches.
        step(0)?;
        row.writes().inspect(|_| self.settle());
        let meter = Meter::start(self.scope.clone())?;
        let began = Instant::now();
        let mut count = 0;
        loop {
            count += 1;
            std::hint::black_box(step(count)?);
            if matches!(row, Row::HandledEvent) {
                sleep(HANDLER_PAUSE * self.input.members as u32);
            }
            // The clock would cost more than the cheapest reads.
            let is_due = || (count < 64 || count % 64 == 0) && began.elapsed() >= READ_SPAN;
            if self.is_quick || row.writes().map_or_else(is_due, |writes| count == writes) {
                break;
            }
        }
        let wait = began.elapsed().div_f64(count as f64);
        row.writes().inspect(|_| self.settle());
        let cost = meter.read()?;
        let seconds = (cost.cpu - self.idle * cost.seconds).max(0.0) / count as f64;
        report(name.clone(), "µs", seconds * 1e6);
        // These wait for disks and for another member, which costs no CPU time.
        if matches!(row, Row::Put | Row::Import) {
            report(format!("{name}: elapsed"), "µs", wait.as_secs_f64() * 1e6);
        }
        Ok(())
    }
}

impl Input {
    fn value(&self) -> Vec<u8> {
        vec![b'v'; self.value_bytes]
    }

    fn key_names(&self) -> impl Iterator<Item = String> {
        (0..self.keys).map(|n| format!("many/{n:05}"))
    }
}

/// Runs a command that must succeed, and returns its output.
fn run(command: &mut Command) -> anyhow::Result<Vec<u8>> {
    let output = command.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}: {errors}", output.status);
    Ok(output.stdout)
}

/// Prints the table. Returns exit code 1 for a missed target, and 2 for a failure.
pub(super) fn main(program: &Path, is_quick: bool, only_keys: bool) -> ExitCode {
    namespace::serve(|(system, part, input): (System, Part, usize), namespace| {
        let is_own = matches!(system, System::Library);
        let bench = &mut Bench {
            input: &INPUTS[input],
            is_quick,
            scope: if is_own { Scope::Own } else { Scope::Others },
            idle: 0.0,
        };
        let folder = namespace.folder();
        match (system, part) {
            (System::Agents, Part::Keys) => agents::keys(bench, program, folder),
            (System::Agents, Part::Members) => agents::members(bench, program, folder),
            (System::Library, Part::Keys) => library::keys(bench, folder),
            (System::Library, Part::Members) => library::members(bench, folder),
            (System::Peers, Part::Keys) => peers::keys(bench, folder),
            (System::Peers, Part::Members) => peers::members(bench, folder),
        }
    });
    let mut all = Run::new("Costs");
    if let Err(error) = measure(&mut all, is_quick, only_keys) {
        progress(format!("{error:#}"));
        return ExitCode::from(2);
    }
    let columns = columns(&all);
    report::print(&columns);
    if all.failures > 0 {
        return ExitCode::from(2);
    }
    u8::from(!is_quick && columns.iter().any(|it| it.missed() > 0)).into()
}

fn measure(all: &mut Run, is_quick: bool, only_keys: bool) -> anyhow::Result<()> {
    let rounds = if is_quick { 1 } else { ROUNDS };
    let inputs = if is_quick { 1 } else { INPUTS.len() };
    let parts: &[Part] = if only_keys {
        &[Part::Keys]
    } else {
        &[Part::Members, Part::Keys]
    };
    for part in parts.repeat(rounds) {
        for input in 0..inputs {
            for system in [System::Agents, System::Peers, System::Library] {
                namespace::supervise(all, (system, part, input), DEADLINE)?;
            }
        }
    }
    Ok(())
}

/// The medians of the rounds, with their targets.
fn columns(all: &Run) -> [Run; 5] {
    let titles = [API, PEER_API, COMMAND, PEER_COMMAND, LIBRARY];
    let mut columns = titles.map(|title| {
        let mut column = Run::new(title);
        for record in &all.records {
            if let Some(row) = record.name.strip_prefix(&format!("{title}|")) {
                let mut median = Record::new(row, &record.unit, [record.samples.median()]);
                median.target = (record.unit == "ms").then_some(Target::Median(LATENCY_MS));
                column.add(median);
            }
        }
        let lookups = INPUTS
            .each_ref()
            .map(|it| column.record(&Row::FewInstances.name(it)));
        if let [Some(small), Some(large)] = lookups {
            let growth = large.samples.median() / small.samples.median();
            let name = format!("Service of {SERVERS} instances: growth");
            column.add(Record::new(name, "", [growth]).within(LOOKUP_GROWTH));
        }
        column
    });
    columns[0].baseline = Some(PEER_API.into());
    columns[2].baseline = Some(PEER_COMMAND.into());
    columns
}
