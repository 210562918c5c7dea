//! The EPMD codec: whatever decodes must encode to bytes with the same meaning.

use convoke_discovery::epmd::codec::{self, REQUEST_BYTES_MAX, Registered, Request};

/// Decodes `input` as every kind of message.
pub fn run(input: &[u8]) {
    // Skip longer requests: the server refuses them as soon as it has read their length prefix.
    if input.len() <= REQUEST_BYTES_MAX
        && let Ok(request) = Request::decode(input)
    {
        assert_eq!(Request::decode(&request.encode()[2..]), Ok(request));
    }
    if let Ok(registered) = Registered::decode(input) {
        assert_eq!(Registered::decode(&registered.encode(6)), Ok(registered));
    }
    if let Ok(found) = codec::decode_found(input) {
        let encoded = codec::encode_found(found.as_ref());
        assert_eq!(codec::decode_found(&encoded), Ok(found));
    }
    if let Ok(names) = codec::decode_names(input) {
        assert!(names.iter().all(|(name, _)| !name.contains('\n')));
    }
}
