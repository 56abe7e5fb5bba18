//! The options for running behind a reverse proxy or an orchestrator.

use std::sync::Arc;

/// Longer than the 60 seconds for which common load balancers keep an idle connection.
pub const DEFAULT_KEEP_ALIVE_S: u64 = 75;
const BASE_PATH_BYTES_MAX: usize = 200;
/// The first segments of the service's own paths, which a prefix could not be told from.
const OWN_SEGMENTS: [&str; 7] = [
    "v1",
    "console",
    "docs",
    "healthz",
    "readyz",
    "metrics",
    "openapi.json",
];

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct ProxyOptions {
    /// How long an idle connection stays open. It should exceed the proxy's own idle timeout.
    ///
    /// The service closes idle connections sooner if it runs short of them. A new connection must send its
    /// first request within 10 s.
    #[arg(
        help_heading = "Behind a proxy",
        long,
        env = "FLASHLOCK_KEEP_ALIVE_S",
        value_name = "SECONDS"
    )]
    #[arg(default_value_t = DEFAULT_KEEP_ALIVE_S, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub keep_alive_s: u64,
    /// How long to keep serving after SIGTERM, while /readyz returns 503.
    ///
    /// Each response then closes its connection, so that pooled clients move to another process. Allow this
    /// time and another 20 s before you kill the process. Ctrl-C or a second signal skips the delay.
    #[arg(
        help_heading = "Behind a proxy",
        long,
        env = "FLASHLOCK_SHUTDOWN_DELAY_S",
        value_name = "SECONDS"
    )]
    #[arg(default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=3600))]
    pub shutdown_delay_s: u64,
    /// The prefix under which clients reach the service, such as /sale. The proxy may strip it.
    ///
    /// Location headers, the OpenAPI document and the console then use the prefix. The service accepts
    /// every path with and without it.
    #[arg(help_heading = "Behind a proxy", long, env = "FLASHLOCK_BASE_PATH", value_name = "PATH", value_parser = BasePath::parse)]
    pub base_path: Option<BasePath>,
}

/// A path without a trailing slash, so the root is empty. Requests carry it as an extension.
#[derive(Debug, Clone)]
pub(crate) struct BasePath(pub Arc<str>);

impl BasePath {
    fn parse(text: &str) -> Result<Self, String> {
        let path = text.trim_end_matches('/');
        let is_plain = |segment: &str| {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
            segment.bytes().all(is_allowed) && !segment.trim_matches('.').is_empty()
        };
        let mut segments = path.split('/');
        if path.len() > BASE_PATH_BYTES_MAX
            || segments.next() != Some("")
            || !segments.clone().all(is_plain)
        {
            return Err(format!(
                "write a path such as /sale, with up to {BASE_PATH_BYTES_MAX} letters, digits and -._~/"
            ));
        }
        match segments.next() {
            Some(first) if OWN_SEGMENTS.contains(&first) => {
                Err(format!("/{first} is one of the service's own paths"))
            }
            _ => Ok(Self(path.into())),
        }
    }
}
