//! Fuzzes the messages of the services, and the state machine behind them.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("services"),
    |input: &[u8]| convoke_fuzz::services::run(input)
);
