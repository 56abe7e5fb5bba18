//! Parses the address of a Kafka cluster, with its TLS and SASL settings.

use std::sync::Arc;

use flashlock_platform::tls::install_crypto_provider;
use reqwest::Url;
use rustls::ClientConfig;

use super::certificates::{self, Certificates};
use super::query::{check_options, credentials, option};

const EXPECTED: &str = "write HOST:9092,HOST:9092, or for TLS and SASL \
    kafkas://USER:PASSWORD@HOST:9093,HOST:9093?sasl=scram-sha-512";
const SASL: &str = "sasl";
const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

/// How to reach a cluster.
#[derive(Clone)]
pub(crate) struct KafkaCluster {
    /// The bootstrap servers, as `HOST:PORT`.
    pub brokers: Vec<String>,
    pub tls: Option<Arc<ClientConfig>>,
    pub sasl: Option<KafkaLogin>,
}

#[derive(Clone)]
pub(crate) struct KafkaLogin {
    /// The registered name of the SASL mechanism.
    pub mechanism: &'static str,
    pub user: String,
    pub password: String,
}

impl KafkaCluster {
    /// Parses `[kafka[s]://][USER:PASSWORD@]HOST:PORT,HOST:PORT[?OPTIONS]`, without connecting.
    pub(crate) fn parse(address: &str) -> Result<Self, String> {
        install_crypto_provider();

        let (scheme, rest) = address.split_once("://").unwrap_or(("kafka", address));
        let (servers, options) = rest.split_once('?').unwrap_or((rest, ""));
        let (login, hosts) = servers.split_at(servers.rfind('@').map_or(0, |at| at + 1));
        let brokers: Vec<String> = hosts.split(',').map(str::to_string).collect();
        if !["kafka", "kafkas"].contains(&scheme) || !brokers.iter().all(|it| is_broker(it)) {
            return Err(EXPECTED.to_string());
        }
        if login.contains(['/', '#']) {
            return Err("percent-encode any @, /, ? or # in the password".to_string());
        }

        let url = Url::parse(&format!("{scheme}://{login}{}?{options}", brokers[0]))
            .map_err(|error| format!("{EXPECTED} ({error})"))?;
        check_options(&url, &[&[SASL][..], &certificates::OPTIONS].concat())?;
        let certificates = Certificates::load(&url, "kafkas")?.unwrap_or_default();
        let tls = (scheme == "kafkas").then(|| certificates.client_config());
        Ok(Self {
            brokers,
            tls: tls.transpose()?.map(Arc::new),
            sasl: sasl(&url)?,
        })
    }
}

fn is_broker(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains([' ', '/']) && port.parse::<u16>().is_ok()
    })
}

fn sasl(url: &Url) -> Result<Option<KafkaLogin>, String> {
    let requested = option(url, SASL).map(|name| name.to_uppercase());
    let mechanism = MECHANISMS
        .into_iter()
        .find(|name| requested.as_deref() == Some(*name));
    match (mechanism, credentials(url)) {
        (None, None) if requested.is_none() => Ok(None),
        (Some(mechanism), Some(login)) => Ok(Some(KafkaLogin {
            mechanism,
            user: login.user,
            password: login.password,
        })),
        _ => Err("SASL needs both USER:PASSWORD@ and the option sasl, \
            which is plain, scram-sha-256 or scram-sha-512"
            .to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_lists_brokers_and_may_have_credentials() {
        let cluster = KafkaCluster::parse("a:9092,[::1]:9093").unwrap();
        assert_eq!(cluster.brokers, ["a:9092", "[::1]:9093"]);
        assert!(cluster.tls.is_none() && cluster.sasl.is_none());

        let cluster = KafkaCluster::parse("kafka://shop:a,b%2F@a:1,b:2?sasl=PLAIN").unwrap();
        assert_eq!(cluster.brokers, ["a:1", "b:2"]);
        let login = cluster.sasl.unwrap();
        assert_eq!((login.mechanism, &*login.password), ("PLAIN", "a,b/"));
    }

    #[test]
    fn an_invalid_address_is_refused_without_its_password() {
        for address in [
            "",
            "a",
            "a:1,",
            "http://a:1",
            "shop:hunter2@a:1",
            "a:1?sasl=plain",
            "a:1?sasl=gssapi",
            "shop:hunter2@a:1?sasl=gssapi",
            "shop:x?hunter2@a:1",
            "shop:1/hunter2@a:1?sasl=plain",
            "a:1?sslrootcert=ca.pem",
            "kafkas://a:1?ssl=false",
        ] {
            let error = KafkaCluster::parse(address).err().expect(address);
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
