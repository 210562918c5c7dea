//! The engine's hot paths: the work for every packet and every update.

use convoke_benches::crowd::{contact, drain, engine, flush, informed, ping, renewed};
use convoke_core::message::{Message, Rumor};
use convoke_core::{Class, Instant};
use criterion::{BatchSize, BenchmarkId, Criterion, criterion_group, criterion_main};

const SIZES: [u32; 3] = [100, 10_000, 100_000];

/// From a decoded ping to an ack that is ready to encode.
fn handle_ping(c: &mut Criterion) {
    let mut group = c.benchmark_group("handle a ping");
    for members in SIZES {
        let mut engine = engine(members);
        let prober = contact(1);
        let ping = engine.packet([ping()]);
        group.bench_function(BenchmarkId::from_parameter(members), |b| {
            b.iter_batched(
                || ping.clone(),
                |ping| {
                    engine.handle_packet(Instant::ORIGIN, &prober, Class::Datagram, ping);
                    drain(&mut engine)
                },
                BatchSize::SmallInput,
            );
        });
    }
    group.finish();
}

/// Applies a member's new version and queues it for gossip.
fn accept_update(c: &mut Criterion) {
    let mut group = c.benchmark_group("accept an update");
    for members in SIZES {
        let (mut engine, other) = (engine(members), engine(3));
        let teller = contact(1);
        let mut told = 0;
        let others = u64::from(members - 2);
        let mut next = || {
            told += 1;
            let n = 2 + u32::try_from(told % others).expect("fewer than the members");
            let news = Message::Rumor(Rumor::Alive(renewed(n, 1 + told / others)));
            other.packet([news])
        };
        group.bench_function(BenchmarkId::from_parameter(members), |b| {
            b.iter_batched(
                &mut next,
                |news| {
                    engine.handle_packet(Instant::ORIGIN, &teller, Class::Datagram, news);
                    drain(&mut engine)
                },
                BatchSize::SmallInput,
            );
        });
    }
    group.finish();
}

/// Selects ten pending updates, then packs and encodes them for each recipient.
fn spread(c: &mut Criterion) {
    let informed = || informed(100);
    let sent = flush(&mut informed(), &mut Vec::new());
    assert!(sent > 0, "the updates are sent");
    c.bench_function("pick and encode ten news", |b| {
        let mut buffer = Vec::new();
        b.iter_batched_ref(
            informed,
            |engine| flush(engine, &mut buffer),
            BatchSize::SmallInput,
        );
    });
}

criterion_group!(benches, handle_ping, accept_update, spread);
criterion_main!(benches);
