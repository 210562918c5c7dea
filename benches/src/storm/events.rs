//! The events, and the figures that each yields.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use convoke_core::message::Rumor;
use convoke_core::{
    Admission, Config, Contact, Engine, Instant, Profile, observers, ring_positions,
};

use super::sample::{Sample, contact};
use crate::change::{Change, RACK, WAVES};
use crate::harness::record::Record;

const ENGINES: usize = 12;
/// The time in which the updates of each kind of event enter, as in the full simulator.
const DECLARATIONS_TIME: Duration = Duration::from_secs(3);
const REFUTATIONS_TIME: Duration = Duration::from_millis(200);
const RESTARTS_TIME: Duration = Duration::from_secs(1);
/// The resolution of the results.
const STEP: Duration = Duration::from_millis(10);
/// The quiet time before each event.
const REST: Duration = Duration::from_secs(15);
const TIME_MAX: Duration = Duration::from_secs(600);

/// Twelve engines that are each other's neighbors on all rings, and so relay every update, as in the whole fleet.
pub(super) struct Fleet {
    sample: Sample,
    /// The synthetic members that events hit. The engines' neighbors are not among them, so that no engine
    /// detects anything itself.
    members: Vec<Arc<Profile>>,
    /// One of those neighbors, which declares the failures and sends all rumors.
    declarer: Contact,
    pub(super) records: Vec<Record>,
}

/// The time until all engines have an event, and an unrelated update that follows its last rumor.
#[derive(Default)]
struct Times {
    event: Duration,
    unrelated: Duration,
}

impl Fleet {
    pub(super) fn new(config: &Config, size: usize) -> Self {
        // The engines lie in the first eighth of every ring, and no other member does.
        let on_rings = |count| {
            let inside = |it: &Arc<Profile>| {
                ring_positions(it.id())
                    .iter()
                    .filter(|&&at| at >> 61 == 0)
                    .count()
            };
            (0..).map(profile).filter(move |it| inside(it) == count)
        };
        let real: Vec<_> = on_rings(3).take(ENGINES).collect();
        let mut members: Vec<_> = on_rings(0).take(size - ENGINES).collect();
        let mut sample = Sample::new(config, &real, &members);
        // What leaves the last engine of a ring comes round to its first.
        let first = |list: &[Arc<Profile>], ring: usize| {
            let places = 0..list.len();
            places
                .min_by_key(|&it| ring_positions(list[it].id())[ring])
                .expect("no list is empty")
        };
        let relay = |ring| (members[first(&members, ring)].id(), first(&real, ring));
        sample.relays = (0..3).map(relay).collect();
        let ids = || real.iter().chain(&members).map(|it| it.id());
        let near: HashSet<_> = real
            .iter()
            .flat_map(|it| observers(it.id(), ids()))
            .collect();
        let neighbors: Vec<_> = members
            .extract_if(.., |it| near.contains(&it.id()))
            .collect();
        Self {
            sample,
            members,
            declarer: contact(&neighbors[0]),
            records: Vec::new(),
        }
    }

    /// A third of the members is declared failed. In the heal all refute, because each side has lost the other.
    pub(super) fn lose_and_heal_a_zone(&mut self) -> anyhow::Result<()> {
        let all = self.members.len();
        self.measure(
            "A zone is lost",
            &[(0..all / 3, Change::Fail(self.declarer.id()))],
            DECLARATIONS_TIME,
        )?;
        self.measure("The heal", &[(0..all, Change::Refute)], REFUTATIONS_TIME)
    }

    pub(super) fn restart_in_waves(&mut self) -> anyhow::Result<()> {
        let all = self.members.len();
        let waves = (0..WAVES).map(|wave| wave * all / WAVES..(wave + 1) * all / WAVES);
        let steps = waves.flat_map(|wave| [(wave.clone(), Change::Leave), (wave, Change::Restart)]);
        self.measure(
            "A wave of a rolling restart",
            &steps.collect::<Vec<_>>(),
            RESTARTS_TIME,
        )
    }

    /// Records the slowest of these steps, and the traffic of all.
    fn measure(
        &mut self,
        name: &str,
        steps: &[(std::ops::Range<usize>, Change)],
        time: Duration,
    ) -> anyhow::Result<()> {
        self.sample.run_for(REST);
        let mut worst = Times::default();
        let bytes = self.sample.bytes;
        for (members, change) in steps {
            let times = self
                .step(members.clone(), *change, time)
                .context(name.to_owned())?;
            worst.event = worst.event.max(times.event);
            worst.unrelated = worst.unrelated.max(times.unrelated);
        }
        run_until(&mut self.sample, |engine| engine.load().0 == 0)?;
        ensure!(
            self.sample.false_failures == 0,
            "{name}: a running member was declared failed"
        );
        let changes: usize = steps.iter().map(|(members, _)| members.len()).sum();
        let bytes = (self.sample.bytes - bytes) as f64 / (changes * ENGINES) as f64;
        self.records.extend([
            Record::new(
                format!("{name}: known to all"),
                "s",
                [worst.event.as_secs_f64()],
            ),
            Record::new(
                format!("{name}: an unrelated update"),
                "s",
                [worst.unrelated.as_secs_f64()],
            ),
            Record::new(
                format!("{name}: sent by a node for each change"),
                "B",
                [bytes],
            ),
        ]);
        Ok(())
    }

    /// Changes these members within `time`. One engine then changes a tag.
    fn step(
        &mut self,
        members: std::ops::Range<usize>,
        change: Change,
        time: Duration,
    ) -> anyhow::Result<Times> {
        let sample = &mut self.sample;
        let mut awaited = Vec::new();
        let began = sample.now;
        for member in &mut self.members[members] {
            let rumor = change.rumor(member);
            if let Rumor::Alive(next) = &rumor {
                sample.silent.remove(&rumor.id());
                *member = next.clone();
            } else {
                sample.silent.insert(rumor.id());
            }
            awaited.push((rumor.id(), rumor.standing()));
            sample.inject(&self.declarer, rumor, time);
        }
        sample.run_for(time);
        let tags = [("time".into(), format!("{began:?}"))].into();
        sample.engines[0].set_tags(sample.now, tags)?;
        sample.drain(0);
        let own = Rumor::Alive(sample.engines[0].profile().clone());
        let mut lists = [awaited, vec![(own.id(), own.standing())]];
        let mut ends = [None; 2];
        loop {
            for (list, end) in lists.iter_mut().zip(&mut ends) {
                let is_known = |(id, standing): &mut _| {
                    let has = |engine: &Engine| {
                        engine
                            .member(*id)
                            .is_some_and(|it| it.standing == *standing)
                    };
                    sample.engines.iter().all(has)
                };
                while list.pop_if(is_known).is_some() {}
                *end = end.or(list.is_empty().then(|| sample.now.since(began)));
            }
            if let [Some(event), Some(unrelated)] = ends {
                let unrelated = unrelated.saturating_sub(time);
                return Ok(Times { event, unrelated });
            }
            ensure!(
                sample.now.since(began) < TIME_MAX,
                "the lists do not converge"
            );
            sample.run_for(STEP);
        }
    }
}

/// Forty engines, which lie anywhere on the rings, lose all other members.
pub(super) fn cut_off_a_rack(config: &Config, size: usize) -> anyhow::Result<Vec<Record>> {
    let all: Vec<_> = (0..).map(profile).take(size).collect();
    let (real, others) = all.split_at(RACK);
    let mut sample = Sample::new(config, real, others);
    sample.run_for(REST);
    sample.silent.extend(others.iter().map(|it| it.id()));
    let began = sample.now;
    let is_aware = |engine: &Engine| engine.partition().is_some();
    let noticed = run_until(&mut sample, is_aware)?.since(began);
    Ok(vec![Record::new(
        "A rack is cut off: all of it report the partition",
        "s",
        [noticed.as_secs_f64()],
    )])
}

/// Runs until the condition holds for every engine.
fn run_until(sample: &mut Sample, condition: impl Fn(&Engine) -> bool) -> anyhow::Result<Instant> {
    let began = sample.now;
    while !sample.engines.iter().all(&condition) {
        ensure!(
            sample.now.since(began) < TIME_MAX,
            "the engines do not settle"
        );
        sample.run_for(STEP);
    }
    Ok(sample.now)
}

/// A member in the admission that the engines of a settled fleet have.
fn profile(number: u32) -> Arc<Profile> {
    let mut profile = crate::profile(number);
    Arc::make_mut(&mut profile).life.admission = Admission(1);
    profile
}
