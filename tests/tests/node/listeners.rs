//! Listener configurations that users and test libraries commonly write: wildcard addresses, trailing commas,
//! `localhost`, and the JVM's options for the address family.

use std::net::{Ipv6Addr, TcpListener, TcpStream};

use minikafka_tests::node::ports::{free_port, free_ports};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wire::Wire;
use protocol::messages::{MetadataRequest, MetadataResponse};

/// The addresses that a listener advertises to its clients.
fn advertised(port: u16) -> Vec<(String, i32)> {
    let mut wire = Wire::connect(&format!("127.0.0.1:{port}")).expect("it listens");
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let answer: MetadataResponse = wire.call(9, &request).expect("an answer");
    answer.brokers.iter().map(|b| (b.host.to_string(), b.port)).collect()
}

/// The Testcontainers modules configure these listeners, some of them with a trailing comma.
#[test]
fn wildcard_listeners_and_trailing_commas_are_accepted() {
    let node = Node::prepared(Target::from_env(), &[]);
    let [port, inside, quiet] = free_ports();
    let controller = node.controller_port();
    let names = ["PLAINTEXT", "BROKER", "QUIET"].iter().zip([port, inside, quiet]);
    let listeners: String = names.map(|(name, port)| format!("{name}://0.0.0.0:{port},")).collect();
    node.set("listeners", Some(&format!("{listeners}CONTROLLER://0.0.0.0:{controller}")));
    node.set(
        "advertised.listeners",
        Some(&format!("PLAINTEXT://localhost:{port},BROKER://127.0.0.1:{inside},")),
    );
    let map = "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,QUIET:PLAINTEXT,CONTROLLER:PLAINTEXT,";
    node.set("listener.security.protocol.map", Some(map));
    node.set("inter.broker.listener.name", Some("BROKER"));
    node.set("log.dirs", Some(&format!("{},", node.data().display())));
    node.format();
    let _node = node.started();
    assert_eq!(advertised(port), [("localhost".to_owned(), i32::from(port))]);
    assert_eq!(advertised(inside), [("127.0.0.1".to_owned(), i32::from(inside))]);
    assert_eq!(advertised(quiet), [], "clients are told nothing of a listener that is not advertised");
}

#[test]
fn a_localhost_listener_accepts_ipv4_connections() {
    let node = Node::prepared(Target::from_env(), &[]);
    let (port, controller) = (free_port(), node.controller_port());
    node.set("listeners", Some(&format!("PLAINTEXT://localhost:{port},CONTROLLER://127.0.0.1:{controller}")));
    node.set("advertised.listeners", None);
    node.format();
    let _node = node.started();
    assert_eq!(advertised(port), [("localhost".to_owned(), i32::from(port))]);
}

fn has_ipv6() -> bool {
    TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

/// Starts a node whose client listener has this host, and returns it with that listener's port.
fn listening_on(host: &str, java_options: &str) -> (Node, u16) {
    let mut node = Node::prepared(Target::from_env(), &[]);
    let port = free_port();
    let controller = node.controller_port();
    node.set("listeners", Some(&format!("PLAINTEXT://{host}:{port},CONTROLLER://127.0.0.1:{controller}")));
    node.set("advertised.listeners", Some(&format!("PLAINTEXT://127.0.0.1:{port}")));
    node.set_system_properties(java_options);
    node.format();
    (node.started(), port)
}

#[test]
fn a_wildcard_listener_accepts_ipv6_unless_the_jvm_option_turns_it_off() {
    for host in ["0.0.0.0", ""] {
        for is_ipv4_only in [false, true] {
            let (_node, port) = listening_on(host, &format!("-Djava.net.preferIPv4Stack={is_ipv4_only}"));
            assert!(TcpStream::connect(("127.0.0.1", port)).is_ok());
            let accepts_ipv6 = TcpStream::connect(("::1", port)).is_ok();
            assert_eq!(accepts_ipv6, has_ipv6() && !is_ipv4_only, "{host:?}, {is_ipv4_only}");
        }
    }
}
