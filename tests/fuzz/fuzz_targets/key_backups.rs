//! Fuzzes the files that `kv import` reads.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("key_backups"),
    |input: &[u8]| convoke_cli::fuzzing::key_backups(input)
);
