//! Gives host names and addresses the meaning that they have in a JVM, and finds this machine's canonical host
//! name.
//!
//! Every listener and outgoing connection gets its addresses here, so that [`Families`] applies to all of them.

use std::io;
use std::net::SocketAddr;
#[cfg(feature = "server")]
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs, UdpSocket};

use parking_lot::Mutex;

#[cfg(feature = "server")]
use crate::platform;

/// Which address families a process uses, and in which order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "tls"), allow(dead_code, reason = "only JVM options select the other variants"))]
pub(crate) enum Families {
    /// The default.
    Ipv4First,
    /// `-Djava.net.preferIPv6Addresses=true`.
    Ipv6First,
    /// `-Djava.net.preferIPv6Addresses=system`: the order of the system's resolver.
    AsResolved,
    /// `-Djava.net.preferIPv4Stack=true`.
    Ipv4Only,
}

/// The families of this process.
pub(crate) static FAMILIES: Mutex<Families> = Mutex::new(Families::Ipv4First);

impl Families {
    fn current() -> Self {
        *FAMILIES.lock()
    }

    /// Returns the usable addresses in order of preference. Fails if only unusable ones were found.
    fn select(self, found: impl IntoIterator<Item = SocketAddr>) -> io::Result<Vec<SocketAddr>> {
        let mut addresses: Vec<SocketAddr> = found.into_iter().collect();
        match self {
            Self::Ipv4First => addresses.sort_by_key(SocketAddr::is_ipv6),
            Self::Ipv6First => addresses.sort_by_key(SocketAddr::is_ipv4),
            Self::AsResolved => {}
            Self::Ipv4Only => {
                addresses.retain(|address| address.ip().to_canonical().is_ipv4());
                if addresses.is_empty() {
                    let why =
                        "the host has no IPv4 address, and -Djava.net.preferIPv4Stack=true turns IPv6 off";
                    return Err(io::Error::new(io::ErrorKind::Unsupported, why));
                }
            }
        }
        Ok(addresses)
    }

    /// Puts the wildcard of both families before 0.0.0.0, which is then bound only on a host without IPv6.
    #[cfg(feature = "server")]
    fn widen(self, mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
        let wildcard = addresses.iter().position(|address| address.ip() == Ipv4Addr::UNSPECIFIED);
        if let Some(at) = wildcard.filter(|_| self != Self::Ipv4Only) {
            addresses.insert(at, (Ipv6Addr::UNSPECIFIED, addresses[at].port()).into());
        }
        addresses
    }
}

/// Looks up the addresses of a host, in order of preference. IPv4 comes first unless a JVM option says
/// otherwise.
///
/// # Errors
///
/// The host name is unknown, or has no address of a family that is in use.
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let found = tokio::net::lookup_host((host, port)).await?;
    Families::current().select(found)
}

/// Like [`resolve`], but blocks.
#[cfg(feature = "server")]
fn resolve_blocking(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Families::current().select((host, port).to_socket_addrs()?)
}

/// Resolves `host:port` to the addresses to bind, in order of preference. An empty host and 0.0.0.0 mean all
/// addresses of both families. The lookup may block.
///
/// # Errors
///
/// The host name is unknown, or has no address of a family that is in use.
#[cfg(feature = "server")]
pub fn addresses_to_bind(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(Families::current().widen(resolve_blocking(or_wildcard(host), port)?))
}

/// Like [`addresses_to_bind`], without blocking.
#[cfg(feature = "server")]
pub(crate) async fn resolve_to_bind(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let addresses = resolve(or_wildcard(host), port).await?;
    Ok(Families::current().widen(addresses))
}

#[cfg(feature = "server")]
fn or_wildcard(host: &str) -> &str {
    if host.is_empty() { "0.0.0.0" } else { host }
}

/// Returns 127.0.0.1, or ::1 on a machine that has only that loopback address.
#[cfg(feature = "server")]
pub fn loopback_address() -> IpAddr {
    let exists = |ip: IpAddr| UdpSocket::bind((ip, 0)).is_ok();
    let ipv4 = Ipv4Addr::LOCALHOST.into();
    let ipv6 = Ipv6Addr::LOCALHOST.into();
    if !exists(ipv4) && exists(ipv6) { ipv6 } else { ipv4 }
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

/// Binds those of 127.0.0.1 and ::1 that this machine has and this process uses, at the same port.
#[cfg(feature = "server")]
pub(crate) fn bind_loopback<T>(port: u16, bind: Bind<T>) -> io::Result<Vec<(SocketAddr, T)>> {
    let both = [(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()];
    let addresses = Families::current().select(both)?;

    // Ports that are free only for the first family stay bound until the end, so that each attempt gets
    // another.
    let mut half_free = Vec::new();
    loop {
        let first = bind_first(&addresses, bind)?;
        let Some(other) = addresses.get(1).filter(|other| other.ip() != first.0.ip()) else {
            return Ok(vec![first]);
        };
        match bind((other.ip(), first.0.port()).into()) {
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

/// Returns this machine's fully qualified name, such as `kafka-0.kafka.default.svc.cluster.local`. The lookup
/// may block.
#[cfg(feature = "server")]
pub fn canonical_host_name() -> String {
    let name = dns_lookup::get_hostname().unwrap_or_default();
    let addresses_of =
        |name: &str| resolve_blocking(name, 0).unwrap_or_default().iter().map(SocketAddr::ip).collect();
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
        let addresses =
            Families::Ipv4First.select(["[::1]:1", "127.0.0.1:1"].map(|a| a.parse().unwrap())).unwrap();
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

    fn parsed(addresses: &str) -> Vec<SocketAddr> {
        addresses.split(' ').map(|address| address.parse().unwrap()).collect()
    }

    #[test]
    fn families_filter_and_order_the_addresses_of_a_name() {
        let found = "[fd00::1]:1 10.0.0.1:1 [fd00::2]:1";
        for (families, expected) in [
            (Families::Ipv4First, "10.0.0.1:1 [fd00::1]:1 [fd00::2]:1"),
            (Families::Ipv6First, "[fd00::1]:1 [fd00::2]:1 10.0.0.1:1"),
            (Families::AsResolved, found),
            (Families::Ipv4Only, "10.0.0.1:1"),
        ] {
            assert_eq!(families.select(parsed(found)).unwrap(), parsed(expected), "{families:?}");
        }
        let error = Families::Ipv4Only.select(parsed("[::1]:1")).unwrap_err();
        assert!(error.to_string().contains("preferIPv4Stack"));
    }

    #[test]
    fn the_ipv4_wildcard_stands_for_both_families_unless_ipv6_is_off() {
        for host in ["", "0.0.0.0"] {
            assert_eq!(addresses_to_bind(host, 1).unwrap(), parsed("[::]:1 0.0.0.0:1"));
        }
        assert_eq!(addresses_to_bind("127.0.0.1", 1).unwrap(), parsed("127.0.0.1:1"));
        assert_eq!(Families::Ipv4Only.widen(parsed("0.0.0.0:1")), parsed("0.0.0.0:1"));
    }
}
