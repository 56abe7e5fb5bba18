//! TLS, by rustls with ring everywhere, and the URLs that ask for it.

use std::fmt::Display;

use redis::cluster::ClusterClient;
use redis::{ClientTlsConfig, TlsCertificates};
use reqwest::Url;

use crate::lock::redis::Master;

/// Options of a PostgreSQL URL, as sqlx reads them.
const POSTGRES: &str = "sslmode, sslrootcert, sslcert, sslkey, host, hostaddr, port, dbname, user, password, \
                        application_name, options, statement-cache-capacity";
/// Options of a MariaDB or MySQL URL. sqlx ignores all others, also if they ask for TLS in another spelling.
const MYSQL: &str = "ssl-mode, ssl-ca, ssl-cert, ssl-key, charset, collation, socket, timezone, statement-cache-capacity";
/// Options of a Redis URL, some for a Unix socket only. The certificates are named as for PostgreSQL.
const REDIS: &str = "protocol, db, user, pass, sslrootcert, sslcert, sslkey";

/// A client for HTTP and HTTPS.
pub fn http_client() -> reqwest::ClientBuilder {
    use_ring();
    reqwest::Client::builder()
}

fn use_ring() {
    // Of several that install it the first does.
    let _installed_before = rustls::crypto::ring::default_provider().install_default();
}

/// The servers of these URLs. One that names sentinels has commas, which have split it.
pub fn redis_servers(urls: &[String]) -> Result<Vec<Master>, String> {
    match urls.join(",").split_once("-sentinel://") {
        Some((scheme, rest)) => Ok(vec![sentinel_master(scheme, rest)?]),
        None => urls.iter().map(|url| redis_server(url)).collect(),
    }
}

/// `redis://HOST:PORT`, or `rediss://HOST:PORT?sslrootcert=FILE&sslcert=FILE&sslkey=FILE`.
fn redis_server(url: &str) -> Result<Master, String> {
    let (url, certificates) = parse_redis(url)?;
    let client = match certificates {
        Some(certificates) => redis::Client::build_with_tls(url, certificates),
        None => redis::Client::open(url),
    };
    let info = client.map(|client| client.get_connection_info().clone());
    info.and_then(Master::new)
        .map_err(|error| explain_redis(&error))
}

/// `USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?OPTIONS#NAME`: login and database are the master's, TLS is for all.
fn sentinel_master(scheme: &str, url: &str) -> Result<Master, String> {
    let (url, name) = url.split_once('#').unwrap_or((url, ""));
    let (servers, path) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
    let (login, hosts) = servers.split_at(servers.rfind('@').map_or(0, |at| at + 1));
    let options = path.find('?').map_or("", |at| &path[at..]);
    // As Redis allows it.
    if name.is_empty()
        || !name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    {
        return Err(
            "name the sentinels and their master: redis-sentinel://HOST:PORT,HOST:PORT#MASTER"
                .to_string(),
        );
    }
    let sentinels = hosts.split(',').map(|host| {
        let has_port = host
            .rsplit_once(':')
            .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let port = if has_port { "" } else { ":26379" };
        Ok(redis_server(&format!("{scheme}://{host}{port}{options}"))?.info)
    });
    let sentinels = sentinels.collect::<Result<Vec<_>, String>>()?;
    let master = redis_server(&format!("{scheme}://{login}{name}{path}"))?;
    master
        .known_to(&sentinels)
        .map_err(|error| explain_redis(&error))
}

/// A client for the cluster that has these nodes. The certificates are those of the first.
pub fn redis_cluster(urls: &[String]) -> Result<ClusterClient, String> {
    let nodes = urls
        .iter()
        .map(|url| parse_redis(url))
        .collect::<Result<Vec<_>, _>>()?;
    let (urls, mut certificates): (Vec<_>, Vec<_>) = nodes.into_iter().unzip();
    let cluster = ClusterClient::builder(urls);
    let cluster = match certificates.swap_remove(0) {
        Some(certificates) => cluster.certs(certificates),
        None => cluster,
    };
    cluster.build().map_err(|error| explain_redis(&error))
}

fn explain_redis(error: &dyn Display) -> String {
    format!("write redis://HOST:PORT, or rediss://HOST:PORT for TLS ({error})")
}

fn parse_redis(url: &str) -> Result<(Url, Option<TlsCertificates>), String> {
    use_ring();
    let url = Url::parse(url).map_err(|error| explain_redis(&error))?;
    check_options(&url, REDIS)?;
    if url.fragment().is_some() {
        return Err(
            "a server is not trusted without a certificate: name its CA with ?sslrootcert=FILE"
                .to_string(),
        );
    }
    let file = |name| {
        option(&url, name)
            .map(|path| std::fs::read(&path).map_err(|error| format!("{path}: {error}")))
    };
    let root_cert = file("sslrootcert").transpose()?;
    let client_tls = match (file("sslcert").transpose()?, file("sslkey").transpose()?) {
        (Some(client_cert), Some(client_key)) => Some(ClientTlsConfig {
            client_cert,
            client_key,
        }),
        (None, None) => None,
        (Some(_), None) | (None, Some(_)) => {
            return Err("sslcert and sslkey go together".to_string());
        }
    };
    let has_any = root_cert.is_some() || client_tls.is_some();
    Ok((
        url,
        has_any.then_some(TlsCertificates {
            client_tls,
            root_cert,
        }),
    ))
}

/// Whether a database can be reached by this URL, as far as the URL says. What sqlx passes over is refused.
pub fn check_database_url(url: &str) -> Result<(), String> {
    let (ca, verifying, options) = match url.split_once(':').unwrap_or_default().0 {
        "sqlite" if url.contains(":memory:") || url.contains("mode=memory") => {
            return Err(
                "orders in memory would be lost, and each connection has its own: name a file"
                    .to_string(),
            );
        }
        "sqlite" => return Ok(()),
        "postgres" | "postgresql" => ("sslrootcert", "sslmode=verify-full", POSTGRES),
        "mysql" | "mariadb" => ("ssl-ca", "ssl-mode=VERIFY_IDENTITY", MYSQL),
        _ => return Err("it must begin with sqlite:, postgres:// or mysql://".to_string()),
    };
    let url = Url::parse(url).map_err(|error| format!("this is no URL: {error}"))?;
    check_options(&url, options)?;
    let has_host = url.host_str().is_some_and(|host| !host.is_empty());
    if !has_host
        && ["host", "hostaddr", "socket"]
            .iter()
            .all(|name| option(&url, name).is_none())
    {
        return Err(
            "it names no host: write postgres://USER@HOST/DATABASE, or mysql://…".to_string(),
        );
    }
    let mode = option(&url, verifying.split_once('=').unwrap_or_default().0).unwrap_or_default();
    if option(&url, ca).is_some() && !mode.to_ascii_lowercase().starts_with("verify") {
        return Err(format!(
            "{ca} is of use with {verifying} only: without it, no certificate is checked"
        ));
    }
    Ok(())
}

fn check_options(url: &Url, known: &str) -> Result<(), String> {
    match url
        .query_pairs()
        .find(|(name, _)| !known.split(", ").any(|known| known == name))
    {
        Some((name, _)) => Err(format!("it has no option {name:?}; there are {known}")),
        None => Ok(()),
    }
}

fn option(url: &Url, name: &str) -> Option<String> {
    url.query_pairs()
        .find(|(of, _)| of == name)
        .map(|(_, value)| value.into_owned())
}
