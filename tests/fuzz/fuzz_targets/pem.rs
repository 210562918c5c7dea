//! Fuzzes the PEM reader, and the certificate and CRL fields that are read from its blocks.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("pem"),
    |input: &[u8]| convoke::fuzzing::pem(input)
);
