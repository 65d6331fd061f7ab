//! Derives the address to advertise to a client from the address that the client connected to.
//!
//! A broker in a container does not know which names its clients use for it. Without `advertised.listeners`,
//! it can only guess its own host name, which few clients can resolve. The local address of each connection,
//! however, is known to work for that client.
//!
//! The exception is a client on the container's host. It connects through a mapped port, appears to come from
//! the network's gateway, and reaches this broker as `localhost`.

use std::net::IpAddr;
use std::sync::LazyLock;

use net::ConnectionInfo;

use crate::config::BrokerConfig;

/// The address at which one client reaches this broker.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reached {
    /// The id of this broker.
    pub(crate) broker: i32,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The advertised address that the broker guessed at startup. Responses replace only this exact address,
    /// so an address that is configured later at run time is reported unchanged.
    pub(crate) replaces: (String, u16),
}

impl Reached {
    /// Returns `None` if the client should get the listener's advertised address.
    pub(crate) fn of(config: &BrokerConfig, info: &ConnectionInfo) -> Option<Self> {
        static GATEWAY: LazyLock<Option<IpAddr>> = LazyLock::new(net::default_gateway);
        let listener = config.listeners.iter().find(|listener| listener.name == *info.listener)?;
        listener.advertised.as_ref().filter(|_| listener.advertises_reached).map(|guess| Self {
            replaces: guess.clone(),
            broker: config.node_id,
            host: host(info.local.ip(), info.peer.ip(), *GATEWAY),
            port: info.local.port(),
        })
    }
}

fn host(local: IpAddr, peer: IpAddr, gateway: Option<IpAddr>) -> String {
    if gateway == Some(peer.to_canonical()) {
        "localhost".to_owned()
    } else {
        local.to_canonical().to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertised_address_is_the_one_that_the_client_connected_to() {
        let gateway = Some([172, 17, 0, 1].into());
        let host = |local: &str, peer: &str| host(local.parse().unwrap(), peer.parse().unwrap(), gateway);
        assert_eq!(host("172.17.0.2", "172.17.0.3"), "172.17.0.2");
        assert_eq!(host("::ffff:172.17.0.2", "::ffff:172.17.0.1"), "localhost");
        assert_eq!(host("127.0.0.1", "127.0.0.1"), "127.0.0.1");
    }
}
