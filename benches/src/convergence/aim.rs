//! What Convoke's figures are held to, and whether they are.

use std::collections::BTreeSet;

use serde::Serialize;

use super::engine::Engine;
use super::error::Error;
use super::figure::{Figure, Quantity};
use super::outcome::{Outcome, Value};
use super::report::Entry;
use super::words;

/// A cluster of so many nodes joins as a fleet is rolled out, and rests for ten minutes.
pub(super) const FLEET: usize = 1000;
/// So many of them join at the same time.
pub(super) const FLEET_AT_ONCE: usize = 32;

/// What all that became of aims stands under.
pub(super) const HEADING: &str = "what Convoke is held to, by the median of the rounds, and of false failures by the worst \
     (what the known misses go into, by profiles: benches/docs/profiles.md)";

/// The most that a quantity may be.
struct Aim {
    figure: Figure,
    quantity: Quantity,
    /// The size of a cluster, and the most there.
    most: &'static [(usize, f64)],
}

impl Aim {
    const fn new(figure: Figure, quantity: Quantity, most: &'static [(usize, f64)]) -> Self {
        Self {
            figure,
            quantity,
            most,
        }
    }

    /// What is said of these rounds; `alone` are those of QUIC alone.
    fn judge(&self, entry: &Entry, alone: Option<&Entry>) -> Option<Judged> {
        let (nodes, most) = *self.most.iter().find(|(nodes, _)| *nodes == entry.nodes)?;
        let measured = measured(entry, self.quantity);
        // It finds nobody dead.
        let alone = alone.filter(|_| self.quantity != Quantity::FalseFailures);
        Some(Judged {
            figure: self.figure,
            nodes,
            quantity: self.quantity,
            measured,
            most,
            quic_alone: alone.and_then(|alone| self::measured(alone, self.quantity)),
            held: matches!(measured, Some(Value::Is(value)) if value <= most),
        })
    }
}

const AIMS: [Aim; 13] = [
    Aim::new(
        Figure::Join,
        Quantity::Whole,
        &[(128, 1.0), (256, 2.0), (512, 5.0), (FLEET, 300.0)],
    ),
    Aim::new(
        Figure::Idle,
        Quantity::Cpu,
        &[
            (16, 400.0),
            (64, 400.0),
            (128, 400.0),
            (256, 400.0),
            (512, 400.0),
        ],
    ),
    Aim::new(
        Figure::Idle,
        Quantity::Bytes,
        &[
            (16, 350.0),
            (64, 350.0),
            (128, 350.0),
            (256, 350.0),
            (512, 350.0),
        ],
    ),
    Aim::new(Figure::Idle, Quantity::Memory, &[(128, 0.8)]),
    Aim::new(Figure::Idle, Quantity::FalseFailures, &[(FLEET, 0.0)]),
    Aim::new(
        Figure::Leave,
        Quantity::All,
        &[(128, 0.05), (256, 0.08), (FLEET, 0.25)],
    ),
    Aim::new(Figure::Crash, Quantity::All, &[(128, 5.0), (256, 5.0)]),
    Aim::new(Figure::Crash10, Quantity::All, &[(128, 8.0)]),
    Aim::new(Figure::Kill, Quantity::All, &[(12, 1.5)]),
    Aim::new(Figure::Kill, Quantity::Memory, &[(12, 16.0)]),
    Aim::new(Figure::Loss5, Quantity::FalseFailures, &[(128, 0.0)]),
    Aim::new(Figure::Loss20, Quantity::FalseFailures, &[(128, 0.0)]),
    Aim::new(Figure::Partition, Quantity::Healed, &[(128, 2.0)]),
];

/// What became of an aim.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Judged {
    figure: Figure,
    nodes: usize,
    quantity: Quantity,
    /// None where a round gave nothing.
    measured: Option<Value>,
    most: f64,
    /// What QUIC takes for the same without an engine, where that was measured too.
    quic_alone: Option<Value>,
    /// Whether it was measured in every round, and is no more than that.
    pub(super) held: bool,
}

/// The sizes of which something is said of this figure.
pub(super) fn sizes(figure: Figure) -> Vec<usize> {
    let aims = AIMS.iter().filter(|aim| aim.figure == figure);
    let sizes: BTreeSet<usize> = aims
        .flat_map(|aim| aim.most)
        .map(|(nodes, _)| *nodes)
        .collect();
    sizes.into_iter().collect()
}

/// What became of the aims so far, where Convoke was measured.
pub(super) fn judge(entries: &[Entry]) -> Vec<Judged> {
    let of = |engine| entries.iter().filter(move |entry| entry.engine == engine);
    let mut judged = Vec::new();
    for entry in of(Engine::Convoke) {
        let alone = of(Engine::BareQuic)
            .find(|alone| (alone.figure, alone.nodes) == (entry.figure, entry.nodes));
        let aims = AIMS.iter().filter(|aim| aim.figure == entry.figure);
        judged.extend(aims.filter_map(|aim| aim.judge(entry, alone)));
    }
    judged
}

/// Fails where one was missed.
pub(super) fn check(judged: &[Judged]) -> Result<(), Error> {
    let missed = judged.iter().filter(|aim| !aim.held).count();
    if missed == 0 {
        Ok(())
    } else {
        Err(Error::Missed(missed))
    }
}

fn measured(entry: &Entry, quantity: Quantity) -> Option<Value> {
    let gave = |outcome: &Outcome| outcome.readings.iter().any(|(read, _)| *read == quantity);
    let all = entry
        .rounds
        .iter()
        .all(|round| round.as_ref().is_ok_and(gave));
    let summary = entry.quantity(quantity).filter(|_| all)?;
    Some(match quantity {
        Quantity::FalseFailures => summary.max,
        _ => summary.median,
    })
}

impl Judged {
    /// What was done, what came of it, the most that it may be, whether that is held, and what of it
    /// QUIC takes where that is known.
    pub(super) fn cells(&self) -> Vec<String> {
        let say = |value| words::value(self.quantity, value);
        let measured = self
            .measured
            .map_or("not measured in every round".to_owned(), say);
        let verdict = if self.held { "held" } else { "missed" };
        let mut cells = vec![
            format!("{}, N={}", self.figure.words(), self.nodes),
            format!("{} {measured}", self.quantity.words()),
            format!("at most {}", say(Value::Is(self.most))),
            verdict.to_owned(),
        ];
        let alone = self.quic_alone.map(say);
        cells.extend(alone.map(|value| format!("QUIC alone took {value}")));
        cells
    }
}

#[cfg(test)]
mod tests {
    use super::super::outcome::Assignment;
    use super::*;

    const SLOW: Value = Value::Is(1.01);
    const FAST: Value = Value::Is(1.0);

    fn entry(given: &Assignment, quantity: Quantity, rounds: &[Option<Value>]) -> Entry {
        let round = |value: &Option<Value>| {
            let readings = vec![(quantity, value.ok_or("nothing")?)];
            Ok(Outcome {
                readings,
                ..Outcome::default()
            })
        };
        Entry::new(given, rounds.iter().map(round).collect())
    }

    fn judged(given: &Assignment, quantity: Quantity, rounds: &[Option<Value>]) -> Vec<bool> {
        let judged = judge(&[entry(given, quantity, rounds)]);
        assert_eq!(check(&judged).is_ok(), judged.iter().all(|aim| aim.held));
        judged.iter().map(|aim| aim.held).collect()
    }

    fn joins(engine: Engine, nodes: usize, rounds: &[Option<Value>]) -> Vec<bool> {
        let given = Assignment::of(engine, Figure::Join, nodes);
        judged(&given, Quantity::Whole, rounds)
    }

    #[test]
    fn an_aim_is_held_up_to_its_value() {
        assert_eq!(joins(Engine::Convoke, 128, &[Some(FAST)]), [true]);
        assert_eq!(joins(Engine::Convoke, 128, &[Some(SLOW)]), [false]);
        let never = Some(Value::NotWithin(0.5));
        assert_eq!(joins(Engine::Convoke, 128, &[never]), [false]);
        let slow_once = [Some(FAST), Some(SLOW), Some(FAST)];
        assert_eq!(joins(Engine::Convoke, 128, &slow_once), [true]);
    }

    #[test]
    fn what_was_not_measured_in_every_round_is_missed() {
        assert_eq!(joins(Engine::Convoke, 128, &[None]), [false]);
        assert_eq!(joins(Engine::Convoke, 128, &[Some(FAST), None]), [false]);
    }

    #[test]
    fn one_round_with_a_false_failure_is_one_too_many() {
        let given = Assignment::of(Engine::Convoke, Figure::Loss20, 128);
        let [none, one] = [0.0, 1.0].map(|count| Some(Value::Is(count)));
        let judged = |rounds: [_; 3]| judged(&given, Quantity::FalseFailures, &rounds);
        assert_eq!(judged([none, none, none]), [true]);
        assert_eq!(judged([none, one, none]), [false]);
    }

    #[test]
    fn what_quic_alone_took_stands_beside_what_convoke_did() {
        let cpu = |engine, nodes, value| {
            let given = Assignment::of(engine, Figure::Idle, nodes);
            entry(&given, Quantity::Cpu, &[Some(Value::Is(value))])
        };
        let judged = judge(&[
            cpu(Engine::Convoke, 16, 523.0),
            cpu(Engine::Convoke, 64, 423.0),
            cpu(Engine::BareQuic, 16, 262.0),
        ]);
        let of_cpu = judged.iter().filter(|aim| aim.quantity == Quantity::Cpu);
        let last: Vec<_> = of_cpu.map(|aim| aim.cells().pop().unwrap()).collect();
        assert_eq!(last, ["QUIC alone took 262", "missed"]);
    }

    #[test]
    fn nothing_is_said_of_other_sizes_and_engines() {
        assert!(joins(Engine::Convoke, 127, &[Some(FAST)]).is_empty());
        assert!(joins(Engine::Foca, 128, &[Some(FAST)]).is_empty());
    }

    #[test]
    fn every_aim_is_of_a_figure_that_is_measured_there() {
        assert_eq!(sizes(Figure::Join), [128, 256, 512, 1000]);
        assert_eq!(sizes(Figure::Idle), [16, 64, 128, 256, 512, 1000]);
        assert_eq!(sizes(Figure::Kill), [12]);
    }
}
