//! Parses AMQP URLs.

use lapin::tcp::{OwnedIdentity, OwnedTLSConfig};
use lapin::uri::AMQPUri;
use reqwest::Url;

use super::certificates::{self, Certificates};
use super::install_crypto_provider;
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

    pub(crate) fn tls_config(&self) -> OwnedTLSConfig {
        let Certificates { root, client } = self.certificates.clone();
        OwnedTLSConfig {
            cert_chain: root.map(|pem| String::from_utf8_lossy(&pem).into_owned()),
            identity: client.map(|client| OwnedIdentity::PKCS8 {
                pem: client.chain,
                key: client.key,
            }),
        }
    }
}
