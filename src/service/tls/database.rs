//! Validates database URLs.

use reqwest::Url;

use super::query::{check_options, option};

/// The URL options of one sqlx driver.
struct Driver {
    options: &'static [&'static str],
    /// The option that names the CA certificate file.
    ca_option: &'static str,
    /// The option that selects the TLS mode.
    mode_option: &'static str,
    /// The TLS mode that verifies the server's certificate and host name.
    verifying_mode: &'static str,
}

const POSTGRES: Driver = Driver {
    options: &[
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
        "statement-cache-capacity",
    ],
    ca_option: "sslrootcert",
    mode_option: "sslmode",
    verifying_mode: "verify-full",
};

const MYSQL: Driver = Driver {
    options: &[
        "ssl-mode",
        "ssl-ca",
        "ssl-cert",
        "ssl-key",
        "charset",
        "collation",
        "socket",
        "timezone",
        "statement-cache-capacity",
    ],
    ca_option: "ssl-ca",
    mode_option: "ssl-mode",
    verifying_mode: "VERIFY_IDENTITY",
};

/// Validates a database URL without connecting to it.
///
/// # Errors
///
/// Returns a message for the operator if the URL is malformed, names an in-memory database, lacks a
/// host, has an option that sqlx would ignore, or names a CA without enabling verification.
pub fn check_database_url(url: &str) -> Result<(), String> {
    let (scheme, _) = url.split_once(':').unwrap_or_default();
    match scheme {
        "sqlite" => check_sqlite_url(url),
        "postgres" | "postgresql" => check_server_url(url, &POSTGRES),
        "mysql" | "mariadb" => check_server_url(url, &MYSQL),
        _ => Err("the URL must begin with sqlite:, postgres:// or mysql://".to_string()),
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

fn check_server_url(url: &str, driver: &Driver) -> Result<(), String> {
    let url = Url::parse(url).map_err(|error| format!("invalid URL: {error}"))?;
    check_options(&url, driver.options)?;

    let has_host = url.host_str().is_some_and(|host| !host.is_empty());
    let has_host_option = ["host", "hostaddr", "socket"]
        .iter()
        .any(|name| option(&url, name).is_some());
    if !has_host && !has_host_option {
        return Err(
            "the URL has no host; expected postgres://USER@HOST/DATABASE or mysql://…".to_string(),
        );
    }

    let mode = option(&url, driver.mode_option).unwrap_or_default();
    let verifies_certificate = mode.to_ascii_lowercase().starts_with("verify");
    if option(&url, driver.ca_option).is_some() && !verifies_certificate {
        return Err(format!(
            "{} requires {}={}; otherwise the server's certificate is not verified",
            driver.ca_option, driver.mode_option, driver.verifying_mode
        ));
    }
    Ok(())
}
