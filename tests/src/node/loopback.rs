//! The loopback address, which is ::1 when the tests run in a network without IPv4.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// The host of all nodes without a network of their own.
pub const LOOPBACK: Loopback = Loopback;

/// The loopback address of the calling thread's network. It is displayed as the host of `host:port`, so ::1 has
/// brackets.
#[derive(Clone, Copy, Debug)]
pub struct Loopback;

impl Loopback {
    /// 127.0.0.1, or ::1 if only that exists.
    pub fn ip(self) -> IpAddr {
        let exists = |ip: IpAddr| UdpSocket::bind((ip, 0)).is_ok();
        let ipv4 = Ipv4Addr::LOCALHOST.into();
        let ipv6 = Ipv6Addr::LOCALHOST.into();
        if !exists(ipv4) && exists(ipv6) { ipv6 } else { ipv4 }
    }
}

impl fmt::Display for Loopback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ip() {
            IpAddr::V4(ip) => write!(f, "{ip}"),
            IpAddr::V6(ip) => write!(f, "[{ip}]"),
        }
    }
}
