//! Locates a Redis master, either at a fixed address or through Sentinel.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, ErrorKind, IntoConnectionInfo,
};
use redis::{RedisError, Role, cmd};

/// The location of a Redis master. With Sentinel, it is resolved again for each new connection.
#[derive(Debug, Clone)]
pub struct Master {
    #[doc(hidden)]
    pub info: ConnectionInfo,
    sentinels: Vec<ConnectionInfo>,
}

impl Master {
    /// Uses the server at `url`, without connecting yet. Fails if the URL is invalid.
    pub fn new(url: impl IntoConnectionInfo) -> Result<Self, RedisError> {
        Ok(Self {
            info: with_nodelay(url)?,
            sentinels: Vec::new(),
        })
    }

    /// Discovers the master through `sentinels`. Fails if one of their URLs is invalid.
    ///
    /// The host in the master's URL is then its Sentinel name, as in `redis://:password@mymaster`.
    /// No quorum is required: a response from a single sentinel is sufficient.
    ///
    /// A sentinel that requires a password receives the one in its own URL, or else the master's.
    pub fn known_to(
        mut self,
        sentinels: &[impl IntoConnectionInfo + Clone],
    ) -> Result<Self, RedisError> {
        let sentinels = sentinels.iter().cloned().map(with_nodelay);
        self.sentinels = sentinels.collect::<Result<_, _>>()?;
        Ok(self)
    }

    /// Opens a connection to the current master. Fails if discovery or the connection fails, or if
    /// Sentinel points to a replica.
    pub async fn connect(
        &self,
        config: &AsyncConnectionConfig,
    ) -> Result<MultiplexedConnection, RedisError> {
        let uses_sentinel = !self.sentinels.is_empty();
        let server = if uses_sentinel {
            self.discover().await?
        } else {
            self.info.clone()
        };
        let mut connection = Client::open(server)?
            .get_multiplexed_async_connection_with_config(config)
            .await?;

        // If an ACL denies `ROLE`, trust the sentinels.
        if uses_sentinel
            && let Ok(Role::Replica { .. }) = cmd("ROLE").query_async(&mut connection).await
        {
            return Err((ErrorKind::Io, "Sentinel reported a replica as the master").into());
        }
        Ok(connection)
    }

    /// Queries all sentinels concurrently, since one often shares a host with the failed master.
    ///
    /// A partitioned sentinel may report the old master, so this returns early only when two
    /// consecutive successful responses match. Otherwise it uses the last successful response, even
    /// if that is the only one.
    async fn discover(&self) -> Result<ConnectionInfo, RedisError> {
        let mut responses: FuturesUnordered<_> = self
            .sentinels
            .iter()
            .map(|sentinel| self.query_sentinel(sentinel))
            .collect();

        let mut found = Err((ErrorKind::EmptySentinelList, "no sentinel is configured").into());
        while let Some(response) = responses.next().await {
            match (&found, &response) {
                (Ok(one), Ok(other)) if one == other => break,
                (Ok(_), Err(_)) => {}
                (Ok(_) | Err(_), _) => found = response,
            }
        }
        found.map(|(host, port)| with_address(&self.info, host, port))
    }

    /// The master's credentials are sent only on demand, because a sentinel without a password
    /// would reject them.
    async fn query_sentinel(&self, sentinel: &ConnectionInfo) -> Result<(String, u16), RedisError> {
        let master = self.info.redis_settings();
        let has_own_password = sentinel.redis_settings().password().is_some();
        match self.query_address(sentinel).await {
            Err(error) if error.code() == Some("NOAUTH") && !has_own_password => {
                let sentinel = with_credentials(sentinel, master.username(), master.password());
                self.query_address(&sentinel).await
            }
            response => response,
        }
    }

    async fn query_address(&self, sentinel: &ConnectionInfo) -> Result<(String, u16), RedisError> {
        let (ConnectionAddr::Tcp(name, _) | ConnectionAddr::TcpTls { host: name, .. }) =
            self.info.addr()
        else {
            return Err((
                ErrorKind::InvalidClientConfig,
                "with Sentinel, the URL's host must be the master name",
            )
                .into());
        };

        let mut sentinel = Client::open(sentinel.clone())?
            .get_multiplexed_async_connection()
            .await?;
        let mut command = cmd("SENTINEL");
        let response: Option<_> = command
            .arg("GET-MASTER-ADDR-BY-NAME")
            .arg(name)
            .query_async(&mut sentinel)
            .await?;

        let unknown = (
            ErrorKind::MasterNameNotFoundBySentinel,
            "Sentinel has no master with this name",
            name.clone(),
        );
        Ok(response.ok_or(unknown)?)
    }
}

/// Parses `url`, and sets `TCP_NODELAY`. With Nagle's algorithm, a request on a shared connection
/// would wait for the response to the previous one.
fn with_nodelay(url: impl IntoConnectionInfo) -> Result<ConnectionInfo, RedisError> {
    let info = url.into_connection_info()?;
    let tcp = info.tcp_settings().clone().set_nodelay(true);
    Ok(info.set_tcp_settings(tcp))
}

/// Returns `info` with a different address but the same credentials and TLS settings.
///
/// An empty `host` keeps the host of `info`. A cluster node with `cluster-preferred-endpoint-type
/// unknown-endpoint` names the other nodes in that way.
pub fn with_address(info: &ConnectionInfo, host: String, port: u16) -> ConnectionInfo {
    let host = match info.addr() {
        ConnectionAddr::Tcp(own, _) | ConnectionAddr::TcpTls { host: own, .. }
            if host.is_empty() =>
        {
            own.clone()
        }
        _ => host,
    };
    let address = match info.addr().clone() {
        ConnectionAddr::TcpTls {
            insecure,
            tls_params,
            ..
        } => ConnectionAddr::TcpTls {
            host,
            port,
            insecure,
            tls_params,
        },
        ConnectionAddr::Tcp(..) | ConnectionAddr::Unix(_) | _ => ConnectionAddr::Tcp(host, port),
    };
    info.clone().set_addr(address)
}

/// Returns `info` with the given credentials added.
pub fn with_credentials(
    info: &ConnectionInfo,
    username: Option<&str>,
    password: Option<&str>,
) -> ConnectionInfo {
    let mut settings = info.redis_settings().clone();
    if let Some(username) = username {
        settings = settings.set_username(username);
    }
    if let Some(password) = password {
        settings = settings.set_password(password);
    }
    info.clone().set_redis_settings(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection to a sentinel closes too soon for a test to inspect its socket.
    #[test]
    fn sentinels_are_queried_with_tcp_nodelay() {
        let master = Master::new("redis://name").unwrap();
        let master = master.known_to(&["redis://sentinel:26379"]).unwrap();
        assert!(master.sentinels[0].tcp_settings().nodelay());
    }
}
