//! Recognizes the variables of the user's shell that would lead a shop to the user's own servers.

use crate::secrets::words;

/// The clients of the servers read these themselves.
const CLIENT_SETTINGS: [&str; 17] = [
    "PGHOST",
    "PGHOSTADDR",
    "PGPORT",
    "PGSERVICE",
    "PGPASSWORD",
    "PGOPTIONS",
    "PGSSLMODE",
    "PGREQUIRESSL",
    "PGGSSENCMODE",
    "PGCHANNELBINDING",
    "PGREQUIREAUTH",
    "PGTARGETSESSIONATTRS",
    "MYSQL_HOST",
    "MYSQL_TCP_PORT",
    "MYSQL_UNIX_PORT",
    "MYSQL_PWD",
    "REDISCLI_AUTH",
];
/// Their values can resemble the address of a server.
const TOOL_SETTINGS: [&str; 5] = [
    "PATH",
    "DOCKER_HOST",
    "CONTAINER_HOST",
    "NO_PROXY",
    "no_proxy",
];

/// Any other scheme is taken for a server's, because each driver and framework invents its own.
const OTHER_SCHEMES: [&str; 18] = [
    "file", "ftp", "git", "grpc", "gs", "http", "https", "registry", "s3", "smtp", "smtps",
    "socks4", "socks5", "socks5h", "sparse", "ssh", "ws", "wss",
];
/// The connection strings of JDBC and PDO start with these, and need no slashes.
const DSN_STARTS: [&str; 4] = ["jdbc:", "mysql:", "pgsql:", "sqlite:"];
/// These occur in the connection strings of Go's MySQL driver, libpq and ADO.NET.
const DSN_PARTS: [&str; 6] = [
    "@tcp(",
    "@unix(",
    "dbname=",
    ";database=",
    "; database=",
    "initial catalog=",
];
const SERVER_PORTS: [&str; 9] = [
    "2181", "2379", "3306", "5432", "5672", "6379", "9092", "26379", "27017",
];

/// A name such as `REDIS_HOST` has one of these words, and one of [`ADDRESS_WORDS`].
const SERVER_WORDS: [&str; 24] = [
    "amqp",
    "broker",
    "cache",
    "database",
    "datasource",
    "db",
    "etcd",
    "kafka",
    "mariadb",
    "mongo",
    "mongodb",
    "mq",
    "mysql",
    "nats",
    "pg",
    "postgres",
    "postgresql",
    "queue",
    "rabbit",
    "rabbitmq",
    "redis",
    "redlock",
    "valkey",
    "zookeeper",
];
const ADDRESS_WORDS: [&str; 15] = [
    "addr",
    "address",
    "addresses",
    "broker",
    "connection",
    "dsn",
    "endpoint",
    "host",
    "hostname",
    "node",
    "port",
    "server",
    "socket",
    "uri",
    "url",
];

/// Returns whether a variable holds the address of a database, cache or broker, or a setting for one.
pub(super) fn describes_server(name: &str, value: &str) -> bool {
    if TOOL_SETTINGS.contains(&name) {
        return false;
    }
    // JSON may escape the slashes of a URL.
    let value = value.to_lowercase().replace("\\/", "/");
    CLIENT_SETTINGS.contains(&name)
        || names_address(name)
        || has_server_url(&value)
        || is_connection_string(&value)
        || has_server_port(&value)
}

fn names_address(name: &str) -> bool {
    let words = words(name);
    let is_address = |word: &String| {
        ADDRESS_WORDS.contains(&word.as_str())
            || ADDRESS_WORDS.contains(&word.trim_end_matches('s'))
    };
    let server = words
        .iter()
        .position(|word| SERVER_WORDS.contains(&word.as_str()));
    let mut others = words.iter().enumerate();
    server.is_some_and(|server| others.any(|(index, word)| index != server && is_address(word)))
}

/// The URL may be part of a longer value, such as JSON or the options of a JVM.
fn has_server_url(value: &str) -> bool {
    value.match_indices("://").any(|(end, _)| {
        let mut before = value[..end].rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '+');
        let scheme = before.next().unwrap_or_default();
        !scheme.is_empty() && !scheme.split('+').all(|it| OTHER_SCHEMES.contains(&it))
    })
}

fn is_connection_string(value: &str) -> bool {
    DSN_STARTS.iter().any(|start| value.starts_with(start))
        || DSN_PARTS.iter().any(|part| value.contains(part))
}

/// Finds an address without a scheme, such as `localhost:6379`.
fn has_server_port(value: &str) -> bool {
    let addresses = value.split(|c: char| !c.is_ascii_alphanumeric() && !":.-]".contains(c));
    addresses
        .filter_map(|address| address.rsplit_once(':'))
        .any(|(host, port)| !host.is_empty() && SERVER_PORTS.contains(&port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_recognized_by_the_name_or_by_the_value() {
        for (name, value) in [
            ("X", "redis://localhost"),
            ("X", "REDISS://cache"),
            ("X", "postgresql+asyncpg://db/shop"),
            ("X", "pyamqp://guest@mq//"),
            ("X", "unix:///run/redis.sock"),
            ("X", "jdbc:h2:~/shop"),
            ("X", "shop:pw@tcp(db)/shop"),
            ("X", "host=db dbname=shop"),
            ("X", "Server=db;Database=shop"),
            ("X", "a.internal:9092,b.internal:9092"),
            ("JAVA_TOOL_OPTIONS", "-Xmx1g -Durl=jdbc:mysql://db/shop"),
            ("SPRING_APPLICATION_JSON", r#"{"url": "redis:\/\/cache"}"#),
            ("UPSTASH_REDIS_REST_URL", "https://cache.example"),
            ("DB_HOST", "db"),
            ("KAFKA_BROKERS", "mq"),
            ("spring.data.redis.host", "cache"),
            ("ConnectionStrings__Redis", "cache"),
            ("PGHOST", "db"),
        ] {
            assert!(describes_server(name, value), "{name}={value}");
        }
    }

    #[test]
    fn the_settings_of_tools_are_inherited() {
        for (name, value) in [
            ("PATH", "/opt/sqlite:/usr/bin"),
            ("HTTPS_PROXY", "socks5h://proxy:1080"),
            ("PIP_INDEX_URL", "https://pypi.example/simple"),
            ("X", "git+https://example.com/shop.git"),
            ("DOCKER_HOST", "unix:///run/docker.sock"),
            ("DBUS_SESSION_BUS_ADDRESS", "unix:path=/run/user/1000/bus"),
            ("JAVA_TOOL_OPTIONS", "-Xmx1g"),
            ("XDG_CACHE_HOME", "/home/ann/.cache"),
            ("DB_POOL_SIZE", "5432"),
            ("BROKER", "rabbitmq"),
        ] {
            assert!(!describes_server(name, value), "{name}={value}");
        }
    }
}
