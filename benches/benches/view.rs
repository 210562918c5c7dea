//! Publishing one member's change to a large view, while a reader holds the previous view.

use convoke::LonePublisher;
use convoke_benches::crowd::engine;
use convoke_benches::profile;
use convoke_core::{Engine, NodeId};
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, criterion_group, criterion_main};

const SIZES: [u32; 3] = [100, 10_000, 100_000];

/// An update to a member that stays in the view.
fn change(c: &mut Criterion) {
    let mut group = c.benchmark_group("publish one change");
    for members in SIZES {
        let all = engine(members);
        let changes: Vec<_> = (0..members).map(|n| (&all, profile(n).id())).collect();
        measure(&mut group, &all, &changes);
    }
    group.finish();
}

/// Each member in turn is removed from the view and added again.
fn come_and_go(c: &mut Criterion) {
    let mut group = c.benchmark_group("publish who comes or goes");
    for members in SIZES {
        let (all, alone) = (engine(members), engine(1));
        let ids = (1..members).map(|n| profile(n).id());
        let changes: Vec<_> = ids.flat_map(|id| [(&alone, id), (&all, id)]).collect();
        measure(&mut group, &all, &changes);
    }
    group.finish();
}

/// Starts from the members of `first`, then cycles through `changes`. Each change publishes a
/// member's state as the given engine sees it.
fn measure(
    group: &mut BenchmarkGroup<'_, WallTime>,
    first: &Engine,
    changes: &[(&Engine, NodeId)],
) {
    let mut publisher = LonePublisher::new(first);
    assert_eq!(publisher.view().members().count(), first.size());
    let mut changes = changes.iter().cycle();
    group.bench_function(BenchmarkId::from_parameter(first.size()), |b| {
        b.iter(|| {
            let held = publisher.view();
            let &(engine, id) = changes.next().expect("a cycle does not end");
            publisher.publish(engine, id);
            held
        });
    });
}

/// The cost of listing the members in order, for the first reader after a join.
fn list(c: &mut Criterion) {
    let mut group = c.benchmark_group("list all after one came");
    group.sample_size(10);
    for members in SIZES {
        let (all, alone, id) = (engine(members), engine(1), profile(1).id());
        let mut publisher = LonePublisher::new(&all);
        group.bench_function(BenchmarkId::from_parameter(members), |b| {
            b.iter(|| {
                publisher.publish(&alone, id);
                publisher.publish(&all, id);
                publisher.view().members().count()
            });
        });
    }
    group.finish();
}

criterion_group!(benches, change, come_and_go, list);
criterion_main!(benches);
