//! Parses etcd URLs.

use etcd_client::{Certificate, ConnectOptions, Identity, TlsOptions};
use flashlock_platform::tls::install_crypto_provider;
use reqwest::Url;

use super::certificates::{self, Certificates};
use super::query::{check_options, credentials, rejoin_passwords};

const EXPECTED: &str = "write http://HOST:2379,http://HOST:2379, or https:// in all URLs for TLS";

/// The members of a cluster, and the credentials and certificates that they share.
#[derive(Clone)]
pub(crate) struct EtcdCluster {
    /// URLs without credentials or options.
    pub endpoints: Vec<String>,
    pub options: ConnectOptions,
}

impl EtcdCluster {
    /// Validates the URLs without connecting. Credentials and certificates in one URL apply to all.
    pub(crate) fn parse(urls: &[String]) -> Result<Self, String> {
        install_crypto_provider();

        let urls: Result<Vec<Url>, _> = rejoin_passwords(urls)
            .iter()
            .map(|url| Url::parse(url))
            .collect();
        let urls = urls.map_err(|error| format!("{EXPECTED} ({error})"))?;
        let all_use = |scheme| urls.iter().all(|url| url.scheme() == scheme);
        if !all_use("http") && !all_use("https") {
            return Err(EXPECTED.to_string());
        }

        let mut certificates = Vec::new();
        for url in &urls {
            check_options(url, &certificates::OPTIONS)?;
            certificates.extend(Certificates::load(url, "https")?);
        }

        let mut options = ConnectOptions::new();
        if let Some(login) = common("credentials", urls.iter().filter_map(credentials).collect())? {
            options = options.with_user(login.user, login.password);
        }
        if all_use("https") {
            let certificates = common("certificates", certificates)?;
            options = options.with_tls(tls_options(certificates.unwrap_or_default()));
        }
        let endpoints = urls.iter().map(|url| url.origin().ascii_serialization());
        Ok(Self {
            endpoints: endpoints.collect(),
            options,
        })
    }
}

fn common<T: PartialEq>(what: &str, mut values: Vec<T>) -> Result<Option<T>, String> {
    values.dedup();
    if values.len() > 1 {
        return Err(format!("all members must use the same {what}"));
    }
    Ok(values.pop())
}

fn tls_options(certificates: Certificates) -> TlsOptions {
    let options = match certificates.root {
        Some(root) => TlsOptions::new().ca_certificate(Certificate::from_pem(root)),
        None => TlsOptions::new().with_native_roots(),
    };
    match certificates.client {
        Some(client) => options.identity(Identity::from_pem(client.chain, client.key)),
        None => options,
    }
}
