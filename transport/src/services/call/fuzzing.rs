//! The fuzz target for calls.

use futures_util::FutureExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{CALL_BYTES_MAX, Call, ENCODED_BYTES_MAX, Handlers, Request, Response};

/// Decodes `input` as a response and as a request, and serves the request. The handler `upper`
/// converts text to upper case, and fails on other bytes.
pub(crate) fn fuzz(input: &[u8]) {
    round_trip::<Response>(input);
    let Some(request) = round_trip::<Request>(input) else {
        return;
    };
    let (handler, timeout) = (request.handler.clone(), request.timeout);
    let expected = request.payload.as_str().map(str::to_ascii_uppercase);
    let response = serve(request);
    let encoded = postcard::to_vec(&response).expect("a response is plain data");
    assert!(encoded.len() <= ENCODED_BYTES_MAX);
    match (handler.as_str(), response) {
        ("upper", Response::Done(payload)) => assert_eq!(payload.as_str(), expected.as_deref()),
        ("upper", Response::Failed(_)) => {
            assert!(expected.is_none_or(|text| text.len() > CALL_BYTES_MAX));
        }
        ("upper", Response::Timeout) => assert!(timeout.as_secs() < 60),
        ("ping", Response::Done(payload)) => assert_eq!(payload.as_str(), Some("pong")),
        (name, Response::NoHandler) => assert!(name != "upper" && name != "ping"),
        (name, _) => panic!("an unexpected response from the handler {name:?}"),
    }
}

fn round_trip<T: Serialize + DeserializeOwned>(input: &[u8]) -> Option<T> {
    let encode = |message: &T| postcard::to_vec(message).expect("a message is plain data");
    let encoded = encode(&postcard::from_bytes(input).ok()?);
    let again = postcard::from_bytes(&encoded).expect("an encoded message decodes");
    assert_eq!(encode(&again), encoded);
    Some(again)
}

fn serve(request: Request) -> Response {
    let upper = |call: Call| {
        let text = (call.payload.as_str()).map(|text| text.to_ascii_uppercase().into());
        std::future::ready(text.ok_or_else(|| String::from_utf8_lossy(&call.payload).into()))
            .boxed()
    };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().build().expect("a runtime");
    runtime.block_on(async {
        let (handlers, from) = (Handlers::new(), "a@192.0.2.1".parse());
        let inserted = handlers.insert("upper", Box::new(upper));
        inserted.expect("a valid handler name");
        handlers
            .dispatch(from.expect("a valid name"), request, std::future::pending())
            .await
    })
}
