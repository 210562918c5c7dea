//! Fuzzes voting messages, and the engine behind them.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("voting"),
    |input: &[u8]| convoke_fuzz::voting::run(input)
);
