//! A TCP proxy whose connections can be blackholed, cut or redirected.

use std::future::pending;
use std::net::Ipv4Addr;

use flashlock_lab::{Lab, Node, Variable};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[derive(Debug)]
pub struct Link {
    at: Ipv4Addr,
    broken: watch::Sender<Break>,
    target: watch::Sender<(Ipv4Addr, u16)>,
    connections: watch::Sender<usize>,
}

/// What happens to the connections that are there. New ones work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Break {
    /// They stay open, and nothing comes through any more.
    Silence,
    Cut,
}

impl Link {
    pub async fn to(server: &Node) -> Self {
        let at = Lab::of_process().address().expect("an address");
        let listener = TcpListener::bind((at, server.kind.port))
            .await
            .expect("a port");
        let broken = watch::Sender::new(Break::Cut);
        let target = watch::Sender::new((server.ip, server.kind.port));
        let connections = watch::Sender::new(0);
        let link = Self {
            connections: connections.clone(),
            at,
            broken: broken.clone(),
            target: target.clone(),
        };
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                connections.send_modify(|count| *count += 1);
                let mut broken = broken.subscribe();
                let server = *target.borrow();
                tokio::spawn(async move {
                    let Ok(mut server) = TcpStream::connect(server).await else {
                        return;
                    };
                    tokio::select! {
                        _ended = copy_bidirectional(&mut client, &mut server) => {}
                        _ = broken.changed() => if *broken.borrow() == Break::Silence { pending().await }
                    }
                });
            }
        });
        link
    }

    /// Sends new connections to another server, and leaves existing ones as they are.
    pub fn redirect(&self, server: &Node) {
        self.target.send_replace((server.ip, server.kind.port));
    }

    /// Returns the number of connections that have been opened.
    pub fn connections(&self) -> usize {
        *self.connections.borrow()
    }

    pub fn fail(&self, how: Break) {
        self.broken.send_replace(how);
    }

    /// The variable with which a service goes this way.
    pub fn option(&self, server: &Node, (name, url): Variable) -> Variable {
        // The server is the first one in the URL. Later addresses may begin with the same digits.
        (
            name,
            url.replacen(&server.ip.to_string(), &self.at.to_string(), 1),
        )
    }
}
