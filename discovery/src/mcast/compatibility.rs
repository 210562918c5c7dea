//! Pins the multicast beacon and its authentication to release 0.1.0 (commit f587215).

use super::beacon::{BEACON_BYTES_MAX, Beacon, BeaconKey, Kind, Sealer};

const QUERY: &str = "\
    4356420100833031323334353637383961626364656610616c70686131403139322e302e322e3100\
    c00002099322458c69fe5b5ae6b59a6142752e4306381a9f257d8109eaee3b88ea695eec39a6";
const RESPONSE: &str = "\
    43564201013031323334353637383961626364656610616c70686131403139322e302e322e310120\
    010db80000000000000000000000099322296022484c9e2d2f760af0283fb2d23073dbf21eba8dce\
    9ed0515dd805866bc0";

#[test]
fn beacons_match_the_release() {
    let key = BeaconKey::new(&std::array::from_fn(|n| n as u8));
    let sealer = Sealer::new(&key, "prod");
    for (hex, kind, address) in [
        (QUERY, Kind::Query { share: 131 }, "192.0.2.9:4371"),
        (RESPONSE, Kind::Reply, "[2001:db8::9]:4371"),
    ] {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let released: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        let beacon = Beacon {
            kind,
            nonce: *b"0123456789abcdef",
            name: "alpha1@192.0.2.1".parse().unwrap(),
            address: address.parse().unwrap(),
        };
        assert_eq!(sealer.seal(&beacon), released);
        assert_eq!(sealer.open(&released), Ok(beacon));
    }
}

#[test]
fn the_size_limit_matches_the_release() {
    assert_eq!(BEACON_BYTES_MAX, 394);
}
