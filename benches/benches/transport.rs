//! QUIC over loopback: the time of a round trip, a full handshake and a resumed handshake.

use convoke_benches::pair::Pair;
use criterion::{BatchSize, Criterion, criterion_group, criterion_main};

fn transport(c: &mut Criterion) {
    let pair = Pair::default();
    let connection = pair.dial(pair.fresh());
    c.bench_function("datagram round trip", |b| {
        b.iter(|| pair.round_trip(&connection));
    });
    let mut group = c.benchmark_group("dial and one round trip");
    group.bench_function("full", |b| {
        b.iter_batched(
            || pair.fresh(),
            |config| pair.dial(config).close(0u32.into(), b""),
            BatchSize::SmallInput,
        );
    });
    // The first connection receives its session tickets before its echo.
    let known = pair.fresh();
    drop(pair.dial(known.clone()));
    group.bench_function("resumed", |b| {
        b.iter(|| pair.dial(known.clone()).close(0u32.into(), b""));
    });
    group.finish();
}

criterion_group!(benches, transport);
criterion_main!(benches);
