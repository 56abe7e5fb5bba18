//! The master of a Redis: at an address of its own, or where its sentinels say.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, ErrorKind, IntoConnectionInfo,
};
use redis::{RedisError, Role, cmd};

/// Where a Redis takes writes. With sentinels, that may be another server for each connection.
#[derive(Debug, Clone)]
pub struct Master {
    pub(crate) info: ConnectionInfo,
    sentinels: Vec<ConnectionInfo>,
}

impl Master {
    pub fn new(url: impl IntoConnectionInfo) -> Result<Self, RedisError> {
        Ok(Self {
            info: url.into_connection_info()?,
            sentinels: Vec::new(),
        })
    }

    /// The host of its URL is the name that these sentinels have for it: `redis://:password@mymaster`.
    pub fn known_to(
        mut self,
        sentinels: &[impl IntoConnectionInfo + Clone],
    ) -> Result<Self, RedisError> {
        let sentinels = sentinels
            .iter()
            .cloned()
            .map(IntoConnectionInfo::into_connection_info);
        self.sentinels = sentinels.collect::<Result<_, _>>()?;
        Ok(self)
    }

    pub async fn connect(
        &self,
        config: &AsyncConnectionConfig,
    ) -> Result<MultiplexedConnection, RedisError> {
        let is_named = !self.sentinels.is_empty();
        let server = if is_named {
            self.find().await?
        } else {
            self.info.clone()
        };
        let mut connection = Client::open(server)?
            .get_multiplexed_async_connection_with_config(config)
            .await?;
        // Where a user may not ask, the sentinels are trusted.
        if is_named && let Ok(Role::Replica { .. }) = cmd("ROLE").query_async(&mut connection).await
        {
            return Err((ErrorKind::Io, "the sentinels still name the old master").into());
        }
        Ok(connection)
    }

    /// Asks all sentinels at once: one of them is often on the host of the dead master, where nothing answers. Believes
    /// what two in a row say: one that is cut off from the others still names the old master.
    async fn find(&self) -> Result<ConnectionInfo, RedisError> {
        let mut answers: FuturesUnordered<_> = self
            .sentinels
            .iter()
            .map(|sentinel| self.ask(sentinel))
            .collect();
        let mut found = Err((ErrorKind::EmptySentinelList, "there is no sentinel").into());
        while let Some(answer) = answers.next().await {
            match (&found, &answer) {
                (Ok(one), Ok(other)) if one == other => break,
                (Ok(_), Err(_)) => {}
                (Ok(_) | Err(_), _) => found = answer,
            }
        }
        found.map(|(host, port)| at(&self.info, host, port))
    }

    async fn ask(&self, sentinel: &ConnectionInfo) -> Result<(String, u16), RedisError> {
        let (ConnectionAddr::Tcp(name, _) | ConnectionAddr::TcpTls { host: name, .. }) =
            self.info.addr()
        else {
            return Err((
                ErrorKind::InvalidClientConfig,
                "sentinels know a master by its name",
            )
                .into());
        };
        let mut sentinel = Client::open(sentinel.clone())?
            .get_multiplexed_async_connection()
            .await?;
        let mut ask = cmd("SENTINEL");
        let answer: Option<_> = ask
            .arg("GET-MASTER-ADDR-BY-NAME")
            .arg(name)
            .query_async(&mut sentinel)
            .await?;
        let unknown = (
            ErrorKind::MasterNameNotFoundBySentinel,
            "a sentinel knows no master of this name",
            name.clone(),
        );
        Ok(answer.ok_or(unknown)?)
    }
}

/// Another server with the same login, and the same TLS.
pub(super) fn at(info: &ConnectionInfo, host: String, port: u16) -> ConnectionInfo {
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
