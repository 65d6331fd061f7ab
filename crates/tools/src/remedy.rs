//! What to check after an error of the client. An error whose message already names the remedy gets none.

use client::{Error, ErrorCode};

const ADDRESS: &str =
    "Check the address, and that a broker is running there. `minikafka dev` starts a local one.";
const ADVERTISED: &str = "This address comes from the cluster's metadata. Check that the node is running, and that its \
                          advertised.listeners can be reached from this machine.";

/// The remedy for an error.
pub(crate) fn of(error: &Error) -> Option<&'static str> {
    match error {
        Error::TimedOut { last, .. } | Error::MustAbort(last) => of(last),
        Error::Connection { node, .. } if error.is_retriable() => Some(of_unreachable(node.id >= 0)),
        Error::Tls { reason, .. } => of_tls(reason),
        Error::Authentication { reason, .. } if reason.starts_with("Authentication failed") => {
            Some("The broker rejected the login. Check the username and the password or token.")
        }
        Error::Missing { code: ErrorCode::BROKER_NOT_AVAILABLE, .. } => Some(ADDRESS),
        Error::Missing { code: ErrorCode::REQUEST_TIMED_OUT, .. } => None,
        _ => of_code(error.code()?),
    }
}

/// The remedy if there is no connection to a bootstrap address, or to one that the cluster advertises.
pub(crate) fn of_unreachable(is_advertised: bool) -> &'static str {
    if is_advertised { ADVERTISED } else { ADDRESS }
}

/// The remedy for an error code in a response.
pub(crate) fn of_code(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        | ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::TOPIC_AUTHORIZATION_FAILED => "kafka-acls --list shows the current permissions.",
        ErrorCode::GROUP_ID_NOT_FOUND => "kafka-groups --list shows the groups.",
        ErrorCode::NON_EMPTY_GROUP => {
            "Stop its members first. kafka-consumer-groups --describe --members shows them."
        }
        ErrorCode::INVALID_REPLICATION_FACTOR | ErrorCode::BROKER_ID_NOT_REGISTERED => {
            "kafka-cluster list-endpoints shows the running brokers."
        }
        ErrorCode::TOPIC_ALREADY_EXISTS => "Use --if-not-exists to ignore this error.",
        ErrorCode::UNSUPPORTED_VERSION => {
            "kafka-broker-api-versions shows which API versions the brokers support."
        }
        ErrorCode::MISMATCHED_ENDPOINT_TYPE => {
            "Use --bootstrap-server for a broker's listener, and --bootstrap-controller for a controller's."
        }
        ErrorCode::LEADER_NOT_AVAILABLE => {
            "kafka-topics --describe --unavailable-partitions shows which brokers have the replicas."
        }
        ErrorCode::COORDINATOR_NOT_AVAILABLE => {
            "The coordinator's internal topic is offline, or there are too few brokers to create it. \
             See kafka-topics --describe --unavailable-partitions, and the broker's log."
        }
        ErrorCode::NOT_CONTROLLER | ErrorCode::REQUEST_TIMED_OUT => {
            "The node is reachable, but is waiting for others. Check that the brokers and a majority of the \
             controllers (or ZooKeeper servers) are running."
        }
        _ => return None,
    })
}

/// The client reports TLS errors only as the text of its TLS library.
fn of_tls(reason: &str) -> Option<&'static str> {
    const REMEDIES: [(&str, &str); 6] = [
        ("\" expired on ", "Renew that certificate."),
        (
            "\" is not valid before ",
            "Check the clocks of this machine and of the one that issued the certificate.",
        ),
        (
            "UnknownIssuer",
            "The client's truststore does not contain the CA that signed the broker's certificate.",
        ),
        ("not valid for name", "Connect with a host name that is in the broker's certificate."),
        ("CertificateRequired", "The listener requires a client certificate from a CA that it trusts."),
        ("corrupt message", "The server at this address does not use TLS. Check the port."),
    ];
    REMEDIES.iter().find(|(part, _)| reason.contains(part)).map(|(_, remedy)| *remedy)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn suggested_fix_depends_on_the_underlying_error() {
        let node = Arc::new(client::Node { id: -1, host: "a".to_owned(), port: 1, rack: None });
        let tls = |reason: &str| of(&Error::Tls { node: node.clone(), reason: reason.to_owned() });
        assert_eq!(tls("the listener has no TLS"), None);
        assert!(tls("the peer's certificate \"CN=a\" expired on 2020-01-02").unwrap().contains("Renew"));
        assert!(tls("invalid peer certificate: UnknownIssuer").unwrap().contains("truststore"));
        assert_eq!(of(&Error::Authentication { node, reason: "the listener has no SASL".to_owned() }), None);
        let last = Arc::new(Error::Missing { what: String::new(), code: ErrorCode::NOT_CONTROLLER });
        assert!(
            of(&Error::TimedOut { after: std::time::Duration::ZERO, last }).unwrap().contains("controllers")
        );
    }
}
