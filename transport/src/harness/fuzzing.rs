//! Entry points for the fuzz targets in `tests/fuzz`. Not part of the API.
//!
//! Each takes any bytes, and panics if a private parser breaks its contract.

use std::collections::BTreeMap;

use convoke_core::services::Record;
use convoke_discovery::pem::Pem;

use crate::identity::x509;
use crate::links::quic::hello::Hello;
use crate::links::rpc;
use crate::secret::Keyring;
use crate::storage::{file, kv_backup, kv_log, tags};

/// Decodes `input` as every message of the RPC port, and as a hello.
pub fn rpc(input: &[u8]) {
    rpc::fuzz(input);
    if let Ok((hello, _)) = postcard::take_from_bytes::<Hello>(input) {
        let encoded = postcard::to_vec(&hello).expect("a hello is plain data");
        assert_eq!(postcard::from_bytes(&encoded), Ok(hello));
    }
}

/// Decodes `input` as the request and the response of a call, and serves the request.
pub fn calls(input: &[u8]) {
    crate::services::fuzz_call(input);
}

/// Reads `input` as `kv.log`, and returns its intact records.
pub fn kv_log(input: &[u8]) -> Vec<Record> {
    kv_log::fuzz(input)
}

/// A `kv.log` of these record bodies, with valid checksums.
pub fn kv_log_of(bodies: &[&[u8]]) -> Vec<u8> {
    kv_log::fuzz_file(bodies)
}

/// The backup that a node writes of this state.
pub fn kv_backup_of(state: &Record) -> String {
    kv_backup::to_text(state).collect()
}

/// Reads `input` as `tags.json`, and returns the node's tags unless the file is damaged.
pub fn tags(input: &[u8]) -> Option<BTreeMap<String, String>> {
    tags::fuzz(input)
}

/// Valid messages of the kinds that no recording has.
pub fn rpc_seeds() -> Vec<Vec<u8>> {
    rpc::fuzz_seeds()
}

/// Reads `input` as a PEM file. Also reads the whole input, and each PEM block, as a certificate
/// and as a revocation list.
pub fn pem(input: &[u8]) {
    x509::fuzz(input);
    let Ok(pem) = Pem::parse(input) else { return };
    pem.0.iter().for_each(|block| x509::fuzz(&block.der));
    let text = pem.to_text();
    let again = Pem::parse(text.as_bytes()).expect("the strict form is valid");
    assert!(again.to_text() == text);
    // An appended block is never silently ignored: either it is parsed, or the file is refused.
    let appended = [
        input,
        b"-----BEGIN X509 CRL-----\nMAA=\n-----END X509 CRL-----",
    ]
    .concat();
    if let Ok(longer) = Pem::parse(&appended) {
        assert_eq!(longer.0.len(), pem.0.len() + 1);
    }
}

/// Reads `input` in three ways: as a state file, as the content of a state file with a valid
/// checksum, and as a secret file.
pub fn stored_files(input: &[u8]) {
    file::fuzz(input);
    let parse = |bytes: &[u8]| Keyring::parse(bytes, "secret".as_ref());
    if let Ok(keyring) = parse(input) {
        assert!(parse(keyring.to_text().as_bytes()).is_ok_and(|again| again == keyring));
    }
}
