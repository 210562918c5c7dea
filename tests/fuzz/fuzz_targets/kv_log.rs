//! Fuzzes `kv.log`, and the node that starts from it.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("kv_log"),
    |input: &[u8]| convoke_fuzz::stored::kv_log(input)
);
