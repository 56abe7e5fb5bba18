//! Parses Redis, Sentinel and Redis Cluster URLs, and loads the certificates that they name.

use std::fmt::Display;

use redis::cluster::ClusterClient;
use redis::{ClientTlsConfig, TlsCertificates};
use reqwest::Url;

use super::install_crypto_provider;
use super::query::{check_options, option};
use crate::lock::redis::Master;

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
        None => urls.iter().map(|url| redis_server(url)).collect(),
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

/// Parses `USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?OPTIONS#MASTER`. The credentials and the
/// database apply only to the master. The TLS options also apply to the sentinels.
fn sentinel_master(scheme: &str, url: &str) -> Result<Master, String> {
    let (url, name) = url.split_once('#').unwrap_or((url, ""));
    let (servers, path) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
    let (credentials, hosts) = servers.split_at(servers.rfind('@').map_or(0, |at| at + 1));
    let options = path.find('?').map_or("", |at| &path[at..]);
    if !is_master_name(name) {
        return Err(
            "invalid master name; expected redis-sentinel://HOST:PORT,HOST:PORT#MASTER".to_string(),
        );
    }

    let mut sentinels = Vec::new();
    for host in hosts.split(',') {
        let address = sentinel_address(host);
        sentinels.push(redis_server(&format!("{scheme}://{address}{options}"))?.info);
    }

    let master = redis_server(&format!("{scheme}://{credentials}{name}{path}"))?;
    master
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
    let nodes = urls
        .iter()
        .map(|url| parse_endpoint(url))
        .collect::<Result<Vec<_>, _>>()?;
    let certificates = nodes[0].certificates.clone();

    let mut cluster = ClusterClient::builder(nodes.into_iter().map(|node| node.url));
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
    let root_cert = read_file(url, "sslrootcert")?;
    let client_tls = match (read_file(url, "sslcert")?, read_file(url, "sslkey")?) {
        (Some(client_cert), Some(client_key)) => Some(ClientTlsConfig {
            client_cert,
            client_key,
        }),
        (None, None) => None,
        (Some(_), None) | (None, Some(_)) => {
            return Err("sslcert and sslkey must be set together".to_string());
        }
    };

    let has_any = root_cert.is_some() || client_tls.is_some();
    Ok(has_any.then_some(TlsCertificates {
        client_tls,
        root_cert,
    }))
}

/// Reads the file that the option `name` refers to, if the URL has that option.
fn read_file(url: &Url, name: &str) -> Result<Option<Vec<u8>>, String> {
    option(url, name)
        .map(|path| std::fs::read(&path).map_err(|error| format!("{path}: {error}")))
        .transpose()
}
