//! Runs the fuzz targets of `tests/fuzz` on seeded mutations of their valid inputs.

#[path = "../../../tests/fuzz/src/lib.rs"]
#[allow(
    dead_code,
    unreachable_pub,
    reason = "a library that is included as a module"
)]
mod fuzz;

use std::panic::catch_unwind;

use fastrand::Rng;

/// Bytes that end varints, strings and sections, or make numbers huge.
const SPLICES: [&[u8]; 8] = [
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b"\xff\xff\xff\xff\x0f",
    b"99999999999999999999",
    b"\0",
    b"\n[",
    b"\"",
    b"{",
    "\u{e9}".as_bytes(),
];

/// `PROPTEST_CASES` raises the number of cases, as for the other property tests.
fn check(name: &str, target: fn(&[u8])) {
    let cases = std::env::var("PROPTEST_CASES")
        .ok()
        .and_then(|text| text.parse().ok());
    let (seeds, mut rng) = (fuzz::seeds::of(name), Rng::with_seed(1));
    assert!(!seeds.is_empty());
    let mutated = (0..4 * cases.unwrap_or(256)).map(|_| mutate(&seeds, &mut rng));
    for input in seeds.iter().cloned().chain(mutated) {
        let outcome = catch_unwind(|| target(&input));
        assert!(
            outcome.is_ok(),
            "{name} fails on b\"{}\"",
            input.escape_ascii()
        );
    }
}

fn mutate(seeds: &[Vec<u8>], rng: &mut Rng) -> Vec<u8> {
    let mut bytes = seeds[rng.usize(..seeds.len())].clone();
    for _ in 0..rng.usize(1..4) {
        let start = rng.usize(..=bytes.len());
        let end = bytes.len().min(start + rng.usize(..3));
        let replacement = match rng.u8(..6) {
            0 => SPLICES[rng.usize(..SPLICES.len())].to_vec(),
            1 => [
                &[fuzz::packets::SEPARATOR][..],
                &seeds[rng.usize(..seeds.len())],
            ]
            .concat(),
            2 => {
                bytes.truncate(start);
                continue;
            }
            3 => Vec::new(),
            _ => (start..end).map(|_| rng.u8(..)).collect(),
        };
        bytes.splice(start..end, replacement);
    }
    bytes
}

#[test]
fn mutated_packets_never_panic_the_codec_or_the_engine() {
    check("packets", fuzz::packets::run);
}

#[test]
fn mutated_rpc_messages_are_refused_or_survive_a_round_trip() {
    check("rpc", convoke::fuzzing::rpc);
}

#[test]
fn mutated_stored_files_are_refused_or_survive_a_round_trip() {
    check("stored_files", convoke::fuzzing::stored_files);
}

#[test]
fn mutated_pem_files_are_refused_or_hide_no_block() {
    check("pem", convoke::fuzzing::pem);
}

#[test]
fn mutated_configurations_are_valid_or_explained() {
    check("configuration", convoke_cli::fuzzing::configuration);
}

#[test]
fn mutated_services_messages_leave_a_cluster_working() {
    check("services", fuzz::services::run);
}

#[test]
fn mutated_votes_leave_a_node_able_to_restart() {
    check("voting", fuzz::voting::run);
}

#[test]
fn mutated_calls_are_refused_or_served() {
    check("calls", convoke::fuzzing::calls);
}

#[test]
fn mutated_key_logs_restore_a_working_node() {
    check("kv_log", fuzz::stored::kv_log);
}

#[test]
fn mutated_tag_files_are_refused_or_can_be_gossiped() {
    check("tags", fuzz::stored::tags);
}

#[test]
fn mutated_key_backups_are_refused_or_survive_a_round_trip() {
    check("key_backups", convoke_cli::fuzzing::key_backups);
}

#[test]
fn mutated_emqx_files_are_converted_or_refused_with_a_position() {
    check("hocon", convoke_cli::fuzzing::hocon);
}

#[test]
fn mutated_beacons_are_refused_or_survive_a_round_trip() {
    check("multicast", convoke_discovery::fuzz_beacon);
}

#[test]
fn mutated_epmd_messages_are_refused_or_survive_a_round_trip() {
    check("epmd", fuzz::epmd::run);
}
