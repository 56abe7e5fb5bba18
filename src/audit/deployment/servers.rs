//! The database, Redis and RabbitMQ of a shop, and the placeholders that name them.

use std::net::Ipv4Addr;

use flashlock_lab::server::rabbitmq::RABBITMQ;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::server::{self, DatabaseKind, ServerKind, mysql};
use flashlock_lab::{Lab, LabError, Node};
use futures::future::OptionFuture;

use crate::file::launch::{Account, Launch};
use crate::file::template::{self, Context, Variables, percent_encode};
use crate::secrets::Secrets;

/// The database that the lab creates.
pub(super) const DEFAULT_DATABASE: &str = "flashlock";

pub(super) struct Servers {
    pub product: DatabaseKind,
    pub database: Server,
    pub redis: Option<Server>,
    pub rabbitmq: Option<Server>,
}

pub(super) struct Server {
    pub node: Node,
    pub login: Login,
    /// The start of the names of its placeholders.
    prefix: &'static str,
}

#[derive(Clone, Default)]
pub(super) struct Login {
    /// The database or the virtual host.
    pub namespace: String,
    pub user: String,
    pub password: String,
}

impl Servers {
    pub(super) async fn start(
        lab: &Lab,
        launch: &Launch,
        product: DatabaseKind,
        secrets: &Secrets,
    ) -> Result<Self, LabError> {
        if product == DatabaseKind::Mysql && mysql::program().is_none() {
            return Err(LabError::other(mysql::not_installed()));
        }
        let kind = product
            .server()
            .ok_or_else(|| LabError::other("an audit needs a database server"))?;
        let start = async |kind, prefix, default: Login, account: &Account| {
            let login = default.with(account, secrets).map_err(LabError::other)?;
            Server::start(lab, launch, kind, prefix, login).await
        };
        let guest = Login {
            namespace: "/".into(),
            user: "guest".into(),
            password: "guest".into(),
        };

        let (database, redis, rabbitmq) = tokio::join!(
            start(
                kind,
                "db",
                Login::of_new_database(product),
                &launch.database_account
            ),
            OptionFuture::from(launch.redis.as_ref().map(|it| start(
                &REDIS,
                "redis",
                Login::default(),
                it
            ))),
            OptionFuture::from(
                launch
                    .rabbitmq
                    .as_ref()
                    .map(|it| start(&RABBITMQ, "rabbitmq", guest, it))
            ),
        );
        let redis = redis.transpose()?;
        if let Some(Server { node, login, .. }) =
            redis.as_ref().filter(|it| !it.login.password.is_empty())
        {
            let command = r#"redis-cli -h $IP config set requirepass "$PASSWORD""#;
            node.sh_with(command, &[("PASSWORD", login.password.clone())])
                .await?;
        }
        Ok(Self {
            product,
            database: database?,
            redis,
            rabbitmq: rabbitmq.transpose()?,
        })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Server> {
        self.redis
            .iter()
            .chain(&self.rabbitmq)
            .chain([&self.database])
    }

    /// Returns the product and version of the database, whose first user must have no password yet.
    pub(super) async fn describe(&self) -> String {
        let node = &self.database.node;
        let facts = node.facts().await;
        let version = server::says(&facts, node.kind.shows[0])
            .split([' ', '-'])
            .next();
        let product = match self.product {
            DatabaseKind::Postgres => "PostgreSQL",
            DatabaseKind::Mysql => "MySQL",
            DatabaseKind::Mariadb | DatabaseKind::Sqlite => "MariaDB",
        };
        format!("{product} {}", version.unwrap_or_default())
    }

    /// Returns the placeholders for a client of the proxies at `proxy`, or of the servers themselves.
    pub(super) fn variables(&self, proxy: Option<Ipv4Addr>) -> Variables {
        let mut variables = Variables::new();
        let mut set = |name: &str, value: String| variables.insert(name.to_string(), value.into());
        for Server {
            node,
            login,
            prefix,
            ..
        } in self.all()
        {
            set(
                &format!("{prefix}_host"),
                proxy.unwrap_or(node.ip).to_string(),
            );
            set(&format!("{prefix}_port"), node.address().port().to_string());
            set(&format!("{prefix}_user"), login.user.clone());
            set(&format!("{prefix}_password"), login.password.clone());
        }
        set("db_name", self.database.login.namespace.clone());
        set(
            "database_url",
            self.database_url(&self.database.login, proxy),
        );
        set("jdbc_url", self.jdbc_url(proxy));
        if let Some(redis) = &self.redis {
            set("redis_url", redis.url("redis", proxy));
        }
        if let Some(rabbitmq) = &self.rabbitmq {
            set("rabbitmq_url", rabbitmq.url("amqp", proxy));
            set("rabbitmq_vhost", rabbitmq.login.namespace.clone());
        }
        variables
    }

    pub(super) fn database_url(&self, login: &Login, proxy: Option<Ipv4Addr>) -> String {
        let scheme = if self.product == DatabaseKind::Postgres {
            "postgres"
        } else {
            "mysql"
        };
        login.url(scheme, &self.database.address(proxy))
    }

    fn jdbc_url(&self, proxy: Option<Ipv4Addr>) -> String {
        let login = &self.database.login;
        let scheme = if self.product == DatabaseKind::Postgres {
            "postgresql"
        } else {
            "mysql"
        };
        let [name, user, password] =
            [&login.namespace, &login.user, &login.password].map(|it| percent_encode(it));
        let url = format!(
            "jdbc:{scheme}://{}/{name}?user={user}",
            self.database.address(proxy)
        );
        if password.is_empty() {
            url
        } else {
            format!("{url}&password={password}")
        }
    }
}

impl Server {
    /// Uses the server's usual port, unless another server listens there on all addresses.
    async fn start(
        lab: &Lab,
        launch: &Launch,
        kind: &'static ServerKind,
        prefix: &'static str,
        login: Login,
    ) -> Result<Self, LabError> {
        let is_taken = lab.port(kind.port) != kind.port;
        if is_taken
            && launch.uses(&format!("{prefix}_host"))
            && !launch.uses(&format!("{prefix}_port"))
        {
            return Err(LabError::other(format!(
                "another server listens on port {}, and the shop would reach that one. \
                 Give it {{{{{prefix}_port}}}} as well as {{{{{prefix}_host}}}}",
                kind.port
            )));
        }
        let env = if kind.name == RABBITMQ.name {
            vec![
                ("RABBITMQ_DEFAULT_VHOST", login.namespace.clone()),
                ("RABBITMQ_DEFAULT_USER", login.user.clone()),
                ("RABBITMQ_DEFAULT_PASS", login.password.clone()),
            ]
        } else {
            Vec::new()
        };
        let node = lab.start(kind, &env).await?.remove(0);
        Ok(Self {
            node,
            login,
            prefix,
        })
    }

    pub(super) fn url(&self, scheme: &str, proxy: Option<Ipv4Addr>) -> String {
        self.login.url(scheme, &self.address(proxy))
    }

    fn address(&self, proxy: Option<Ipv4Addr>) -> String {
        format!(
            "{}:{}",
            proxy.unwrap_or(self.node.ip),
            self.node.address().port()
        )
    }
}

impl Login {
    pub(super) fn of_new_database(product: DatabaseKind) -> Self {
        let user = if product == DatabaseKind::Postgres {
            "flashlock"
        } else {
            "root"
        };
        Self {
            namespace: DEFAULT_DATABASE.into(),
            user: user.into(),
            password: String::new(),
        }
    }

    fn with(self, account: &Account, secrets: &Secrets) -> Result<Self, String> {
        let render = |text: &Option<String>, default| match text {
            Some(text) => template::render(text, &Variables::new(), Context::Plain),
            None => Ok(default),
        };
        let login = Self {
            namespace: render(&account.namespace, self.namespace)?,
            user: render(&account.user, self.user)?,
            password: render(&account.password, self.password)?,
        };
        if login.password != login.user && login.password != login.namespace {
            secrets.add_field("password", &login.password);
        }
        Ok(login)
    }

    fn url(&self, scheme: &str, address: &str) -> String {
        let part = |prefix, text: &str| {
            if text.is_empty() {
                String::new()
            } else {
                format!("{prefix}{}", percent_encode(text))
            }
        };
        let credentials = part("", &self.user) + &part(":", &self.password);
        let at = if credentials.is_empty() { "" } else { "@" };
        format!(
            "{scheme}://{credentials}{at}{address}{}",
            part("/", &self.namespace)
        )
    }
}
