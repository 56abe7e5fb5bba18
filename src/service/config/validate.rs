//! Rejects options that cannot work, or that would expose the service without authentication.

use std::collections::HashSet;
use std::net::IpAddr;

use reqwest::Url;

use super::Config;
use crate::service::tls;

impl Config {
    /// Validates the options without contacting any server. The error says how to correct them.
    pub fn check(&self) -> Result<(), String> {
        self.check_exposure()?;
        self.check_tokens()?;
        self.check_lock_servers()?;
        self.check_events()?;
        tls::check_database_url(&self.database_url)
            .map_err(|error| format!("--database-url: {error}"))
    }

    fn check_exposure(&self) -> Result<(), &'static str> {
        let is_loopback = self.listen.ip().to_canonical().is_loopback();
        // A host name implies that a proxy forwards outside requests to the loopback address.
        let is_exposed = !is_loopback || !self.host.is_empty();
        if is_exposed && self.tokens().is_empty() {
            return Err(
                "without tokens, any client could manage sales: set --operator-token and \
                 --caller-token, or listen on 127.0.0.1 without --host",
            );
        }
        if !self.host.iter().all(|host| is_host_name(host)) {
            return Err(
                "--host: write a name without scheme, port or spaces, such as sales.example",
            );
        }
        if self.allow_control && !is_loopback {
            return Err(
                "--allow-control permits overselling, so it needs a loopback address, \
                 such as --listen 127.0.0.1:8080",
            );
        }
        Ok(())
    }

    fn check_tokens(&self) -> Result<(), &'static str> {
        let tokens = [
            &self.operator_token,
            &self.caller_token,
            &self.payment_token,
        ];
        let mut distinct = HashSet::new();
        for token in tokens.into_iter().flatten() {
            if !distinct.insert(token) {
                return Err("each scope needs a token of its own");
            }
            if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
                return Err("a token must consist of visible ASCII characters, without whitespace");
            }
        }
        Ok(())
    }

    fn check_lock_servers(&self) -> Result<(), &'static str> {
        if let Some(hosts) = &self.zookeeper_url
            && (hosts.contains("://") || hosts.split(',').any(str::is_empty))
        {
            return Err("--zookeeper-url: write HOST:PORT,HOST:PORT; TLS is not supported");
        }
        if !self
            .etcd_urls
            .iter()
            .all(|url| url.starts_with("http://") && Url::parse(url).is_ok())
        {
            return Err(
                "--etcd-urls: write http://HOST:2379,http://HOST:2379; TLS is not supported",
            );
        }
        Ok(())
    }

    fn check_events(&self) -> Result<(), &'static str> {
        if let Some(url) = &self.webhook_url
            && !Url::parse(url).is_ok_and(|url| ["http", "https"].contains(&url.scheme()))
        {
            return Err("--webhook-url: write https://HOST/PATH");
        }
        if self.webhook_url.is_some() != self.webhook_secret.is_some() {
            return Err("--webhook-url and --webhook-secret must be set together");
        }
        if self.event_stream && self.redis_url.is_empty() {
            return Err("--event-stream needs --redis-url");
        }
        Ok(())
    }
}

fn is_host_name(host: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    host.parse::<IpAddr>().is_ok() || (!host.is_empty() && host.bytes().all(is_allowed))
}
