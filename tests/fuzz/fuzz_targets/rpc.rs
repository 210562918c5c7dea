//! Fuzzes the non-gossip messages between nodes.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("rpc"),
    |input: &[u8]| convoke::fuzzing::rpc(input)
);
