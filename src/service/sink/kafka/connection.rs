//! One authenticated connection to a broker, with one request at a time.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, ApiVersionsResponse, MetadataRequest, MetadataResponse,
    ProduceRequest, ProduceResponse, RequestHeader, ResponseHeader, SaslAuthenticateRequest,
    SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, VersionRange};
use rand::seq::SliceRandom;
use rsasl::prelude::{Mechname, SASLClient, SASLConfig};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::tls::{KafkaCluster, KafkaLogin};

/// If a broker has not responded after this long, the next one is tried as well.
pub(super) const HEDGE_DELAY: Duration = Duration::from_millis(250);
/// Quotas can name this id.
const CLIENT_ID: &str = "flashlock";
/// Our responses describe one topic, and are far smaller.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
const SIZE_BYTES: usize = size_of::<u32>();
const NOT_KAFKA: &str = "the response is not Kafka's; check the port, and whether it needs TLS";

pub(super) type ConnectionError = Box<dyn Error + Send + Sync>;

/// A request that this client sends. The protocol crate's own `Request` trait would also compile the
/// broker's half of every message.
pub(super) trait Call: Encodable + HeaderVersion + Sync {
    type Response: Decodable + HeaderVersion + Send;
    const KEY: ApiKey;
    /// The versions in which the fields that we use have the meaning that we expect.
    const USABLE: VersionRange;
}

impl Call for ApiVersionsRequest {
    type Response = ApiVersionsResponse;
    const KEY: ApiKey = ApiKey::ApiVersions;
    const USABLE: VersionRange = VersionRange { min: 0, max: 0 };
}

impl Call for SaslHandshakeRequest {
    type Response = SaslHandshakeResponse;
    const KEY: ApiKey = ApiKey::SaslHandshake;
    const USABLE: VersionRange = VersionRange { min: 1, max: 1 };
}

impl Call for SaslAuthenticateRequest {
    type Response = SaslAuthenticateResponse;
    const KEY: ApiKey = ApiKey::SaslAuthenticate;
    const USABLE: VersionRange = VersionRange { min: 0, max: 2 };
}

/// Before version 4, a query for a missing topic could create it.
impl Call for MetadataRequest {
    type Response = MetadataResponse;
    const KEY: ApiKey = ApiKey::Metadata;
    const USABLE: VersionRange = VersionRange { min: 4, max: 12 };
}

/// From version 13, topics are identified by id instead of by name.
impl Call for ProduceRequest {
    type Response = ProduceResponse;
    const KEY: ApiKey = ApiKey::Produce;
    const USABLE: VersionRange = VersionRange { min: 3, max: 12 };
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Its methods have no deadlines. After an error or a cancelled call, it must be dropped.
pub(super) struct Connection {
    stream: Box<dyn Stream>,
    versions: Vec<ApiVersion>,
    correlation_id: i32,
}

impl Connection {
    /// Connects to whichever IP address of `address` first completes the handshake. One name can
    /// stand for several brokers, and a broker that hangs still accepts TCP connections.
    pub(super) async fn open(
        address: &str,
        settings: &KafkaCluster,
    ) -> Result<Self, ConnectionError> {
        let mut sockets: Vec<_> = lookup_host(address).await?.collect();
        sockets.shuffle(&mut rand::rng());
        let mut attempts = FuturesUnordered::new();
        let mut failure = ConnectionError::from("the name has no IP address");
        loop {
            if let Some(socket) = sockets.pop() {
                attempts.push(Self::open_at(socket, address, settings));
            }
            match timeout(HEDGE_DELAY, attempts.next()).await {
                Ok(Some(Ok(connection))) => return Ok(connection),
                Ok(Some(Err(error))) => failure = error,
                Ok(None) => return Err(failure),
                Err(_elapsed) => {}
            }
        }
    }

    async fn open_at(
        socket: SocketAddr,
        address: &str,
        settings: &KafkaCluster,
    ) -> Result<Self, ConnectionError> {
        let tcp = TcpStream::connect(socket).await?;
        tcp.set_nodelay(true)?;
        let stream: Box<dyn Stream> = match &settings.tls {
            Some(config) => {
                let connector = TlsConnector::from(config.clone());
                Box::new(connector.connect(server_name(address)?, tcp).await?)
            }
            None => Box::new(tcp),
        };

        let mut connection = Self {
            stream,
            versions: Vec::new(),
            correlation_id: rand::random_range(0..i32::MAX),
        };
        let request = ApiVersionsRequest::default();
        let response = connection.call_with_version(&request, 0).await?;
        check(response.error_code)?;
        connection.versions = response.api_keys;

        if let Some(login) = &settings.sasl {
            connection.authenticate(login).await?;
        }
        Ok(connection)
    }

    /// Sends `request` in the highest version that both sides support.
    pub(super) async fn call<R: Call>(
        &mut self,
        request: &R,
    ) -> Result<R::Response, ConnectionError> {
        let offered = self
            .versions
            .iter()
            .find(|api| api.api_key == R::KEY as i16);
        let common = offered
            .map(|api| {
                R::USABLE.intersect(&VersionRange {
                    min: api.min_version,
                    max: api.max_version,
                })
            })
            .filter(|common| !common.is_empty())
            .ok_or_else(|| format!("it lacks versions {} of the {:?} API", R::USABLE, R::KEY))?;
        self.call_with_version(request, common.max).await
    }

    async fn call_with_version<R: Call>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<R::Response, ConnectionError> {
        self.correlation_id = self.correlation_id.checked_add(1).unwrap_or(0);
        let mut frame = BytesMut::new();
        frame.put_bytes(0, SIZE_BYTES);
        RequestHeader::default()
            .with_request_api_key(R::KEY as i16)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some(CLIENT_ID.into()))
            .encode(&mut frame, R::header_version(version))?;
        request.encode(&mut frame, version)?;
        let size = u32::try_from(frame.len() - SIZE_BYTES)?;
        frame[..SIZE_BYTES].copy_from_slice(&size.to_be_bytes());

        let mut response = self.exchange(&frame).await?;
        let header = ResponseHeader::decode(&mut response, R::Response::header_version(version))?;
        if header.correlation_id != self.correlation_id {
            return Err(NOT_KAFKA.into());
        }
        Ok(R::Response::decode(&mut response, version)?)
    }

    async fn exchange(&mut self, frame: &[u8]) -> Result<Bytes, ConnectionError> {
        self.stream.write_all(frame).await?;
        self.stream.flush().await?;

        let size = self.stream.read_u32().await;
        let size = size.map_err(|error| format!("it closed the connection ({error})"))? as usize;
        if size > RESPONSE_BYTES_MAX {
            return Err(NOT_KAFKA.into());
        }
        let mut response = vec![0; size];
        self.stream.read_exact(&mut response).await?;
        Ok(response.into())
    }

    async fn authenticate(&mut self, login: &KafkaLogin) -> Result<(), ConnectionError> {
        let handshake = SaslHandshakeRequest::default().with_mechanism(login.mechanism.into());
        check(self.call(&handshake).await?.error_code)?;

        let config =
            SASLConfig::with_credentials(None, login.user.clone(), login.password.clone())?;
        let mechanism = Mechname::parse(login.mechanism.as_bytes())?;
        let mut session = SASLClient::new(config).start_suggested(&[mechanism])?;
        let mut challenge: Option<Bytes> = None;
        loop {
            // SCRAM hashes the password thousands of times.
            let step = spawn_blocking(move || {
                let mut message = Vec::new();
                let state = session.step(challenge.as_deref(), &mut message);
                state.map(|state| (session, state, message))
            });
            let (advanced, state, message) = step.await??;
            session = advanced;
            challenge = None;

            if state.has_sent_message() {
                let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
                let response = self.call(&request).await?;
                check(response.error_code)?;
                challenge = Some(response.auth_bytes);
            }
            if state.is_finished() {
                return Ok(());
            }
        }
    }
}

fn check(error_code: i16) -> Result<(), ResponseError> {
    ResponseError::try_from_code(error_code).map_or(Ok(()), Err)
}

fn server_name(address: &str) -> Result<ServerName<'static>, ConnectionError> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    Ok(host.trim_matches(['[', ']']).to_string().try_into()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_checked_against_a_name_or_an_address_of_either_family() {
        for (address, host) in [
            ("a.b:1", "a.b"),
            ("10.0.0.1:1", "10.0.0.1"),
            ("[::1]:1", "::1"),
        ] {
            assert_eq!(server_name(address).unwrap().to_str(), host);
        }
    }
}
