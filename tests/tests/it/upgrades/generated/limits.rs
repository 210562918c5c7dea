//! The limits of a configuration file, other than that on the bytes of tags.

use toml::Value;

use super::file::File;

const SECOND: i64 = 1000;
const HOUR: i64 = 3600 * SECOND;
const DAY: i64 = 24 * HOUR;

/// The keys whose values are numbers in a range.
pub(super) const RANGES: [Range; 13] = [
    time("node.address_timeout", 0, DAY),
    time("node.drain_timeout", 0, HOUR),
    count("node.rpc_advertise_port", 1, 65_535),
    time("cluster.discovery_interval", 100, DAY),
    time("cluster.autoclean", SECOND, 365 * DAY),
    time("cluster.stable_after", SECOND, DAY),
    time("cluster.exec.timeout", 10, 600 * SECOND),
    time("cluster.etcd.node_ttl", SECOND, DAY),
    count("cluster.mcast.ttl", 0, 255),
    time("dns.ttl", 0, DAY),
    count("kv.value_bytes_max", 1, 1 << 20),
    time("events.repair_window", SECOND, HOUR),
    count("handlers.concurrency", 1, 256),
];

/// The same for the fields of a check.
const CHECK_RANGES: [Range; 4] = [
    time("node.checks.edge.interval", 50, HOUR),
    time("node.checks.edge.timeout", 50, HOUR),
    count("node.checks.edge.passes", 1, 100),
    count("node.checks.edge.failures", 1, 100),
];

/// Gives a file the size that the second argument names.
type Resize = fn(&mut File, usize);

/// The name, the maximum and the effect of each size.
const SIZES: [(&str, i64, Resize); 15] = [
    ("checks", 32, |file, count| {
        file.remove("node.checks.");
        for n in 0..count {
            file.set(&format!("node.checks.c{n}.command"), "true");
            file.set(
                &format!("node.checks.c{n}.tags"),
                format!("a_port={}", n + 1),
            );
        }
    }),
    ("bytes of a check's name", 64, |file, bytes| {
        file.set(&format!("node.checks.{}.command", word(bytes)), "true");
    }),
    ("headers", 32, |file, count| {
        let headers: Vec<_> = (0..count).map(|n| format!("X-{n}: 1")).collect();
        file.set("node.checks.edge.http", "http://127.0.0.1/");
        file.set("node.checks.edge.headers", headers);
    }),
    ("a check's port", 65_535, |file, port| {
        file.set("node.checks.edge.tcp", format!("127.0.0.1:{port}"));
    }),
    ("a port that shares its tag", 65_535, |file, port| {
        for (name, port) in [("blue", 80), ("green", port)] {
            file.set(&format!("node.checks.{name}.command"), "true");
            file.set(
                &format!("node.checks.{name}.tags"),
                format!("a_port={port}"),
            );
        }
    }),
    ("seeds", 4096, |file, count| {
        let seeds: Vec<_> = (1..=count).map(|n| format!("127.0.0.1:{n}")).collect();
        file.set("cluster.static.seeds", seeds);
    }),
    ("a seed's port", 65_535, |file, port| {
        file.set("cluster.static.seeds", format!("localhost:{port}"));
    }),
    ("bytes of a name before the @", 64, |file, bytes| {
        file.set("node.name", format!("{}@127.0.0.1", word(bytes)));
    }),
    ("bytes of a name after the @", 253, |file, bytes| {
        let label = word(60);
        let host = format!("{label}.{label}.{label}.{}.localhost", word(bytes - 193));
        file.set("node.name", format!("a@{host}"));
    }),
    ("the port offset", 999, |file, offset| {
        file.remove("node.port_mapping");
        file.remove("node.rpc_listen");
        file.set("node.name", format!("a{offset}@127.0.0.1"));
    }),
    ("bytes of the cluster's name", 255, |file, bytes| {
        file.set("cluster.name", word(bytes));
    }),
    ("bytes of the DNS domain", 63, |file, bytes| {
        file.set("dns.domain", word(bytes));
    }),
    ("the gossip port", 65_535, |file, port| {
        file.set("node.listen", format!("127.0.0.3:{port}"));
    }),
    ("the HTTP port", 65_535, |file, port| {
        file.set("http.listen", format!("127.0.0.3:{port}"));
    }),
    ("bytes of the file", 1 << 20, |file, bytes| {
        file.set("cluster.etcd.prefix", "");
        file.set("cluster.etcd.prefix", word(bytes - file.to_string().len()));
    }),
];

/// One end of the values that the releases accept.
pub(super) struct Limit {
    pub(super) name: &'static str,
    /// The last value that is accepted.
    pub(super) last: i64,
    /// The difference from `last` to the first value that is refused.
    pub(super) step: i64,
    quantity: Quantity,
}

enum Quantity {
    Value(Range),
    CheckField(Range),
    Size(Resize),
}

/// The inclusive range of a key. Durations are in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Range {
    pub(super) key: &'static str,
    pub(super) least: i64,
    pub(super) most: i64,
    is_duration: bool,
}

/// All limits. One file can be at all those of a group.
pub(super) fn groups() -> Vec<Vec<Limit>> {
    let ends = |step| {
        let values = RANGES.map(|range| (range, Quantity::Value(range)));
        let fields = CHECK_RANGES.map(|range| (range, Quantity::CheckField(range)));
        let limit = |(range, quantity): (Range, _)| Limit {
            name: range.key,
            last: if step < 0 { range.least } else { range.most },
            step,
            quantity,
        };
        values.into_iter().chain(fields).map(limit).collect()
    };
    let sizes = SIZES.map(|(name, last, resize)| {
        vec![Limit {
            name,
            last,
            step: 1,
            quantity: Quantity::Size(resize),
        }]
    });
    [ends(-1), ends(1)].into_iter().chain(sizes).collect()
}

impl Limit {
    /// The same file, in which the limited quantity has this value.
    pub(super) fn apply(&self, file: &File, value: i64) -> File {
        let mut file = file.clone();
        match self.quantity {
            Quantity::Value(range) => file.set(range.key, range.spell(value)),
            Quantity::CheckField(range) => {
                file.set("node.checks.edge.command", "true");
                file.set(range.key, range.spell(value));
            }
            Quantity::Size(resize) => resize(&mut file, value.try_into().expect("a size")),
        }
        file
    }
}

impl Range {
    pub(super) fn spell(self, value: i64) -> Value {
        if self.is_duration {
            format!("{value}ms").into()
        } else {
            value.into()
        }
    }
}

const fn count(key: &'static str, least: i64, most: i64) -> Range {
    Range {
        key,
        least,
        most,
        is_duration: false,
    }
}

const fn time(key: &'static str, least: i64, most: i64) -> Range {
    Range {
        is_duration: true,
        ..count(key, least, most)
    }
}

fn word(bytes: usize) -> String {
    "w".repeat(bytes)
}
