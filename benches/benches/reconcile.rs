//! Anti-entropy between two engines, whose cost depends on the number of differences.

use convoke_benches::comparison::{apart, compare, question};
use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

fn differences(c: &mut Criterion) {
    const MEMBERS: u32 = 10_000;
    let mut group = c.benchmark_group("compare 10000");
    group.sample_size(10);
    let question = question(MEMBERS);
    for differences in [1, 1_000] {
        let mut engines = apart(MEMBERS, differences);
        compare(&mut engines, question.clone());
        let [one, other] = engines.map(|engine| engine.fingerprint());
        assert_eq!(one, other, "anti-entropy makes the fingerprints equal");
        group.throughput(Throughput::Elements(u64::from(differences)));
        group.bench_function(BenchmarkId::from_parameter(differences), |b| {
            b.iter_batched_ref(
                || apart(MEMBERS, differences),
                |engines| compare(engines, question.clone()),
                BatchSize::PerIteration,
            );
        });
    }
    group.finish();
}

criterion_group!(benches, differences);
criterion_main!(benches);
