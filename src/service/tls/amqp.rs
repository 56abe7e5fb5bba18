//! Parses AMQP URLs.

use std::io;

use flashlock_platform::tls::install_crypto_provider;
use lapin::tcp::{RustlsConnector, RustlsConnectorConfig};
use lapin::uri::{AMQPScheme, AMQPUri};
use reqwest::Url;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use super::certificates::{self, Certificates, chain};
use super::query::check_options;

const OPTIONS: [&str; 3] = ["heartbeat", "frame_max", "auth_mechanism"];
const EXPECTED: &str = "write amqp://USER:PASSWORD@HOST:5672/VHOST, or amqps:// for TLS";

/// The address, credentials and certificates of a broker.
pub(crate) struct AmqpBroker {
    pub uri: AMQPUri,
    certificates: Certificates,
}

impl AmqpBroker {
    /// Validates the URL and loads its certificates, without connecting.
    pub(crate) fn parse(url: &str) -> Result<Self, String> {
        install_crypto_provider();

        let url = Url::parse(url).map_err(|error| format!("{EXPECTED} ({error})"))?;
        let host = url.host_str().ok_or(EXPECTED)?;
        check_options(&url, &[OPTIONS, certificates::OPTIONS].concat())?;

        // lapin's message may quote the password.
        let mut uri: AMQPUri = url.as_str().parse().map_err(|_message| EXPECTED)?;
        // lapin would replace an IPv6 address with localhost.
        uri.authority.host = host.trim_matches(['[', ']']).to_string();
        // Most clients read a trailing slash as the default virtual host.
        if uri.vhost.is_empty() {
            uri.vhost = "/".to_string();
        }

        let certificates = Certificates::load(&url, "amqps")?.unwrap_or_default();
        Ok(Self { uri, certificates })
    }

    /// Returns `HOST:PORT`.
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.uri.authority.host, self.uri.authority.port)
    }

    /// Returns the TLS client, or `None` for `amqp://`. lapin's own client would trust the system's
    /// CAs even if the URL names one.
    pub(crate) fn tls_connector(&self) -> io::Result<Option<RustlsConnector>> {
        if self.uri.scheme == AMQPScheme::AMQP {
            return Ok(None);
        }
        let config = match &self.certificates.root {
            Some(pem) => RustlsConnectorConfig::default().with_parsable_certificates(chain(pem)?),
            None => RustlsConnectorConfig::new_with_native_certs()?,
        };
        let connector = match &self.certificates.client {
            Some(client) => {
                let key = PrivateKeyDer::from_pem_slice(&client.key).map_err(io::Error::other)?;
                config.connector_with_single_cert(chain(&client.chain)?, key)
            }
            None => config.connector_with_no_client_auth(),
        };
        connector.map(Some)
    }
}
