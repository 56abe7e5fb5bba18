//! A TCP proxy that adds network latency, such as that between two availability zones.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// An adjustable latency, shared by all proxies that are started from this value or its clones.
#[derive(Debug, Clone, Default)]
pub struct Distance {
    one_way_us: Arc<AtomicU64>,
}

impl Distance {
    /// Sets the added round-trip time in milliseconds. Each direction is delayed by half of it.
    ///
    /// Waking the proxy's threads adds a little more. That is not deducted, because it shrinks when
    /// the cores are busy, and the delay must never be shorter than requested.
    pub fn set_round_trip(&self, ms: f64) {
        self.one_way_us
            .store((ms * 500.0) as u64, Ordering::Relaxed);
    }

    /// Starts a proxy from `at:port` to `server:port`, which runs until this process exits.
    ///
    /// It uses threads, because Tokio's timers can be a millisecond late.
    pub fn lead(&self, at: Ipv4Addr, server: Ipv4Addr, port: u16) -> io::Result<()> {
        let listener = TcpListener::bind((at, port))?;
        let distance = self.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if let Ok(server) = TcpStream::connect((server, port)) {
                    let _closed = distance
                        .forward(&client, &server)
                        .and_then(|()| distance.forward(&server, &client));
                }
            }
        });
        Ok(())
    }

    /// Forwards one direction. One thread timestamps each read, and another writes it when due.
    fn forward(&self, from: &TcpStream, to: &TcpStream) -> io::Result<()> {
        let mut from = from.try_clone()?;
        let mut to = to.try_clone()?;
        to.set_nodelay(true)?;

        let (sender, receiver) = mpsc::channel::<(Instant, Vec<u8>)>();
        let delay_us = Arc::clone(&self.one_way_us);
        thread::spawn(move || {
            let mut bytes = vec![0; 64 * 1024];
            while let Ok(count @ 1..) = from.read(&mut bytes) {
                let due = Instant::now() + Duration::from_micros(delay_us.load(Ordering::Relaxed));
                if sender.send((due, bytes[..count].to_vec())).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || {
            // By default, Linux may end each sleep 50 µs late.
            #[cfg(target_os = "linux")]
            let _stays_late = rustix::thread::set_current_timer_slack(std::num::NonZero::new(1));

            for (due, bytes) in receiver {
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

// Only Linux routes all of 127.0.0.0/8 to the loopback interface by default.
#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_delayed_by_the_round_trip() {
        let at = Ipv4Addr::new(127, 0, 7, 1);
        let server = Ipv4Addr::new(127, 0, 7, 2);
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
        let started_at = Instant::now();
        client.write_all(b"ping").unwrap();
        let mut response = [0; 4];
        client.read_exact(&mut response).unwrap();
        assert_eq!(&response, b"ping");
        assert!(started_at.elapsed() >= Duration::from_millis(20));
    }
}
