//! Queries to the DNS interface, measured from the query's bytes to the bytes of the TCP response.

use std::sync::Arc;

use convoke::LonePublisher;
use convoke_benches::crowd::{drain, engine, renewed, tell};
use convoke_benches::profile;
use convoke_cli::LoneZone;
use convoke_core::Engine;
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};

const SIZES: [u32; 2] = [100, 10_000];
const A: u8 = 1;
const SRV: u8 = 33;

/// Every member but the local one serves HTTP, and ten of them are canaries.
fn tagged(members: u32) -> Engine {
    let mut engine = engine(members);
    for n in 1..members {
        let mut member = renewed(n, 1);
        let track = if n <= 10 { "canary" } else { "stable" };
        let tags = [("http_port", "80"), ("track", track)];
        Arc::make_mut(&mut member).tags = tags.map(|(k, v)| (k.into(), v.into())).into();
        tell(&mut engine, member);
        drain(&mut engine);
    }
    engine
}

fn query(name: &str, kind: u8) -> Vec<u8> {
    let mut bytes = vec![0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        bytes.push(label.len() as u8);
        bytes.extend(label.bytes());
    }
    bytes.extend([0, 0, kind, 0, 1]);
    bytes
}

fn answer(c: &mut Criterion) {
    let mut zones = SIZES.map(|size| LoneZone::new(&LonePublisher::new(&tagged(size)).view()));
    for (name, kind, records) in [
        ("members.convoke", A, 100..=128),
        ("_http._tcp.convoke", SRV, 99..=128),
        ("canary.track.tag.convoke", A, 10..=10),
        ("canary.track.80.http_port.tag.convoke", A, 10..=10),
        ("convoke7.10.0.0.7.node.convoke", A, 1..=1),
        ("none.track.tag.convoke", A, 0..=0),
    ] {
        let (mut group, query) = (c.benchmark_group(name), query(name, kind));
        for (size, zone) in SIZES.iter().zip(&mut zones) {
            let response = zone.respond(&query).expect("the query is valid");
            assert!(records.contains(&response[7]), "record count of {name}");
            group.bench_function(BenchmarkId::from_parameter(size), |b| {
                b.iter(|| zone.respond(&query));
            });
        }
        group.finish();
    }
}

/// The extra cost of the first query after a change. One member alternately leaves and joins.
fn update(c: &mut Criterion) {
    let mut group = c.benchmark_group("update the zone");
    for size in SIZES {
        let (all, alone) = (tagged(size), engine(1));
        let mut publisher = LonePublisher::new(&all);
        let mut zone = LoneZone::new(&publisher.view());
        let mut engines = [&alone, &all].into_iter().cycle();
        group.bench_function(BenchmarkId::from_parameter(size), |b| {
            b.iter(|| {
                let engine = engines.next().expect("a cycle does not end");
                publisher.publish(engine, profile(1).id());
                zone.update(&publisher.view());
            });
        });
    }
    group.finish();
}

criterion_group!(benches, answer, update);
criterion_main!(benches);
