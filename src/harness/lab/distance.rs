//! A way to a server that takes time, as between two zones.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// What all ways of a lab take, one way, in microseconds.
#[derive(Debug, Clone, Default)]
pub struct Distance(Arc<AtomicU64>);

impl Distance {
    pub fn set_round_trip(&self, ms: f64) {
        self.0.store((ms * 500.0) as u64, Ordering::Relaxed);
    }

    /// Passes bytes on to a server, as long as this process runs. Threads do it: the runtime's timers are late by a
    /// millisecond.
    pub fn lead(&self, at: Ipv4Addr, server: Ipv4Addr, port: u16) -> io::Result<()> {
        let listener = TcpListener::bind((at, port))?;
        let distance = self.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if let Ok(server) = TcpStream::connect((server, port)) {
                    let _closed = distance
                        .pass(&client, &server)
                        .and_then(|()| distance.pass(&server, &client));
                }
            }
        });
        Ok(())
    }

    fn pass(&self, from: &TcpStream, to: &TcpStream) -> io::Result<()> {
        let (mut from, mut to) = (from.try_clone()?, to.try_clone()?);
        to.set_nodelay(true)?;
        let (sent, arrives) = mpsc::channel::<(Instant, Vec<u8>)>();
        let way = Arc::clone(&self.0);
        thread::spawn(move || {
            let mut bytes = vec![0; 64 * 1024];
            while let Ok(count @ 1..) = from.read(&mut bytes) {
                let due = Instant::now() + Duration::from_micros(way.load(Ordering::Relaxed));
                if sent.send((due, bytes[..count].to_vec())).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || {
            for (due, bytes) in arrives {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                if to.write_all(&bytes).is_err() {
                    break;
                }
            }
            let _closed = to.shutdown(Shutdown::Both);
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_takes_a_round_trip() {
        let (at, server) = (Ipv4Addr::new(127, 0, 7, 1), Ipv4Addr::new(127, 0, 7, 2));
        let listener = TcpListener::bind((server, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let _closed = io::copy(&mut client.try_clone().unwrap(), &mut client);
        });
        let distance = Distance::default();
        distance.set_round_trip(20.0);
        distance.lead(at, server, port).unwrap();
        let mut client = TcpStream::connect((at, port)).unwrap();
        let begun = Instant::now();
        client.write_all(b"ping").unwrap();
        let mut answer = [0; 4];
        client.read_exact(&mut answer).unwrap();
        assert_eq!(&answer, b"ping");
        assert!(begun.elapsed() >= Duration::from_millis(20));
    }
}
