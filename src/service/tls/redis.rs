//! Parses Redis, Sentinel and Redis Cluster URLs, and loads the certificates that they name.

use std::fmt::Display;

use flashlock_lock::redis::{Master, with_credentials};
use flashlock_platform::tls::install_crypto_provider;
use redis::cluster::ClusterClient;
use redis::io::tcp::TcpSettings;
use redis::{ClientTlsConfig, TlsCertificates};
use reqwest::Url;

use super::certificates::Certificates;
use super::query::{check_options, rejoin_passwords, take_option};

/// The supported URL options. `db`, `user` and `pass` apply only to Unix sockets, and the
/// certificate options have the same names as in PostgreSQL.
const OPTIONS: &[&str] = &[
    "protocol",
    "db",
    "user",
    "pass",
    "sslrootcert",
    "sslcert",
    "sslkey",
];
const DEFAULT_SENTINEL_PORT: u16 = 26379;

/// A validated URL with the contents of its certificate files.
struct Endpoint {
    url: Url,
    certificates: Option<TlsCertificates>,
}

/// Returns the server for each URL, without connecting.
///
/// A Sentinel URL contains commas, so the command-line parser splits it into several elements. They
/// are joined again and yield one server.
///
/// # Errors
///
/// Returns a message for the operator if a URL is invalid or a certificate cannot be loaded.
pub fn redis_servers(urls: &[String]) -> Result<Vec<Master>, String> {
    match urls.join(",").split_once("-sentinel://") {
        Some((scheme, rest)) => Ok(vec![sentinel_master(scheme, rest)?]),
        None => rejoin_passwords(urls)
            .iter()
            .map(|url| redis_server(url))
            .collect(),
    }
}

/// Parses `redis://HOST:PORT` or `rediss://HOST:PORT?sslrootcert=FILE&sslcert=FILE&sslkey=FILE`.
fn redis_server(url: &str) -> Result<Master, String> {
    let Endpoint { url, certificates } = parse_endpoint(url)?;
    let client = match certificates {
        Some(certificates) => redis::Client::build_with_tls(url, certificates),
        None => redis::Client::open(url),
    };
    let info = client.map(|client| client.get_connection_info().clone());
    info.and_then(Master::new)
        .map_err(|error| invalid_url(&error))
}

/// Parses `USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?OPTIONS#MASTER`. The TLS options also apply
/// to the sentinels, whose own credentials are `sentinel_username` and `sentinel_password`.
fn sentinel_master(scheme: &str, url: &str) -> Result<Master, String> {
    let (url, name) = url.split_once('#').unwrap_or((url, ""));
    let (servers, path) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
    let (credentials, hosts) = servers.split_at(servers.rfind('@').map_or(0, |at| at + 1));
    if !is_master_name(name) {
        return Err(
            "invalid master name; expected redis-sentinel://HOST:PORT,HOST:PORT#MASTER".to_string(),
        );
    }

    let mut master = Url::parse(&format!("{scheme}://{credentials}{name}{path}"))
        .map_err(|error| invalid_url(&error))?;
    let username = take_option(&mut master, "sentinel_username");
    let password = take_option(&mut master, "sentinel_password");
    if username.is_some() && password.is_none() {
        return Err("sentinel_username requires sentinel_password".to_string());
    }

    let options = master.query().unwrap_or_default();
    let mut sentinels = Vec::new();
    for host in hosts.split(',') {
        let address = sentinel_address(host);
        let info = redis_server(&format!("{scheme}://{address}?{options}"))?.info;
        sentinels.push(with_credentials(
            &info,
            username.as_deref(),
            password.as_deref(),
        ));
    }

    redis_server(master.as_str())?
        .known_to(&sentinels)
        .map_err(|error| invalid_url(&error))
}

/// Returns whether Sentinel allows `name` as the name of a master.
fn is_master_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    !name.is_empty() && name.chars().all(is_allowed)
}

/// Appends the default port if `host` has none.
fn sentinel_address(host: &str) -> String {
    match host.rsplit_once(':') {
        Some((_, port)) if port.parse::<u16>().is_ok() => host.to_string(),
        _ => format!("{host}:{DEFAULT_SENTINEL_PORT}"),
    }
}

/// Returns a Redis Cluster client with `urls` as its seed nodes, without connecting. The
/// certificates of the first URL apply to all nodes.
///
/// # Errors
///
/// Returns a message for the operator if a URL is invalid or a certificate cannot be loaded.
///
/// # Panics
///
/// Panics if `urls` is empty.
pub fn redis_cluster(urls: &[String]) -> Result<ClusterClient, String> {
    let nodes = rejoin_passwords(urls)
        .iter()
        .map(|url| parse_endpoint(url))
        .collect::<Result<Vec<_>, _>>()?;
    let certificates = nodes[0].certificates.clone();

    let mut cluster = ClusterClient::builder(nodes.into_iter().map(|node| node.url))
        .tcp_settings(TcpSettings::default().set_nodelay(true));
    if let Some(certificates) = certificates {
        cluster = cluster.certs(certificates);
    }
    cluster.build().map_err(|error| invalid_url(&error))
}

fn invalid_url(error: &dyn Display) -> String {
    format!("expected redis://HOST:PORT, or rediss://HOST:PORT for TLS ({error})")
}

fn parse_endpoint(url: &str) -> Result<Endpoint, String> {
    install_crypto_provider();

    let url = Url::parse(url).map_err(|error| invalid_url(&error))?;
    check_options(&url, OPTIONS)?;
    // In the redis crate, the fragment `#insecure` disables certificate verification.
    if url.fragment().is_some() {
        return Err(
            "certificate verification cannot be disabled; set the CA with ?sslrootcert=FILE"
                .to_string(),
        );
    }

    let certificates = load_certificates(&url)?;
    Ok(Endpoint { url, certificates })
}

fn load_certificates(url: &Url) -> Result<Option<TlsCertificates>, String> {
    let tls_scheme = if url.scheme().starts_with("valkey") {
        "valkeys"
    } else {
        "rediss"
    };
    let convert = |certificates: Certificates| TlsCertificates {
        root_cert: certificates.root,
        client_tls: certificates.client.map(|client| ClientTlsConfig {
            client_cert: client.chain,
            client_key: client.key,
        }),
    };
    Ok(Certificates::load(url, tls_scheme)?.map(convert))
}
