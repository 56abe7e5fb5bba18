//! Keeps other local accounts out of the lab.
//!
//! The servers have no passwords, and most let their clients run programs or read files. Each server and
//! proxy therefore asks the kernel which account has opened a connection, and drops those of strangers.
//! Unlike a password, this adds no round trip, and covers the ports for replication and administration.
//!
//! The proxies call [`accept`], and the servers load the library `admission.c`.

use std::io;
use std::net::{
    Ipv4Addr, SocketAddr, TcpListener as BlockingListener, TcpStream as BlockingStream,
};
use std::path::{Path, PathBuf};
use std::sync::Once;

use flashlock_platform::print_notice;
use tokio::net::{TcpListener, TcpStream};

use super::directory;
use super::platform::{self, Peer};
use crate::server::SERVER_USER_ID;

const ROOT: u32 = 0;
/// The library creates this file in the directory of a server that listens.
const GUARDED_FILE: &str = "guarded";

/// Writes the library to the lab's directory, and returns its path.
pub(super) fn install_library(lab_dir: &Path) -> io::Result<PathBuf> {
    let library = lab_dir.join("admission.so");
    let code = include_bytes!(concat!(env!("OUT_DIR"), "/admission.so"));
    std::fs::write(&library, code)?;
    directory::share(&library)?;
    Ok(library)
}

/// Fails if the server that listens in `node_dir` has not loaded the library, which the loader tolerates.
pub(super) fn ensure_guarded(node_dir: &Path) -> Result<(), String> {
    if node_dir.join(GUARDED_FILE).exists() {
        return Ok(());
    }
    Err("it ignores LD_PRELOAD, and so would admit other local accounts. Its program must be linked \
         dynamically and have no file capabilities, and TMPDIR must not be mounted with noexec."
        .to_string())
}

/// Accepts the next connection that is not a stranger's. Every proxy must use this, because its server
/// sees only the proxy's account.
pub(super) async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    static NOTICE: Once = Once::new();
    loop {
        let (client, remote) = listener.accept().await?;
        // Unlike `remote`, this fails after a reset, when another socket may have taken the address.
        let peer = client
            .peer_addr()
            .and_then(|remote| find_peer(client.local_addr()?, remote));
        match peer {
            Ok(peer) if is_admitted(&peer) => return Ok((client, remote)),
            Ok(Peer { user_id, .. }) => NOTICE.call_once(|| {
                print_notice(format_args!(
                    "Refused a connection from the user {user_id}. The lab admits only the account that started it."
                ));
            }),
            Err(_client_has_left) => {}
        }
    }
}

/// Fails if the kernel cannot name the owner of a connection, in which case nobody would be admitted.
pub(super) fn ensure_supported(unused: Ipv4Addr) -> io::Result<()> {
    let listener = BlockingListener::bind((unused, 0))?;
    let client = BlockingStream::connect(listener.local_addr()?)?;
    match find_peer(listener.local_addr()?, client.local_addr()?) {
        Ok(_peer) => Ok(()),
        Err(error) => Err(io::Error::other(format!(
            "the lab needs the kernel's CONFIG_INET_DIAG, to keep other accounts out of its servers: {error}"
        ))),
    }
}

fn find_peer(own: SocketAddr, remote: SocketAddr) -> io::Result<Peer> {
    match (own, remote) {
        (SocketAddr::V4(own), SocketAddr::V4(remote)) => platform::find_peer(own, remote),
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// A shop that root starts may switch to another user, as PHP-FPM does. Its processes are admitted too.
fn is_admitted(peer: &Peer) -> bool {
    let own = rustix::process::geteuid().as_raw();
    match peer.user_id {
        ROOT => true,
        user if own != ROOT => user == own,
        user => user == SERVER_USER_ID || platform::is_held_by_descendant(peer),
    }
}
