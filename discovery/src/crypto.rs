//! The cryptography of every TLS connection that Convoke makes.

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

/// ring, whatever the process's default provider is.
///
/// rustls deprecates it from 0.23.48 on, because it has no post-quantum key exchange. Such an exchange would
/// add over 2 KB to each handshake between two nodes.
#[allow(deprecated, reason = "older releases of rustls have no such warning")]
pub fn provider() -> CryptoProvider {
    CryptoProvider {
        // A client begins with the first. rustls would put P-384 there, which is many times slower.
        kx_groups: vec![X25519, SECP256R1, SECP384R1],
        ..rustls::crypto::ring::default_provider()
    }
}

#[cfg(test)]
mod tests {
    use rustls::NamedGroup;

    use super::*;

    #[test]
    fn the_key_exchange_that_the_manual_names_is_preferred() {
        assert_eq!(provider().kx_groups[0].name(), NamedGroup::X25519);
    }
}
