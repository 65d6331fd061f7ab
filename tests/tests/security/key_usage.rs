//! A certificate is accepted only for the purposes that its key usage extensions allow, as in Java.

use std::fs;

use client::Client;
use minikafka_tests::certificates::{Authority, Identity, STORE_PASSWORD, shown};
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{Node, Target};

const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE";
const ANY: &str = "extendedKeyUsage=anyExtendedKeyUsage";

/// Whether a client gets in that shows these certificates, and has the key of the first one.
async fn gets_in(port: u16, authority: &Authority, chain: &[&Identity]) -> bool {
    let text = |path| fs::read_to_string(path).expect("a PEM file");
    let settings = [
        ("security.protocol", "SSL".to_owned()),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", shown(&authority.certificate())),
        ("ssl.keystore.type", "PEM".to_owned()),
        ("ssl.keystore.key", text(&chain[0].key)),
        ("ssl.keystore.certificate.chain", chain.iter().map(|one| text(&one.certificate)).collect()),
    ];
    let builder = Client::builder().bootstrap_servers(format!("localhost:{port}"));
    let set = settings.iter().try_fold(builder, |builder, (key, value)| builder.set(key, value));
    set.expect("known keys").build().expect("a valid configuration").admin().list_topics().await.is_ok()
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn client_certificates_are_checked_against_their_key_usages() {
    let (authority, port) = (Authority::new(), free_port());
    let node = Node::prepared(Target::from_env(), &[]);
    let both = format!("PLAINTEXT://{},TLS://localhost:{port}", node.bootstrap());
    for (key, value) in [
        (
            "listeners",
            format!("{both},CONTROLLER://127.0.0.1:{}", node.controller_port())
                .replace("localhost", "127.0.0.1"),
        ),
        ("advertised.listeners", both),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL".to_owned()),
        ("ssl.keystore.location", shown(&authority.issue_by("ca", "broker", ANY).store)),
        ("ssl.keystore.password", STORE_PASSWORD.to_owned()),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", shown(&authority.certificate())),
        ("ssl.client.auth", "required".to_owned()),
    ] {
        node.set(key, Some(&value));
    }
    node.format();
    let node = node.started();
    let issuer =
        |by: &str, name: &str, more: &str| authority.issue_by(by, name, &format!("{AUTHORITY}{more}"));
    let good = issuer("ca", "good", ",pathlen:0\nkeyUsage=critical,keyCertSign");
    let deep = issuer("good", "deep", "");
    let unfit = issuer("ca", "unfit", "\nkeyUsage=critical,digitalSignature");
    let limited = issuer("ca", "limited", "\nnameConstraints=permitted;DNS:example.org");
    let leaf = authority.issue("leaf");
    let mut wrong = Vec::new();
    for (by, above, extensions, expected) in [
        ("ca", vec![], "keyUsage=critical,digitalSignature", true),
        ("ca", vec![], "keyUsage=critical,keyAgreement", false),
        ("ca", vec![], "extendedKeyUsage=serverAuth", false),
        ("ca", vec![], "nsCertType=server", false),
        ("ca", vec![], ANY, true),
        ("good", vec![&good], "", true),
        ("good", vec![&good], ANY, true),
        ("unfit", vec![&unfit], "", false),
        ("unfit", vec![&unfit], ANY, false),
        ("unfit", vec![&good], ANY, false),
        ("deep", vec![&deep, &good], ANY, false),
        ("limited", vec![&limited], ANY, false),
        ("leaf", vec![&leaf], ANY, false),
    ] {
        let own = authority.issue_by(by, "client", extensions);
        if gets_in(port, &authority, &[vec![&own], above].concat()).await != expected {
            wrong.push(format!("by {by} with {extensions:?}: not {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    let log = node.output().text(0);
    assert!(log.contains("lacks digitalSignature") && log.contains("lacks keyCertSign"), "{log}");
}
