//! The `--host` option of `minikafka dev`, and the startup messages about it.

use std::net::{IpAddr, SocketAddr, TcpListener};

/// The hosts that mean all interfaces, each with the delimiters that surround it in `listeners`.
const ALL_INTERFACES: [&str; 3] = ["://:", "://0.0.0.0:", "://[::]:"];

/// Checks that this machine can listen on the host, and returns the host in the format of `listeners`.
pub(super) fn checked(requested: &str) -> Result<String, String> {
    let host = without_brackets(requested).ok_or(
        "expected an IP address or a host name, such as 127.0.0.1, ::1 or localhost. Set the port with --port",
    )?;
    let addresses =
        net::addresses_to_bind(host, 0).map_err(|e| format!("cannot resolve the host name ({e})"))?;

    // Try a bind now, so that an address of another machine is rejected before any directory is formatted.
    // With port 0, a failure cannot be caused by a port that is in use.
    let bound = net::bind_first(&addresses, TcpListener::bind).and_then(|socket| socket.local_addr());
    let bound = bound.map_err(|e| format!("cannot listen on this address ({e})"))?.ip();

    // Normalize IP addresses, so that any spelling of a wildcard address matches `ALL_INTERFACES`.
    let is_name = host.parse::<IpAddr>().is_err() && !bound.is_unspecified();
    Ok(match bound {
        _ if is_name => host.to_owned(),
        _ if bound.is_unspecified() && !host.contains(':') => "0.0.0.0".to_owned(),
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => format!("[{address}]"),
    })
}

/// Returns the bare IP address or host name, or `None` for anything else, such as a URL, a list or
/// `host:port`.
fn without_brackets(requested: &str) -> Option<&str> {
    let inner = requested.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(requested);
    if inner.parse::<IpAddr>().is_ok() {
        return Some(inner);
    }
    let is_name =
        !requested.is_empty() && requested.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    is_name.then_some(requested)
}

/// The loopback address at this port, for the listeners that only this process connects to.
pub(super) fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(net::loopback_address(), port)
}

/// The advertised address for these listeners. A listener on every interface is advertised as `localhost`.
pub(super) fn advertised(listeners: &str) -> String {
    ALL_INTERFACES.iter().fold(listeners.to_owned(), |all, host| all.replace(host, "://localhost:"))
}

/// Returns a startup notice about who can connect. `listeners` is the value of that property, if the user has
/// set it.
pub(super) fn notice(host: &str, listeners: Option<&str>) -> Option<&'static str> {
    let is_on_all_interfaces = |listeners: &str| ALL_INTERFACES.iter().any(|host| listeners.contains(host));
    match listeners {
        Some(listeners) => is_on_all_interfaces(listeners)
            .then_some("Listening on all interfaces. To keep other machines out, set a host in listeners"),
        None if host == net::LOOPBACK => {
            Some("Only this machine can connect. For other machines and containers, use --host ADDRESS")
        }
        None => is_on_all_interfaces(&format!("://{host}:")).then_some("Listening on all interfaces"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_must_be_an_ip_address_or_host_name() {
        for (requested, host) in
            [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("[::1]", "::1"), ("a-1.b_c", "a-1.b_c")]
        {
            assert_eq!(without_brackets(requested), Some(host));
        }
        for requested in
            ["", "localhost:9092", "[::1]:9092", "http://localhost", "a,b", "[localhost]", "a b", "[::1"]
        {
            assert_eq!(without_brackets(requested), None, "{requested}");
        }
    }

    #[test]
    fn host_name_is_not_replaced_by_its_address() {
        assert_eq!(checked("localhost").unwrap(), "localhost");
        assert_eq!(checked("[127.0.0.1]").unwrap(), "127.0.0.1");
    }

    #[test]
    fn notice_says_who_can_connect() {
        assert!(notice("localhost", None).unwrap().contains("--host"));
        assert!(notice("", None).unwrap().contains("all interfaces"));
        assert!(notice("", Some("A://127.0.0.1:1,B://:2")).unwrap().contains("in listeners"));
        assert_eq!(notice("", Some("A://127.0.0.1:1")), None);
    }
}
