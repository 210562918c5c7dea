//! Pins the requests and responses of `convoke-rpc/1` to release 0.1.0.

use convoke_core::{ClusterId, Fingerprint};

use super::wire::{MESSAGE_BYTES_MAX, Request, Response};
use crate::compatibility::golden::{assert_golden, golden};

#[test]
fn requests_match_the_release() {
    let about = "alpha1@192.0.2.1".parse().unwrap();
    for (name, request) in [
        ("request.fingerprint", Request::Fingerprint),
        ("request.why", Request::Why(about)),
    ] {
        assert_golden(name, &postcard::to_stdvec(&request).unwrap());
        assert_eq!(postcard::from_bytes(&golden(name)), Ok(request));
    }
}

#[test]
fn responses_match_the_release() {
    let cluster = ClusterId(0x3132_3334_3536_3738_393a_3b3c_3d3e_3f40);
    let fingerprint = Response::Fingerprint {
        cluster,
        fingerprint: Fingerprint(0xf1f2_f3f4_f5f6_f7f8),
        size: 70_001,
    };
    let findings = vec![golden("finding.accused"), golden("finding.refuted")];
    for (name, response) in [
        ("response.unknown", Response::Unknown),
        ("response.fingerprint", fingerprint),
        ("response.why", Response::Why { cluster, findings }),
    ] {
        assert_golden(name, &postcard::to_stdvec(&response).unwrap());
        assert_eq!(postcard::from_bytes(&golden(name)), Ok(response));
    }
}

#[test]
fn the_size_limit_matches_the_release() {
    assert_eq!(MESSAGE_BYTES_MAX, 65_536);
}
