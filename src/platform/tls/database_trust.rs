//! Refuses TLS settings under which sqlx would accept a server that psql or mysql would reject.
//!
//! sqlx differs from those clients in two ways, and has no option for either. It adds a named CA to
//! the system's CAs instead of replacing them, and it ignores that CA unless the mode verifies.

use std::{env, fs};

use reqwest::Url;
use sqlx::mysql::MySqlSslMode;
use sqlx::postgres::PgSslMode;

/// Both drivers accept both spellings.
const MODE: &[&str] = &["sslmode", "ssl-mode"];

/// Checks the TLS options of a database URL with one host, before it is given to sqlx.
pub fn check_database_trust(url: &str) -> Result<(), String> {
    let url = Url::parse(url).map_err(|error| format!("invalid URL: {error}"))?;
    match url.scheme() {
        "postgres" | "postgresql" => check_postgres(&url),
        _ => check_mysql(&url),
    }
}

/// Checks the TLS options of a PostgreSQL URL, and the variables that sqlx uses as their defaults.
fn check_postgres(url: &Url) -> Result<(), String> {
    let mode = match last_option(url, MODE).or_else(|| variable("PGSSLMODE")) {
        // sqlx would take a misspelled variable for `prefer`.
        Some(mode) => mode
            .parse()
            .map_err(|_unknown| format!("sslmode or PGSSLMODE has the unknown value {mode:?}"))?,
        None => PgSslMode::default(),
    };
    let url_ca = last_option(url, &["sslrootcert", "ssl-root-cert", "ssl-ca"]);
    let ca = url_ca.clone().or_else(|| variable("PGSSLROOTCERT"));

    match mode {
        PgSslMode::VerifyFull => Ok(()),
        PgSslMode::VerifyCa => check_only_ca(ca.as_deref(), &POSTGRES),
        _ if url_ca.is_some() => Err(unverified("sslrootcert", &POSTGRES)),
        // In libpq, a CA makes `require` verify, and the CA `system` changes the default mode.
        PgSslMode::Require if ca.is_some() => Err(unverified("PGSSLROOTCERT", &POSTGRES)),
        PgSslMode::Prefer if ca.as_deref() == Some("system") => Err(
            "PGSSLROOTCERT=system is not supported; unset it, and add sslrootcert=system".into(),
        ),
        _ => Ok(()),
    }
}

/// Checks the TLS options of a MySQL or MariaDB URL.
fn check_mysql(url: &Url) -> Result<(), String> {
    let mode = match last_option(url, MODE) {
        Some(mode) => mode
            .parse()
            .map_err(|_unknown| format!("ssl-mode has the unknown value {mode:?}"))?,
        None => MySqlSslMode::default(),
    };
    let ca = last_option(url, &["ssl-ca", "sslca"]);

    match mode {
        MySqlSslMode::VerifyIdentity => Ok(()),
        MySqlSslMode::VerifyCa => check_only_ca(ca.as_deref(), &MYSQL),
        _ if ca.is_some() => Err(unverified("ssl-ca", &MYSQL)),
        _ => Ok(()),
    }
}

/// How a driver spells the settings that the error messages mention.
struct Spelling {
    ca_option: &'static str,
    verify_ca: &'static str,
    verify_host: &'static str,
}

const POSTGRES: Spelling = Spelling {
    ca_option: "sslrootcert",
    verify_ca: "sslmode=verify-ca",
    verify_host: "sslmode=verify-full",
};

const MYSQL: Spelling = Spelling {
    ca_option: "ssl-ca",
    verify_ca: "ssl-mode=VERIFY_CA",
    verify_host: "ssl-mode=VERIFY_IDENTITY",
};

/// Without a check of the host name, anyone could obtain an acceptable certificate from a public CA.
/// `SSL_CERT_FILE` and `SSL_CERT_DIR` together replace the system's CAs.
fn check_only_ca(ca_file: Option<&str>, spelling: &Spelling) -> Result<(), String> {
    let Spelling {
        ca_option,
        verify_ca,
        verify_host,
    } = spelling;

    if let Some(ca_file) = ca_file {
        let ca = fs::read(ca_file).map_err(|error| format!("{ca_file}: {error}"))?;
        let system_cas = env::var_os("SSL_CERT_FILE").and_then(|file| fs::read(file).ok());
        let has_directory = env::var_os("SSL_CERT_DIR").is_some_and(|dirs| !dirs.is_empty());
        if system_cas == Some(ca) && !has_directory {
            return Ok(());
        }
    }
    Err(format!(
        "{verify_ca} would accept a certificate for any host from any of the system's CAs; use \
         {verify_host}, or name your CA in both {ca_option} and SSL_CERT_FILE, and unset \
         SSL_CERT_DIR"
    ))
}

fn unverified(ca_setting: &str, spelling: &Spelling) -> String {
    format!(
        "{ca_setting} requires {}; otherwise the server's certificate is not verified",
        spelling.verify_host
    )
}

/// Returns an environment variable, unless it is empty.
fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the last value of an option with these spellings, which is the one that sqlx uses.
fn last_option(url: &Url, names: &[&str]) -> Option<String> {
    url.query_pairs()
        .filter(|(key, _)| names.contains(&key.as_ref()))
        .last()
        .map(|(_, value)| value.into_owned())
}
