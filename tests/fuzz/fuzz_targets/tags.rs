//! Fuzzes `tags.json`.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("tags"),
    |input: &[u8]| convoke_fuzz::stored::tags(input)
);
