//! Fuzzes the files that a node reads back.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("stored_files"),
    |input: &[u8]| convoke::fuzzing::stored_files(input)
);
