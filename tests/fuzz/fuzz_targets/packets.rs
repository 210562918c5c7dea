//! Fuzzes the gossip codec and the engine behind it.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("packets"),
    |input: &[u8]| convoke_fuzz::packets::run(input)
);
