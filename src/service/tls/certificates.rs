//! Loads the certificate files that a URL names. The options have the same names as in PostgreSQL.

use flashlock_platform::tls::crypto_provider;
use reqwest::Url;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use super::query::option;

pub(super) const OPTIONS: [&str; 3] = ["sslrootcert", "sslcert", "sslkey"];

/// The contents of PEM files.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Certificates {
    pub root: Option<Vec<u8>>,
    pub client: Option<ClientCertificate>,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct ClientCertificate {
    pub chain: Vec<u8>,
    pub key: Vec<u8>,
}

impl Certificates {
    /// Returns `None` if the URL names no file. Only a URL with `tls_scheme` may name one.
    pub(super) fn load(url: &Url, tls_scheme: &str) -> Result<Option<Self>, String> {
        let Some(name) = OPTIONS.iter().find(|name| option(url, name).is_some()) else {
            return Ok(None);
        };
        if url.scheme() != tls_scheme {
            return Err(format!("{name} requires {tls_scheme}://"));
        }

        let root = read_file(url, "sslrootcert")?;
        let client = match (read_file(url, "sslcert")?, read_file(url, "sslkey")?) {
            (Some(chain), Some(key)) => Some(ClientCertificate { chain, key }),
            (None, None) => None,
            (Some(_), None) | (None, Some(_)) => {
                return Err("sslcert and sslkey must be set together".to_string());
            }
        };
        Ok(Some(Self { root, client }))
    }

    /// Returns a TLS client that trusts only the named CA or, without one, the system's.
    pub(super) fn client_config(&self) -> Result<ClientConfig, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &self.root {
            Some(pem) => chain(pem).map_err(|error| format!("sslrootcert: {error}"))?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        if roots.is_empty() {
            return Err("no CA certificate was found; name one with ?sslrootcert=FILE".to_string());
        }

        let config = ClientConfig::builder_with_provider(crypto_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let Some(client) = &self.client else {
            return Ok(config.with_no_client_auth());
        };
        let chain = chain(&client.chain).map_err(|error| format!("sslcert: {error}"))?;
        let key = PrivateKeyDer::from_pem_slice(&client.key)
            .map_err(|error| format!("sslkey: {error}"))?;
        config
            .with_client_auth_cert(chain, key)
            .map_err(|error| format!("sslkey: {error}"))
    }
}

/// Parses the certificates of a PEM file.
pub(super) fn chain(pem: &[u8]) -> std::io::Result<Vec<CertificateDer<'static>>> {
    let certificates: Result<_, _> = CertificateDer::pem_slice_iter(pem).collect();
    certificates.map_err(std::io::Error::other)
}

/// Reads the file that the option `name` refers to, if the URL has that option.
fn read_file(url: &Url, name: &str) -> Result<Option<Vec<u8>>, String> {
    option(url, name)
        .map(|path| std::fs::read(&path).map_err(|error| format!("{path}: {error}")))
        .transpose()
}
