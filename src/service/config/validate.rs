//! Rejects options that cannot work, or that would expose the service without authentication.

use std::collections::HashSet;
use std::net::IpAddr;

use reqwest::Url;

use super::Config;
use crate::tls;

impl Config {
    /// Validates the options without contacting any server. The error says how to correct them.
    pub fn check(&self) -> Result<(), String> {
        self.check_exposure()?;
        self.check_common()
    }

    /// Validates the options of a worker, which can run without a token on any address.
    pub(crate) fn check_worker(&self) -> Result<(), String> {
        if self.without_jobs {
            return Err("--without-jobs would leave a worker with nothing to do".to_string());
        }
        self.check_worker_exposure()?;
        self.check_common()
    }

    fn check_common(&self) -> Result<(), String> {
        self.check_tokens()?;
        self.check_lock_servers()?;
        self.check_events()?;
        tls::check_database_url(&self.database_url)
            .map_err(|error| format!("--database-url: {error}"))?;
        self.check_unsafe_variants()?;
        self.check_zookeeper_auth()?;
        self.check_one_receiver()?;
        self.check_amqp()?;
        self.check_kafka()
    }

    /// The argument parser cannot check this: it counts `FLASHLOCK_ALLOW_CONTROL=false` as present.
    fn check_unsafe_variants(&self) -> Result<(), &'static str> {
        if self.flaw.is_some() && !self.allow_control {
            return Err("--flaw can oversell, and needs the option --allow-control");
        }
        Ok(())
    }

    fn check_zookeeper_auth(&self) -> Result<(), &'static str> {
        let Some(digest) = &self.zookeeper_auth else {
            return Ok(());
        };
        if self.zookeeper_url.is_none() {
            return Err("--zookeeper-auth needs --zookeeper-url");
        }
        match digest.split_once(':') {
            None | Some(("", _) | (_, "")) => Err("--zookeeper-auth: write USER:PASSWORD"),
            Some(_) => Ok(()),
        }
    }

    fn check_one_receiver(&self) -> Result<(), &'static str> {
        let receivers = [
            self.amqp_url.is_some(),
            self.kafka_brokers.is_some(),
            self.webhook_url.is_some(),
            self.event_stream,
        ];
        if receivers.into_iter().filter(|is_set| *is_set).count() > 1 {
            return Err(
                "set only one of --amqp-url, --kafka-brokers, --webhook-url and --event-stream",
            );
        }
        Ok(())
    }

    fn check_kafka(&self) -> Result<(), String> {
        let Some(brokers) = &self.kafka_brokers else {
            return Ok(());
        };
        let topic = &self.kafka_topic;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if !(1..=249).contains(&topic.len()) || !topic.bytes().all(is_allowed) {
            return Err("--kafka-topic: use 1 to 249 letters, digits and -._".into());
        }
        tls::KafkaCluster::parse(brokers).map_err(|error| format!("--kafka-brokers: {error}"))?;
        Ok(())
    }

    fn check_amqp(&self) -> Result<(), String> {
        let Some(url) = &self.amqp_url else {
            return Ok(());
        };
        if !(1..=255).contains(&self.amqp_exchange.len()) {
            return Err("--amqp-exchange: the name must have 1 to 255 bytes".into());
        }
        tls::AmqpBroker::parse(url).map_err(|error| format!("--amqp-url: {error}"))?;
        Ok(())
    }

    fn is_loopback(&self) -> bool {
        self.listen.ip().to_canonical().is_loopback()
    }

    /// A host name implies that a proxy forwards outside requests to the loopback address.
    fn is_exposed(&self) -> bool {
        !self.is_loopback() || !self.host.is_empty()
    }

    fn check_worker_exposure(&self) -> Result<(), &'static str> {
        let has_token = !self.tokens().is_empty() || self.monitoring_token.is_some();
        if self.without_tokens && !has_token && self.is_exposed() {
            return Err(
                "--without-tokens would show the metrics to any client: set --monitoring-token, \
                 or listen on 127.0.0.1 without --host",
            );
        }
        Ok(())
    }

    fn check_exposure(&self) -> Result<(), &'static str> {
        if self.is_exposed() && self.tokens().is_empty() {
            return Err(
                "a service that other machines can reach needs tokens: set --operator-token and \
                 --caller-token, or listen on 127.0.0.1 without --host",
            );
        }
        if self.without_tokens && self.tokens().is_empty() && self.monitoring_token.is_some() {
            return Err(
                "--monitoring-token protects nothing while --without-tokens makes every client \
                 the operator: remove one of them",
            );
        }
        if !self.host.iter().all(|host| is_host_name(host)) {
            return Err(
                "--host: write a name without scheme, port or spaces, such as sales.example",
            );
        }
        if self.allow_control && !self.is_loopback() {
            return Err(
                "--allow-control permits overselling, so it needs a loopback address, \
                 such as --listen 127.0.0.1:8080",
            );
        }
        Ok(())
    }

    pub(super) fn check_tokens(&self) -> Result<(), &'static str> {
        let tokens = [
            &self.operator_token,
            &self.caller_token,
            &self.payment_token,
            &self.monitoring_token,
        ];
        let mut distinct = HashSet::new();
        for token in tokens.into_iter().flatten() {
            if !distinct.insert(token) {
                return Err("each scope needs a token of its own");
            }
            if !is_valid_token(token) {
                return Err("a token must consist of visible ASCII characters, without whitespace");
            }
        }
        Ok(())
    }

    fn check_lock_servers(&self) -> Result<(), String> {
        if let Some(hosts) = &self.zookeeper_url {
            if hosts.contains("://") || hosts.split(',').any(str::is_empty) {
                return Err(
                    "--zookeeper-url: write HOST:PORT,HOST:PORT; TLS is not supported".into(),
                );
            }
            if hosts.contains('@') {
                return Err("--zookeeper-url: credentials belong in --zookeeper-auth".into());
            }
        }
        tls::EtcdCluster::parse(&self.etcd_urls)
            .map_err(|error| format!("--etcd-urls: {error}"))?;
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

pub(super) fn is_valid_token(token: &str) -> bool {
    !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_host_name(host: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    host.parse::<IpAddr>().is_ok() || (!host.is_empty() && host.bytes().all(is_allowed))
}
