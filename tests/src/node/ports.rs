//! Ports for processes that must know their port before they bind it.
//!
//! If the kernel chose the port, it could give the same port to an outgoing connection before the process binds it. So
//! these ports are below the range of the kernel (`net.ipv4.ip_local_port_range`, 32768 and above by default).
//!
//! Tests in other processes must not get the port of a node that is down. So a process takes its ports from blocks, and
//! owns a block as long as it has bound the first port of it for UDP.

use std::hash::{BuildHasher, RandomState};
use std::net::UdpSocket;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use tokio::net::TcpSocket;

use super::loopback::LOOPBACK;

const PORTS: Range<u16> = 15_000..32_000;
const BLOCK: u16 = 100;
/// A process that has more blocks gives its oldest one back.
const MOST_BLOCKS: usize = 40;

/// A free port. No other test gets it while this process lives, and this process does not return it again soon.
pub fn free_port() -> u16 {
    static OWNED: Mutex<(Vec<UdpSocket>, Range<u16>)> = Mutex::new((Vec::new(), 0..0));
    let (blocks, unused) = &mut *OWNED.lock().unwrap_or_else(PoisonError::into_inner);
    for _ in PORTS {
        if let Some(port) = unused.find(|port| is_free(*port)) {
            return port;
        }
        let chance = RandomState::new().hash_one(std::process::id()) as u16;
        let first = PORTS.start + chance % (PORTS.len() as u16 / BLOCK) * BLOCK;
        if let Ok(claim) = UdpSocket::bind((LOOPBACK.ip(), first)) {
            blocks.insert(0, claim);
            blocks.truncate(MOST_BLOCKS);
            // Tests replace ports in outputs, where a round number such as 15000 is also the default of a setting.
            *unused = first + 1..first + BLOCK;
        }
    }
    panic!("no port of {PORTS:?} is free");
}

/// Binds without SO_REUSEADDR, so that a port at which the connections of an earlier test linger is not free.
fn is_free(port: u16) -> bool {
    let ip = LOOPBACK.ip();
    let socket = if ip.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    socket.and_then(|socket| socket.bind((ip, port).into())).is_ok()
}

/// Several free ports.
pub fn free_ports<const N: usize>() -> [u16; N] {
    [(); N].map(|()| free_port())
}
