//! A table of host names, chains and keystores, in which a handshake succeeds exactly if it does in Java.
//!
//! One test runs minikafka's TLS on both sides of each row. The other runs Java's, with its PKIX key manager,
//! and so verifies the expected column.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::Path;
use std::process::Command;

use minikafka_tests::certificates::shown;
use minikafka_tests::needs::Need;
use minikafka_tests::setup;
use net::tls::{TlsClient, TlsListener, TlsSettings};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose;
use security::principal_rules::PrincipalRules;
use tokio::net::{TcpListener, TcpStream};

use crate::made::{Made, PASSWORD, authority, draft, pkcs12};

const HOST: &str = "kafka.example.test";

/// The common name, the subject alternative names, the host, and whether they match.
const NAMES: &[(&str, &[&str], &str, bool)] = &[
    ("x", &[HOST], HOST, true),
    ("x", &["KAFKA.Example.test"], "kafka.EXAMPLE.test", true),
    ("x", &[HOST], "kafka.example.test.", true),
    ("x", &["kafka.example.test."], HOST, false),
    ("x", &["kafka"], "kafka", true),
    ("x", &["kafka"], HOST, false),
    ("x", &["other.test", HOST], HOST, true),
    ("x", &["*.example.test"], HOST, true),
    ("x", &["*.example.test"], "example.test", false),
    ("x", &["*.example.test"], "a.kafka.example.test", false),
    ("x", &["*.kafka-headless"], "kafka-1.kafka-headless", true),
    ("x", &["*.kafka-headless"], "kafka-headless", false),
    ("x", &["kafka-*.example.test"], "kafka-12.example.test", true),
    ("x", &["kafka-*.example.test"], "zookeeper-1.example.test", false),
    ("x", &["kafka*.example.test"], HOST, true),
    ("x", &["*-broker.example.test"], "east-broker.example.test", true),
    ("x", &["k*f*a.example.test"], HOST, true),
    ("x", &["kafk*fka.example.test"], HOST, false),
    ("x", &["*"], "kafka", false),
    ("x", &["kafka*"], "kafka-1", false),
    ("x", &["*.*.test"], HOST, false),
    ("x", &["kafka.*.test"], HOST, false),
    ("x", &["*.example.test"], "xn--caf-dma.example.test", true),
    ("x", &["x*.example.test"], "xn--caf-dma.example.test", false),
    ("x", &["kafka_1"], "kafka_1", false),
    ("x", &["bad_name.test", HOST], HOST, true),
    (HOST, &[], HOST, true),
    ("kafka-*.example.test", &[], "kafka-1.example.test", true),
    (HOST, &["other.test"], HOST, false),
    (HOST, &["127.0.0.1"], HOST, true),
    ("x", &["127.0.0.1"], "127.0.0.1", true),
    ("x", &["127.0.0.1"], "127.0.0.2", false),
    ("x", &["::1"], "0:0:0:0:0:0:0:1", true),
    ("x", &["127.0.0.1"], "::ffff:127.0.0.1", true),
    ("x", &["*.0.0.1"], "127.0.0.1", false),
    ("127.0.0.1", &[], "127.0.0.1", false),
];

struct Row {
    name: String,
    host: &'static str,
    server: Vec<Made>,
    /// If there are any, the server requires a client certificate.
    client: Vec<Made>,
    is_accepted: bool,
}

fn of_server(name: &str, server: impl Into<Vec<Made>>, is_accepted: bool) -> Row {
    Row { name: name.to_owned(), host: HOST, server: server.into(), client: Vec::new(), is_accepted }
}

fn names(root: &Made) -> Vec<Row> {
    let row = |&(common_name, names, host, is_accepted): &(&str, &[&str], &'static str, bool)| {
        let server = draft(common_name, names).signed_by(root);
        Row { host, ..of_server(&format!("CN={common_name} {names:?} for {host}"), [server], is_accepted) }
    };
    NAMES.iter().map(row).collect()
}

fn chains(root: &Made) -> Vec<Row> {
    let server = || draft("server", &[HOST]);
    let middle = || authority("middle");
    let limited = |domain| middle().limited_to(domain).signed_by(root);
    let too_deep = authority("deep").signed_by(&middle().last_authority().signed_by(root));
    let no_signer = middle().key_usage(KeyUsagePurpose::DigitalSignature).signed_by(root);
    let outside = |name| draft("server", &[name]).signed_by(&limited("other.test"));
    vec![
        of_server("an intermediate CA", [server().signed_by(&middle().signed_by(root))], true),
        of_server("a missing CA", [server().signed_by(&middle().signed_by(root)).without_chain()], false),
        of_server("an expired CA", [server().signed_by(&middle().expired().signed_by(root))], false),
        of_server("an unknown CA", [server().signed_by(&authority("other").self_signed())], false),
        of_server("a CA with the root's name", [server().signed_by(&authority("root").self_signed())], false),
        of_server("a signer that is no CA", [server().signed_by(&draft("a", &[]).signed_by(root))], false),
        of_server("a CA without keyCertSign", [server().signed_by(&no_signer)], false),
        of_server("a path that is too long", [server().signed_by(&too_deep)], false),
        of_server("inside a name constraint", [server().signed_by(&limited("example.test"))], true),
        of_server("outside a name constraint", [outside(HOST)], false),
        of_server("a wildcard outside a constraint", [outside("*.example.test")], false),
        of_server("a partial wildcard outside a constraint", [outside("k*.example.test")], false),
        of_server("a CN outside a constraint", [draft(HOST, &[]).signed_by(&limited("other.test"))], false),
        of_server("self-signed", [server().self_signed()], false),
        of_server("expired", [server().expired().signed_by(root)], false),
        of_server("not yet valid", [server().premature().signed_by(root)], false),
        of_server("only for clients", [server().only_for(ClientAuth).signed_by(root)], false),
    ]
}

/// Each keystore has one key that works, once before and once after a key that does not.
fn keystores(root: &Made) -> Vec<Row> {
    let server = || draft("server", &[HOST]);
    let client = || draft("client", &[]);
    let stranger = authority("stranger").self_signed();
    let of_client = |name: &str, client: Vec<Made>, is_accepted| Row {
        client,
        ..of_server(name, [server().signed_by(root)], is_accepted)
    };

    let mut rows = vec![
        of_client("an expired client", vec![client().expired().signed_by(root)], false),
        of_client(
            "a client with a server's usage",
            vec![client().only_for(ServerAuth).signed_by(root)],
            false,
        ),
    ];
    for position in [0, 1] {
        let beside = |good: Made, bad: Made| if position == 0 { vec![good, bad] } else { vec![bad, good] };
        for (flaw, bad) in [
            ("expired", server().expired()),
            ("not yet valid", server().premature()),
            ("for clients", server().only_for(ClientAuth)),
            ("not for signatures", server().key_usage(KeyUsagePurpose::DataEncipherment)),
            ("for another host", draft("other", &["other.test"])),
        ] {
            let keys = beside(server().signed_by(root), bad.signed_by(root));
            rows.push(of_server(&format!("server key {position} is good, and the other {flaw}"), keys, true));
        }

        for (flaw, bad) in [
            ("expired", client().expired().signed_by(root)),
            ("for servers", client().only_for(ServerAuth).signed_by(root)),
            ("from another CA", client().signed_by(&stranger)),
        ] {
            let keys = beside(client().signed_by(root), bad);
            rows.push(of_client(&format!("client key {position} is good, and the other {flaw}"), keys, true));
        }
    }
    rows
}

/// Writes `root.pem`, and for the row with the index N `N-server.p12` and possibly `N-client.p12`.
fn write_table(dir: &Path) -> Vec<Row> {
    let root = authority("root").self_signed();
    fs::write(dir.join("root.pem"), root.chain_pem()).unwrap();

    let rows: Vec<Row> = [names(&root), chains(&root), keystores(&root)].into_iter().flatten().collect();
    for (index, row) in rows.iter().enumerate() {
        fs::write(dir.join(format!("{index}-server.p12")), pkcs12(&row.server)).unwrap();
        if !row.client.is_empty() {
            fs::write(dir.join(format!("{index}-client.p12")), pkcs12(&row.client)).unwrap();
        }
    }
    rows
}

/// Each verdict is `accepted`, or the reason for the rejection.
fn assert_verdicts(rows: &[Row], verdicts: &[String]) {
    assert_eq!(verdicts.len(), rows.len(), "{verdicts:#?}");
    let wrong =
        rows.iter().zip(verdicts).filter(|(row, verdict)| row.is_accepted != (*verdict == "accepted"));
    let wrong: Vec<String> = wrong.map(|(row, verdict)| format!("{}: {verdict}", row.name)).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn settings(dir: &Path, keystore: &str, requires_client: bool) -> TlsSettings {
    let keystore = Some(dir.join(keystore)).filter(|path| path.exists());
    let settings = TlsSettings::read(&|key| match key {
        "ssl.keystore.location" => keystore.as_deref().map(shown),
        "ssl.keystore.password" => keystore.as_ref().map(|_| PASSWORD.to_owned()),
        "ssl.truststore.type" => Some("PEM".to_owned()),
        "ssl.truststore.location" => Some(shown(&dir.join("root.pem"))),
        "ssl.client.auth" => requires_client.then(|| "required".to_owned()),
        _ => None,
    });
    settings.unwrap()
}

async fn handshake(dir: &Path, index: usize, row: &Row) -> String {
    let server = settings(dir, &format!("{index}-server.p12"), !row.client.is_empty());
    let server = TlsListener::new(&server, PrincipalRules::default()).unwrap();
    let client = TlsClient::new(&settings(dir, &format!("{index}-client.p12"), false)).unwrap();

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let outgoing = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (incoming, _) = listener.accept().await.unwrap();
    match tokio::join!(client.connect(row.host, outgoing), server.secure(incoming)) {
        (Err(error), _) | (_, Err(error)) => error.to_string(),
        _ => "accepted".to_owned(),
    }
}

#[tokio::test]
async fn names_chains_and_keystores_get_the_verdicts_of_java() {
    let dir = tempfile::tempdir().unwrap();
    let rows = write_table(dir.path());

    let handshakes = rows.iter().enumerate().map(|(index, row)| handshake(dir.path(), index, row));
    assert_verdicts(&rows, &futures_util::future::join_all(handshakes).await);
}

#[test]
#[ignore = "needs Java"]
fn expected_verdicts_are_those_of_java() {
    Need::Java.require();
    let dir = tempfile::tempdir().unwrap();
    let rows = write_table(dir.path());

    let mut java = Command::new("java");
    java.arg(setup::client("java/Handshakes.java")).arg(dir.path()).arg(PASSWORD);
    let output = java.args(rows.iter().map(|row| row.host)).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let verdicts: Vec<String> = String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect();
    assert_verdicts(&rows, &verdicts);
}
