//! Fuzzes the EPMD codec.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("epmd"),
    |input: &[u8]| convoke_fuzz::epmd::run(input)
);
