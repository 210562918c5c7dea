//! The cryptography of every TLS connection that Convoke makes.

use rustls::crypto::CryptoProvider;

/// ring, whatever the process's default provider is.
///
/// rustls deprecates it from 0.23.48 on, because it has no post-quantum key exchange. Such an exchange would
/// add over 2 KB to each handshake between two nodes.
#[allow(deprecated, reason = "older releases of rustls have no such warning")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
