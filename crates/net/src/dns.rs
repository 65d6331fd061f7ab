//! Resolves host names as a JVM does, preferring IPv4 to IPv6, and finds this machine's canonical host name.

use std::io;
use std::net::SocketAddr;
#[cfg(feature = "server")]
use std::net::{IpAddr, Ipv6Addr, ToSocketAddrs};

#[cfg(feature = "server")]
use crate::platform;

/// Looks up the addresses of a host, IPv4 first. So `localhost` is always 127.0.0.1.
pub(crate) async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(ipv4_first(tokio::net::lookup_host((host, port)).await?))
}

/// Resolves `host:port` to the addresses to bind, in order of preference. An empty host means all interfaces.
/// The lookup may block.
///
/// # Errors
///
/// The host name is unknown.
#[cfg(feature = "server")]
pub fn addresses_to_bind(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if host.is_empty() {
        return Ok(vec![(Ipv6Addr::UNSPECIFIED, port).into(), ([0, 0, 0, 0], port).into()]);
    }
    Ok(ipv4_first((host, port).to_socket_addrs()?))
}

/// Returns the IPv4 address that an IPv6 socket reports as `::ffff:a.b.c.d`, as a JVM does. Other addresses
/// stay as they are.
#[cfg(feature = "server")]
pub(crate) fn unmapped(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// The host that stands for both loopback addresses when it is bound. Clients differ in which one they try.
#[cfg(feature = "server")]
pub const LOOPBACK: &str = "localhost";

/// Binds 127.0.0.1 and, if this machine has it, ::1 at the same port.
#[cfg(feature = "server")]
pub(crate) fn bind_loopback<T>(port: u16, bind: Bind<T>) -> io::Result<Vec<(SocketAddr, T)>> {
    // Ports that are free only for IPv4 stay bound until the end, so that each attempt gets another.
    let mut half_free = Vec::new();
    loop {
        let first = bind(([127, 0, 0, 1], port).into())?;
        match bind((Ipv6Addr::LOCALHOST, first.0.port()).into()) {
            Ok(second) => return Ok(vec![first, second]),
            Err(e) if e.kind() != io::ErrorKind::AddrInUse => return Ok(vec![first]),
            Err(_) if port == 0 => half_free.push(first),
            Err(e) => return Err(e),
        }
    }
}

/// Binds one address. Returns the address with its actual port, and the socket.
#[cfg(feature = "server")]
pub(crate) type Bind<T> = fn(SocketAddr) -> io::Result<(SocketAddr, T)>;

/// Binds the first of these addresses that belongs to this machine. An address that is in use is an error and
/// is not skipped, because clients would connect to another process there.
///
/// # Errors
///
/// The error of the last attempt.
#[cfg(feature = "server")]
pub fn bind_first<T>(addresses: &[SocketAddr], bind: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "Unresolved address");
    for address in addresses {
        match bind(*address) {
            Err(e) if e.kind() != io::ErrorKind::AddrInUse => last = e,
            bound => return bound,
        }
    }
    Err(last)
}

fn ipv4_first(addresses: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut addresses: Vec<SocketAddr> = addresses.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

/// Returns this machine's fully qualified name, such as `kafka-0.kafka.default.svc.cluster.local`. The lookup
/// may block.
#[cfg(feature = "server")]
pub fn canonical_host_name() -> String {
    let name = dns_lookup::get_hostname().unwrap_or_default();
    let addresses_of = |name: &str| {
        let found = (name, 0).to_socket_addrs();
        found.map(|all| ipv4_first(all).iter().map(SocketAddr::ip).collect()).unwrap_or_default()
    };
    canonical(if name.is_empty() { "localhost" } else { &name }, addresses_of, |address| {
        dns_lookup::lookup_addr(&address).ok()
    })
}

/// Returns the gateway of the default route, if known. In a container, connections from the host come from
/// this address.
#[cfg(feature = "server")]
pub fn default_gateway() -> Option<IpAddr> {
    platform::default_gateway()
}

/// Does a reverse lookup of the first address of `name`. If the resulting host name does not resolve back to
/// that address, returns the address instead, as a JVM does. If `name` cannot be resolved, returns it
/// unchanged, whereas a JVM fails.
#[cfg(feature = "server")]
fn canonical(
    name: &str,
    addresses_of: impl Fn(&str) -> Vec<IpAddr>,
    name_of: impl Fn(IpAddr) -> Option<String>,
) -> String {
    let Some(address) = addresses_of(name).first().copied() else { return name.to_owned() };
    let full = name_of(address).filter(|full| addresses_of(full).contains(&address));
    full.unwrap_or_else(|| address.to_string())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// If the port is in use there, binding fails without trying IPv6. An address that is not local is
    /// skipped.
    #[test]
    fn binding_prefers_ipv4_addresses() {
        let ours = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = ours.local_addr().unwrap().port();
        let addresses = ipv4_first(["[::1]:1", "127.0.0.1:1"].iter().map(|a| a.parse().unwrap()));
        let addresses: Vec<SocketAddr> =
            addresses.into_iter().map(|address| (address.ip(), port).into()).collect();
        assert!(addresses[0].is_ipv4());
        let taken = bind_first(&addresses, TcpListener::bind);
        assert_eq!(taken.unwrap_err().kind(), io::ErrorKind::AddrInUse);
        let elsewhere: Vec<SocketAddr> = ["192.0.2.1:0", "127.0.0.1:0"].map(|a| a.parse().unwrap()).to_vec();
        assert!(bind_first(&elsewhere, TcpListener::bind).is_ok());
    }

    #[test]
    fn canonical_name_must_resolve_back_to_the_address() {
        const FULL: &str = "kafka-0.kafka.default.svc.cluster.local";
        let address: IpAddr = "10.1.2.3".parse().unwrap();
        let known = |name: &str| if ["kafka-0", FULL].contains(&name) { vec![address] } else { Vec::new() };
        assert_eq!(canonical("kafka-0", known, |_| Some(FULL.to_owned())), FULL);
        assert_eq!(canonical("kafka-0", known, |_| Some("other".to_owned())), "10.1.2.3");
        assert_eq!(canonical("kafka-0", known, |_| None), "10.1.2.3");
        assert_eq!(canonical("unknown", known, |_| Some(FULL.to_owned())), "unknown");
    }
}
