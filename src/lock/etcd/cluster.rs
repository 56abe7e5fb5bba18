//! Sends requests to an etcd cluster: chooses a member, logs in, and classifies errors.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use etcd_client::{Client, ConnectOptions, Error};
use tokio::time::timeout;

use crate::backend::CallError;
use crate::connection::{Connection, Session};

// gRPC status codes.
const INVALID_ARGUMENT: i32 = 3;
const NOT_FOUND: i32 = 5;
#[doc(hidden)]
pub const PERMISSION_DENIED: i32 = 7;
#[doc(hidden)]
pub const RESOURCE_EXHAUSTED: i32 = 8;
const FAILED_PRECONDITION: i32 = 9;
const UNAUTHENTICATED: i32 = 16;

/// The messages for a JWT that predates a change to any user or role. Their status codes also have
/// other meanings. Early releases of etcd 3.4 send the second one.
const OUTDATED_TOKEN: [&str; 2] = [
    "etcdserver: revision of auth store is old",
    "auth: revision in header is old",
];
const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";

const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to one member at a time.
#[derive(Debug)]
pub(super) struct Cluster {
    connection: Connection<Client>,
}

/// A request that did not succeed.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) cause: Cause,
    error: CallError,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The auth token has expired or was invalidated. The request had no effect.
    StaleToken,
    /// The request's lease has expired, or the cluster has lost it.
    LeaseNotFound,
    /// The database exceeds its quota. etcd also reports this for writes that it has applied.
    NoSpace,
    /// The request had no effect for another reason.
    Rejected,
    /// The request may have taken effect.
    Unanswered,
}

impl Cluster {
    pub(super) fn new(endpoints: &[String], options: ConnectOptions) -> Self {
        let endpoints = endpoints.to_vec();
        let options = options
            .with_timeout(CALL_TIMEOUT)
            .with_connect_timeout(CALL_TIMEOUT);
        let sessions = AtomicUsize::new(0);
        let open = move |_previous, _closed| {
            // Each session uses one member, and the next session starts at the next member. With
            // load balancing, an unresponsive member would keep receiving requests.
            let first = sessions.fetch_add(1, Ordering::Relaxed) % endpoints.len().max(1);
            let mut endpoints = endpoints.clone();
            endpoints.rotate_left(first);
            connect_any(endpoints, options.clone())
        };

        Self {
            connection: Connection::new(open),
        }
    }

    /// Connects and logs in, unless a session is open.
    pub(super) async fn ensure_connected(&self) -> Result<(), CallError> {
        self.connection.get().await.map(drop)
    }

    /// Sends a request. If etcd rejects the auth token, logs in again and repeats the request once.
    /// Concurrent requests share that login.
    pub(super) async fn send<T, F>(&self, request: impl Fn(Client) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut has_repeated = false;
        loop {
            let session = self.connection.get().await.map_err(|error| Failure {
                cause: Cause::Rejected,
                error,
            })?;
            match respond(&session, request(Client::clone(&session))).await {
                Err(failure) if failure.cause == Cause::StaleToken && !has_repeated => {
                    has_repeated = true;
                }
                result => return result,
            }
        }
    }
}

impl From<Failure> for CallError {
    fn from(failure: Failure) -> Self {
        failure.error
    }
}

impl Cause {
    fn of(error: &Error) -> Self {
        let status = match error {
            Error::GRpcStatus(status) => status,
            Error::LeaseKeepAliveError(_) => return Self::LeaseNotFound,
            _ => return Self::Unanswered,
        };
        if OUTDATED_TOKEN.contains(&status.message()) {
            return Self::StaleToken;
        }

        match i32::from(status.code()) {
            UNAUTHENTICATED => Self::StaleToken,
            NOT_FOUND => Self::LeaseNotFound,
            RESOURCE_EXHAUSTED if status.message() == NO_SPACE => Self::NoSpace,
            INVALID_ARGUMENT | PERMISSION_DENIED | RESOURCE_EXHAUSTED | FAILED_PRECONDITION => {
                Self::Rejected
            }
            _ => Self::Unanswered,
        }
    }
}

/// Waits for the result of `call`. Closes the session if there is none in time, or if its token is
/// stale.
///
/// The client's own timeout is not enough. It starts only once a task on the runtime that connected
/// has taken the request, which never happens while that runtime is blocked. It also covers only the
/// start of a response stream, and a member without a leader sends nothing after that.
async fn respond<T>(
    session: &Session<Client>,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Failure> {
    let result = timeout(CALL_TIMEOUT, call).await;
    let result = result.map_err(|elapsed| Failure {
        cause: Cause::Unanswered,
        error: session.unanswered(elapsed),
    })?;

    result.map_err(|error| {
        let cause = Cause::of(&error);
        let error = match cause {
            Cause::Unanswered => session.unanswered(error),
            Cause::StaleToken => {
                session.close();
                CallError::unavailable(error)
            }
            Cause::LeaseNotFound | Cause::NoSpace | Cause::Rejected => {
                CallError::unavailable(error)
            }
        };
        Failure { cause, error }
    })
}

/// Connects to the first endpoint that responds.
async fn connect_any(endpoints: Vec<String>, options: ConnectOptions) -> Result<Client, CallError> {
    let mut last_error = CallError::unavailable("no etcd endpoint is configured");
    for endpoint in endpoints {
        match connect(endpoint, options.clone()).await {
            Ok(etcd) => return Ok(etcd),
            Err(error) => last_error = CallError::unavailable(error),
        }
    }
    Err(last_error)
}

async fn connect(endpoint: String, options: ConnectOptions) -> Result<Client, Error> {
    let mut etcd = Client::connect([endpoint], Some(options)).await?;
    // `connect` is lazy, so check that the server responds. A denial is a response too.
    match etcd.status().await {
        Err(Error::GRpcStatus(status)) if i32::from(status.code()) == PERMISSION_DENIED => Ok(etcd),
        response => response.map(|_status| etcd),
    }
}
