//! What a node logs about failed authentication and fatal errors, and which secrets it never reveals.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use minikafka_tests::certificates::{Authority, STORE_PASSWORD, shown};
use minikafka_tests::cluster::text;
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::ports::free_ports;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wire::Wire;
use protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use serde_json::{Value, json};

const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"node\";";

/// A node with the listeners `SASL`, which takes unsecured tokens, and `TLS`. Also returns their addresses.
fn protected() -> (Node, [String; 2]) {
    let (authority, [sasl, tls]) =
        (Authority::new(), free_ports::<2>().map(|port| format!("127.0.0.1:{port}")));
    let node = Node::prepared(Target::from_env(), &[]);
    let all = format!("PLAINTEXT://{},SASL://{sasl},TLS://{tls}", node.bootstrap());
    // A listener without a host has an IPv6 socket, whose IPv4 clients must still be logged as such.
    let bound = all.replace("SASL://127.0.0.1", "SASL://");
    for (key, value) in [
        ("listeners", &*format!("{bound},CONTROLLER://127.0.0.1:{}", node.controller_port())),
        ("advertised.listeners", &all),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT,TLS:SSL",
        ),
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("listener.name.sasl.oauthbearer.sasl.jaas.config", BEARER),
        ("ssl.keystore.location", &shown(&authority.issue("broker").store)),
        ("ssl.keystore.password", STORE_PASSWORD),
    ] {
        node.set(key, Some(value));
    }
    node.format();
    (node.started(), [sasl, tls])
}

fn wait_for(node: &Node, part: &str) {
    let found = node.output().wait(0, Duration::from_secs(20), |line| line.contains(part).then_some(()));
    found.unwrap_or_else(|why| panic!("no line has {part:?}: {why}"));
}

/// Shows a token that the node refuses. Returns the connection.
fn show(address: &str, claims: &Value) -> Wire {
    let mut wire = Wire::connect(address).expect("a connection");
    wire.call(1, &SaslHandshakeRequest::default().with_mechanism(text("OAUTHBEARER"))).expect("an answer");
    let [header, claims] =
        [&json!({ "alg": "none" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let message = format!("n,,\u{1}auth=Bearer {header}.{claims}.\u{1}\u{1}");
    let answer =
        wire.call(1, &SaslAuthenticateRequest::default().with_auth_bytes(message.into())).expect("an answer");
    assert_eq!(answer.auth_bytes, r#"{"status":"invalid_token"}"#);
    wire
}

#[test]
#[ignore = "needs openssl"]
fn the_reason_for_a_rejected_token_is_logged_but_not_sent_to_the_client() {
    let (node, [sasl, _]) = protected();
    let last = SaslAuthenticateRequest::default().with_auth_bytes("\u{1}".into());
    let answer = show(&sasl, &json!({ "sub": "ann", "exp": 1 })).call(1, &last).expect("an answer");
    assert_eq!(answer.error_message.as_deref(), Some(r#"{"status":"invalid_token"}"#));
    wait_for(&node, "The token is refused: it expired");
    // This client leaves at once.
    drop(show(&sasl, &json!({ "exp": u32::MAX })));
    wait_for(&node, "The token is refused: its claim sub does not contain a principal name");
}

#[test]
#[ignore = "needs openssl"]
fn warnings_about_plaintext_clients_are_rate_limited_per_listener() {
    let (node, addresses) = protected();
    for address in &addresses {
        for _ in 0..3 {
            assert!(Wire::connect(address).and_then(|mut wire| wire.metadata("t")).is_err());
        }
        let mut browser = TcpStream::connect(address).expect("a connection");
        browser.write_all(b"GET / HTTP/1.1\r\n\r\n").expect("sent");
        // The end of the connection may come as an error.
        let _ = browser.read_to_end(&mut Vec::new());
    }
    wait_for(&node, "WARN Failed authentication with /127.0.0.1 (listener=SASL) (Unexpected Kafka request");
    wait_for(
        &node,
        "WARN Failed authentication with /127.0.0.1 (listener=TLS) (SSL handshake failed: the client sent plain",
    );
    let log = node.output().text(0);
    // On a slow machine, a pause may be over in between.
    assert!(log.matches("Failed authentication").count() <= 4, "{log}");
}

#[test]
fn a_multiline_private_key_is_neither_described_nor_logged() {
    let lines = ["MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg", "qzx="];
    let key = format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----", lines.join("\n"));
    let node =
        Node::fresh(Target::from_env(), &[("listener.name.later.ssl.keystore.key", &key), ("some.key", "1")]);
    let words = ["--bootstrap-server", &node.bootstrap(), "--describe", "--all", "--broker", "1"];
    for told in [run_ours("kafka-configs", &words, "").text, node.output().text(0)] {
        assert!(
            told.contains("some.key") && !lines.iter().any(|line| told.contains(line.trim_end_matches('='))),
            "{told}"
        );
    }
}

#[test]
fn no_log_level_hides_a_fatal_error() {
    let mut node = Node::prepared(Target::from_env(), &[("num.partitions", "many")]);
    for level in ["warning", "inof", "", "off", "kafka.request.logger=debug"] {
        node.set_log_level(level);
        let (code, log) = node.try_start().expect_err("a key is invalid");
        assert!(code == Some(1) && log.contains("num.partitions"), "{level:?}: {code:?}: {log}");
        assert_eq!(log.contains("is ignored"), level == "inof", "{log}");
    }
}
