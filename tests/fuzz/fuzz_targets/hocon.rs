//! Fuzzes the files that `config import` reads.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("hocon"),
    |input: &[u8]| convoke_cli::fuzzing::hocon(input)
);
