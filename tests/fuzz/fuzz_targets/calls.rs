//! Fuzzes the requests and responses of calls.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("calls"),
    |input: &[u8]| convoke::fuzzing::calls(input)
);
