//! What all TLS clients share. They use rustls with the ring crypto provider.

mod database_trust;

pub use self::database_trust::check_database_trust;

/// Makes ring the default provider of the process, unless it already has one.
pub fn install_crypto_provider() {
    let _already_installed = crypto_provider().install_default();
}

#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but the server clients are all built with it"
)]
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
