//! Valid inputs for each target, from which mutation starts.

use convoke_discovery::epmd::codec::{self, Entry, Registered, Request};

const SECRET: &str = "5f1afd913b9965e2f4ac1661fd9c6f4b905d2d1834013ae0d0a1b2c3d4e5f607";
const KV_LOG: &[u8] =
    include_bytes!("../../tests/it/upgrades/compatibility/0.1.1/stored/data/kv.log");
/// The body of a multicast query and of a response.
const BEACONS: &str = "\
    query 00833031323334353637383961626364656610616c70686131403139322e302e322e3100c00002099322
    response 013031323334353637383961626364656610616c70686131403139322e302e322e3100c00002099322";

/// The seeds of a target.
pub fn of(target: &str) -> Vec<Vec<u8>> {
    match target {
        "packets" => {
            let golden = recorded(include_str!("../../../core/src/wire/compatibility/golden.txt"));
            [golden, super::packets::seeds()].concat()
        }
        "rpc" => {
            let golden = include_str!("../../../transport/src/harness/compatibility/golden.txt");
            [recorded(golden), convoke::fuzzing::rpc_seeds()].concat()
        }
        "stored_files" => stored_files(),
        "configuration" => vec![
            include_bytes!("../../tests/it/upgrades/compatibility/configuration.toml").to_vec(),
            include_bytes!("../../tests/it/configuration/emqx4.conf").to_vec(),
            include_bytes!("../../tests/it/configuration/emqx5.conf").to_vec(),
            b"node.name = a@10.0.0.1\ndetector.detect_within = 5s\nnode.tags.a = b".to_vec(),
            b"[security]\nmode = 'pki'\nca = 'a'\ncert = 'b'\nkey = 'c'".to_vec(),
        ],
        "services" => super::services::seeds(),
        "voting" => super::voting::seeds(),
        "calls" => {
            let golden = include_str!("../../../transport/src/harness/compatibility/golden.txt");
            let calls = golden.lines().filter(|line| line.starts_with("call."));
            calls.flat_map(recorded).collect()
        }
        "kv_log" => [vec![KV_LOG.to_vec()], super::stored::record_seeds()].concat(),
        "tags" => vec![
            include_bytes!("../../tests/it/upgrades/compatibility/0.1.1/stored/data/tags.json").to_vec(),
            br#"{"role": "web", "zone": null, "\u00e9\n": "\ud83d\ude00"}"#.to_vec(),
            format!(r#"{{"large": "{}"}}"#, "x".repeat(488)).into_bytes(),
        ],
        "key_backups" => key_backups(),
        "hocon" => vec![
            include_bytes!("../../tests/it/configuration/emqx4.conf").to_vec(),
            include_bytes!("../../tests/it/configuration/emqx5.conf").to_vec(),
            br#"{node {name: 'a@h' cookie: "c"}, cluster.autoclean = 1W1.5D, a += [1 [] {b: null}]}"#
                .to_vec(),
            b"cluster { discovery_strategy = etcd etcd { server = [\"http://h:1\"] [\"http://i:1\"]
              prefix = \"\"\"~\n  a\n  ~\"\"\" ${?X} } { dns = null } include required(\"a\") }"
                .to_vec(),
        ],
        "multicast" => recorded(BEACONS),
        "epmd" => epmd(),
        "pem" => pem(),
        other => panic!("unknown target {other}"),
    }
}

/// Reads lines of the form `name hex`.
fn recorded(lines: &str) -> Vec<Vec<u8>> {
    let decode = |line: &str| {
        let hex = line.split_whitespace().nth(1)?;
        let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
        (0..hex.len()).step_by(2).map(byte).collect()
    };
    lines.lines().filter_map(decode).collect()
}

fn stored_files() -> Vec<Vec<u8>> {
    let mut seeds = vec![format!("{SECRET}\n# next\n{}\n", SECRET.replace('5', "7"))];
    for file in [
        include_str!("../../../transport/src/harness/compatibility/state.json"),
        include_str!("../../../transport/src/harness/compatibility/state-removed.json"),
    ] {
        let (_, state) = file.split_once("\"state\":").expect("a state file");
        let state = state.trim_end().strip_suffix('}').expect("an object");
        seeds.extend([file.to_owned(), state.to_owned()]);
    }
    seeds.into_iter().map(String::into_bytes).collect()
}

/// Two PEM files, their concatenation, and their blocks in DER.
fn pem() -> Vec<Vec<u8>> {
    let ca = include_str!("../../tests/it/upgrades/compatibility/0.1.1/stored/ca/ca.pem");
    let crl = include_str!("../../tests/it/upgrades/compatibility/0.1.1/stored/ca/crl.pem");
    let joined = format!("\u{feff}{}{crl}# remark\r\n", ca.trim_end());
    let blocks = convoke_discovery::pem::Pem::parse(joined.as_bytes()).expect("valid PEM");
    let der = blocks.0.iter().map(|block| block.der.to_vec());
    der.chain([ca.into(), crl.into(), joined.into()]).collect()
}

fn key_backups() -> Vec<Vec<u8>> {
    let backup =
        include_str!("../../tests/it/upgrades/compatibility/0.1.1/stored/data/kv-backup-1.json");
    let marked = format!("\u{feff}{backup}");
    let files = vec![
        backup.into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.into(),
        br#"[{"key": "a\"]", "value_base64": "/wA=", "written_at": "", "x": [{}]}]"#.to_vec(),
        br#"[{"key": "a", "value": "MQ=="}, {"key": "b", "flags": 1, "namespace": "n"}]"#.to_vec(),
    ];
    [files, super::stored::record_seeds()].concat()
}

fn epmd() -> Vec<Vec<u8>> {
    let entry = Entry::of("convoke1", 6369);
    let registered = Registered {
        taken_in: true,
        creation: 7,
    };
    vec![
        Request::Register(entry.clone()).encode().split_off(2),
        Request::LookUp(entry.name.clone()).encode().split_off(2),
        registered.encode(5),
        registered.encode(6),
        codec::encode_found(Some(&entry)),
        codec::encode_names(4369, [&entry, &entry].into_iter()),
    ]
}

/// Writes a target's seeds to the directory in `FUZZ_CORPUS`, before libFuzzer reads it.
pub fn write_corpus(target: &str) {
    let Some(directory) = std::env::var_os("FUZZ_CORPUS") else {
        return;
    };
    for (index, seed) in of(target).iter().enumerate() {
        let file = std::path::Path::new(&directory).join(format!("seed-{index}"));
        std::fs::write(file, seed).expect("the corpus directory is writable");
    }
}
