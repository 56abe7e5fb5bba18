//! A connection from the pool that cannot keep its place there for ever.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{Any, AnyConnection, AnyPool, Error};
use tokio::time::timeout;

/// Lets a statement that has timed out here end on the server too, before its connection is replaced.
const RETURN_TIMEOUT: Duration = Duration::from_secs(3);

/// Before sqlx takes a connection back, it pings it without a deadline. A connection that has gone
/// silent would therefore never leave the pool. This one is closed after [`RETURN_TIMEOUT`].
pub(super) struct Borrowed {
    connection: PoolConnection<Any>,
    /// Whether dropping the connection returns it to the pool, instead of closing it.
    pub is_reusable: bool,
}

impl Borrowed {
    pub(crate) async fn from_pool(pool: &AnyPool) -> Result<Self, Error> {
        Ok(Self {
            connection: pool.acquire().await?,
            is_reusable: true,
        })
    }
}

impl Deref for Borrowed {
    type Target = AnyConnection;

    fn deref(&self) -> &AnyConnection {
        &self.connection
    }
}

impl DerefMut for Borrowed {
    fn deref_mut(&mut self) -> &mut AnyConnection {
        &mut self.connection
    }
}

impl Drop for Borrowed {
    fn drop(&mut self) {
        if self.is_reusable {
            // sqlx hides this method from its docs, but has no option that bounds the ping.
            let returned = self.connection.return_to_pool();
            tokio::spawn(async move { timeout(RETURN_TIMEOUT, returned).await });
        } else {
            self.connection.close_on_drop();
        }
    }
}
