//! The oldest version of each server that the service supports.

pub(crate) const POSTGRES: Minimum = Minimum::new("PostgreSQL", "13");
pub(crate) const MARIADB: Minimum = Minimum::new("MariaDB", "10.6");
pub(crate) const MYSQL: Minimum = Minimum::new("MySQL", "8.0.22");
pub(crate) const SQLITE: Minimum = Minimum::new("SQLite", "3.42");
/// The gate's scripts use flags that older versions do not support.
pub(crate) const REDIS: Minimum = Minimum::new("Redis", "7");
pub(crate) const ZOOKEEPER: Minimum = Minimum::new("ZooKeeper", "3.6");
pub(crate) const ETCD: Minimum = Minimum::new("etcd", "3.4");

#[derive(Debug, Clone, Copy)]
pub(crate) struct Minimum {
    pub product: &'static str,
    pub version: &'static str,
}

impl Minimum {
    const fn new(product: &'static str, version: &'static str) -> Self {
        Self { product, version }
    }

    pub(crate) fn is_met_by(self, version: &str) -> bool {
        numbers(version) >= numbers(self.version)
    }
}

/// Returns the leading numbers of a version.
pub(crate) fn numbers(version: &str) -> Vec<u32> {
    version
        .split(|c: char| !c.is_ascii_digit())
        .map_while(|number| number.parse().ok())
        .collect()
}
