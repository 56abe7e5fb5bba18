//! Parses and validates database URLs.

use std::time::Duration;

use reqwest::Url;

use super::query::{check_options, option, take_option};

/// A database URL, split into what sqlx understands and what the service implements itself.
#[derive(Default)]
pub struct DatabaseUrl {
    /// Never empty. Only PostgreSQL may have several.
    pub hosts: Vec<DatabaseHost>,
    pub connect_timeout: Option<Duration>,
    /// Whether a read-only server counts as unavailable.
    pub requires_primary: bool,
    /// Whether the host is a pooler in transaction mode, such as PgBouncer.
    pub is_behind_pooler: bool,
}

pub struct DatabaseHost {
    /// The URL for sqlx.
    pub url: String,
    /// The host or file, without credentials.
    pub address: String,
}

const POSTGRES_OPTIONS: &[&str] = &[
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "host",
    "hostaddr",
    "port",
    "dbname",
    "user",
    "password",
    "application_name",
    "options",
    "connect_timeout",
    "target_session_attrs",
    "channel_binding",
    "gssencmode",
    "pgbouncer",
    "statement-cache-capacity",
];

const MYSQL_OPTIONS: &[&str] = &[
    "ssl-mode",
    "ssl-ca",
    "ssl-cert",
    "ssl-key",
    "charset",
    "collation",
    "socket",
    "timezone",
    "statement-cache-capacity",
];

/// Validates a database URL without connecting to it.
///
/// # Errors
///
/// Returns a message for the operator if the URL is malformed, names an in-memory database, lacks a
/// host, has an option that sqlx would ignore, or would verify the server less strictly than it says.
pub fn check_database_url(url: &str) -> Result<(), String> {
    let (scheme, _) = url.split_once(':').unwrap_or_default();
    match scheme {
        "sqlite" => check_sqlite_url(url),
        "postgres" | "postgresql" => DatabaseUrl::parse(url)?
            .hosts
            .iter()
            .try_for_each(|host| check_server_url(&host.url, POSTGRES_OPTIONS)),
        "mysql" | "mariadb" if split_hosts(url).len() > 1 => {
            Err("only PostgreSQL URLs may list several hosts; use one node or a proxy".to_string())
        }
        "mysql" | "mariadb" => check_server_url(url, MYSQL_OPTIONS),
        _ => Err("the URL must begin with sqlite:, postgres:// or mysql://".to_string()),
    }
}

impl DatabaseUrl {
    /// Parses a URL. Options that are meant for sqlx are passed on unchecked.
    pub fn parse(url: &str) -> Result<Self, String> {
        let mut parsed = Self::default();
        if let Some(file) = url.strip_prefix("sqlite:") {
            parsed.hosts.push(DatabaseHost {
                url: url.to_string(),
                address: file.split('?').next().unwrap_or_default().to_string(),
            });
            return Ok(parsed);
        }

        for url in split_hosts(url) {
            let mut url = Url::parse(&url).map_err(|error| format!("invalid URL: {error}"))?;
            if url.scheme().starts_with("postgres") {
                parsed.take_postgres_options(&mut url)?;
                parsed.requires_primary |= !parsed.hosts.is_empty();
            }
            parsed.hosts.push(DatabaseHost {
                address: address(&url),
                url: url.into(),
            });
        }
        Ok(parsed)
    }

    /// Returns whether both URLs are the same apart from their user and password.
    pub(crate) fn differs_only_in_credentials(&self, other: &Self) -> bool {
        let settings = |url: &Self| {
            let hosts: Vec<_> = url.hosts.iter().map(without_credentials).collect();
            let options = (url.connect_timeout, url.requires_primary);
            (hosts, options, url.is_behind_pooler)
        };
        settings(self) == settings(other)
    }

    /// Applies and removes the options that sqlx lacks.
    fn take_postgres_options(&mut self, url: &mut Url) -> Result<(), String> {
        if let Some(seconds) = take_option(url, "connect_timeout") {
            let seconds: u32 = seconds
                .parse()
                .map_err(|_invalid| "connect_timeout must be a whole number of seconds")?;
            self.connect_timeout = (seconds > 0).then(|| Duration::from_secs(seconds.into()));
        }

        let target = take_choice(
            url,
            "target_session_attrs",
            &["any", "read-write", "primary"],
        )?;
        self.requires_primary = target != "any";
        self.is_behind_pooler = take_choice(url, "pgbouncer", &["false", "true"])? == "true";
        // sqlx implements neither, so a URL that requires one must not appear to work.
        for name in ["channel_binding", "gssencmode"] {
            take_choice(url, name, &["prefer", "disable"]).map_err(|error| {
                format!("{error}; use sslmode=verify-full to authenticate the server")
            })?;
        }

        // sqlx always trusts the system's CAs. As in libpq, naming them implies verification.
        if option(url, "sslrootcert").as_deref() == Some("system") {
            take_option(url, "sslrootcert");
            let mode = take_choice(url, "sslmode", &["verify-full"])
                .map_err(|error| format!("with sslrootcert=system, {error}"))?;
            url.query_pairs_mut().append_pair("sslmode", mode);
        }
        if option(url, "host").is_some_and(|host| host.contains(',')) {
            return Err("host: list several hosts as postgres://USER@HOST,HOST/DATABASE".into());
        }
        // Without a host, sqlx would prefer a local server's socket to `hostaddr`, and verify the
        // certificate for `localhost`.
        if let Some(address) = option(url, "hostaddr")
            && url.host().is_none()
            && option(url, "host").is_none()
        {
            url.query_pairs_mut().append_pair("host", &address);
        }
        Ok(())
    }
}

fn without_credentials(host: &DatabaseHost) -> Option<Url> {
    let mut url = Url::parse(&host.url).ok()?;
    // A URL without a host has no credentials before it.
    let _has_no_host = url.set_username("").and(url.set_password(None));
    let options: Vec<_> = url.query_pairs().into_owned().collect();
    let others = options
        .iter()
        .filter(|(name, _)| name != "user" && name != "password");
    url.query_pairs_mut().clear().extend_pairs(others);
    Some(url)
}

/// Removes an option whose value must be one of `choices`. The first is the default.
fn take_choice(
    url: &mut Url,
    name: &str,
    choices: &[&'static str],
) -> Result<&'static str, String> {
    let Some(value) = take_option(url, name) else {
        return Ok(choices[0]);
    };
    let choice = choices.iter().copied().find(|choice| *choice == value);
    choice.ok_or_else(|| format!("{name} supports only {}", choices.join(", ")))
}

/// Returns one URL for each host of `SCHEME://USER@HOST:PORT,HOST:PORT/PATH`.
fn split_hosts(url: &str) -> Vec<String> {
    let Some((scheme, rest)) = url.split_once("://") else {
        return vec![url.to_string()];
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (credentials, hosts) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    hosts
        .split(',')
        .map(|host| format!("{scheme}://{credentials}{host}{path}"))
        .collect()
}

fn address(url: &Url) -> String {
    let host = ["host", "hostaddr", "socket"]
        .iter()
        .find_map(|name| option(url, name))
        .unwrap_or_else(|| url.host_str().unwrap_or_default().to_string());
    match url.port() {
        Some(port) => format!("{host}:{port}"),
        None => host,
    }
}

fn check_sqlite_url(url: &str) -> Result<(), String> {
    if url.contains(":memory:") || url.contains("mode=memory") {
        return Err(
            "an in-memory database is not durable or shared between connections; use a file"
                .to_string(),
        );
    }
    Ok(())
}

fn check_server_url(url: &str, options: &[&str]) -> Result<(), String> {
    let url = Url::parse(url).map_err(|error| format!("invalid URL: {error}"))?;
    check_options(&url, options)?;

    let has_host = url.host_str().is_some_and(|host| !host.is_empty());
    let has_host_option = ["host", "hostaddr", "socket"]
        .iter()
        .any(|name| option(&url, name).is_some());
    if !has_host && !has_host_option {
        return Err(
            "the URL has no host; expected postgres://USER@HOST/DATABASE or mysql://…".to_string(),
        );
    }

    flashlock_platform::tls::check_database_trust(url.as_str())
}
