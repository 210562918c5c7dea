//! Publishing one member's change to a large view, and reading views meanwhile.

use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, RwLock};
use std::thread;
use std::time::{Duration, Instant};

use convoke::{LonePublisher, View};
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

/// The time of one read while other threads read too, and one publishes without pause. The baseline takes
/// its write lock only to swap the pointer.
fn read(c: &mut Criterion) {
    let mut group = c.benchmark_group("read while publishing");
    let (all, id) = (engine(10_000), profile(1).id());
    let mut publisher = LonePublisher::new(&all);
    let (reader, locked) = (publisher.reader(), RwLock::new(publisher.view()));
    for threads in [1, 2, 4] {
        group.bench_function(BenchmarkId::new("lock-free", threads), |b| {
            b.iter_custom(|reads| race(threads, reads, &reader, || publisher.publish(&all, id)));
        });
        group.bench_function(BenchmarkId::new("RwLock", threads), |b| {
            let read = || locked.read().expect("nothing panics").clone();
            let mut publish = || {
                publisher.publish(&all, id);
                let view = publisher.view();
                let _old = std::mem::replace(&mut *locked.write().expect("nothing panics"), view);
            };
            b.iter_custom(|reads| race(threads, reads, &read, &mut publish));
        });
    }
    group.finish();
}

/// The time until each of the threads has read that often.
fn race(
    threads: usize,
    reads: u64,
    read: &(impl Fn() -> Arc<View> + Sync),
    mut publish: impl FnMut(),
) -> Duration {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let readers = scope.spawn(|| {
            let began = Instant::now();
            thread::scope(|scope| {
                for _ in 0..threads {
                    scope.spawn(|| (0..reads).for_each(|_| drop(black_box(read()))));
                }
            });
            is_done.store(true, Relaxed);
            began.elapsed()
        });
        while !is_done.load(Relaxed) {
            publish();
        }
        readers.join().expect("nothing panics")
    })
}

criterion_group!(benches, change, come_and_go, list, read);
criterion_main!(benches);
