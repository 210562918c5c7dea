//! Pins the requests and responses of calls to releases 0.1.1 and later.

use std::time::Duration;

use convoke_core::ClusterId;

use super::{Request, Response};
use crate::harness::compatibility::golden::{assert_golden, golden};

#[test]
fn a_request_matches_the_release() {
    let request: Request = postcard::from_bytes(&golden("call.request")).unwrap();
    let cluster = ClusterId(0x3132_3334_3536_3738_393a_3b3c_3d3e_3f40);
    assert_eq!((request.cluster, &*request.handler), (cluster, "upper"));
    assert_eq!(request.timeout, Duration::new(5, 250));
    assert_eq!(request.payload.as_str(), Some("abc"));
    assert_golden("call.request", &postcard::to_vec(&request).unwrap());
}

#[test]
fn responses_match_the_release() {
    for (name, response) in [
        ("call.done", Response::Done("ABC".into())),
        ("call.failed", Response::Failed("broken".into())),
        ("call.no_handler", Response::NoHandler),
        ("call.busy", Response::Busy),
        ("call.refused", Response::Refused),
        ("call.timeout", Response::Timeout),
        ("call.draining", Response::Draining),
    ] {
        assert_golden(name, &postcard::to_vec(&response).unwrap());
        let decoded: Response = postcard::from_bytes(&golden(name)).unwrap();
        assert_golden(name, &postcard::to_vec(&decoded).unwrap());
    }
}
