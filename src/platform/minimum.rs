//! The oldest version of each server that the service supports.

pub const POSTGRES: Minimum = Minimum::new("PostgreSQL", "13");
pub const MARIADB: Minimum = Minimum::new("MariaDB", "10.6");
pub const MYSQL: Minimum = Minimum::new("MySQL", "8.0.22");
pub const SQLITE: Minimum = Minimum::new("SQLite", "3.42");
/// The gate's scripts use flags that older versions do not support.
pub const REDIS: Minimum = Minimum::new("Redis", "7");
pub const ZOOKEEPER: Minimum = Minimum::new("ZooKeeper", "3.6");
pub const ETCD: Minimum = Minimum::new("etcd", "3.4");

#[derive(Debug, Clone, Copy)]
pub struct Minimum {
    pub product: &'static str,
    pub version: &'static str,
}

impl Minimum {
    const fn new(product: &'static str, version: &'static str) -> Self {
        Self { product, version }
    }

    pub fn is_met_by(self, version: &str) -> bool {
        numbers(version) >= numbers(self.version)
    }
}

/// Returns the leading numbers of a version.
pub fn numbers(version: &str) -> Vec<u32> {
    version
        .split(|c: char| !c.is_ascii_digit())
        .map_while(|number| number.parse().ok())
        .collect()
}
