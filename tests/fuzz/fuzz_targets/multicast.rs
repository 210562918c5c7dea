//! Fuzzes multicast beacons.

#![no_main]

libfuzzer_sys::fuzz_target!(
    init: convoke_fuzz::seeds::write_corpus("multicast"),
    |input: &[u8]| convoke_discovery::fuzz_beacon(input)
);
