//! Fuzzes the configuration file, in all its syntaxes.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("configuration"),
    |input: &[u8]| convoke_cli::fuzzing::configuration(input)
);
