//! Opens an AMQP connection whose socket can be closed at any stage.
//!
//! lapin runs a thread for each connection until its socket closes. If the broker accepted
//! connections but never responded, every abandoned handshake would leak a thread and a socket.

use std::net::{Shutdown, TcpStream};
use std::os::fd::AsFd;

use lapin::tcp::{AMQPUriTcpExt, AsyncTcpStream, TLSConfig};
use lapin::uri::{AMQPScheme, AMQPUri};
use lapin::{Connection, ConnectionProperties};
use tokio::sync::mpsc;

use crate::tls::AmqpBroker;

/// A connection. Dropping it, or the future that opens it, shuts its socket down.
pub(super) struct Transport {
    pub connection: Connection,
    /// lapin's thread opens the socket, and leaves a handle to it in this channel.
    _socket: mpsc::Receiver<ShutdownOnDrop>,
}

struct ShutdownOnDrop(TcpStream);

impl Transport {
    pub(super) async fn open(broker: &AmqpBroker) -> lapin::Result<Self> {
        let (sender, socket) = mpsc::channel(1);
        let tls = broker.tls_connector()?;
        let connection = Connection::connector(
            broker.uri.clone(),
            lapin::runtime::default_runtime()?,
            async move |mut uri: AMQPUri, runtime| {
                uri.scheme = AMQPScheme::AMQP;
                let stream = uri
                    .connect_with_config_async(TLSConfig::default(), &runtime)
                    .await?;
                if let AsyncTcpStream::Plain(tcp) = &stream {
                    let handle = tcp.get_ref().as_fd().try_clone_to_owned()?;
                    drop(sender.try_send(ShutdownOnDrop(handle.into())));
                }
                Ok(match &tls {
                    Some(tls) => stream.into_rustls(tls, &uri.authority.host).await?,
                    None => stream,
                })
            },
            ConnectionProperties::default().with_connection_name("flashlock".into()),
        )
        .await?;
        Ok(Self {
            connection,
            _socket: socket,
        })
    }
}

impl Drop for ShutdownOnDrop {
    fn drop(&mut self) {
        let _already_closed = self.0.shutdown(Shutdown::Both);
    }
}
