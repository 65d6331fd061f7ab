//! Files with passwords and names, as people write them for the tools.

use std::fs;
use std::process::Command;

use minikafka_tests::kafka_tools::{Ran, run_ours};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SASL: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n";

fn list(at: &str, properties: &str) -> Ran {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(file.path(), properties).expect("the file can be written");
    let path = file.path().display().to_string();
    run_ours("kafka-topics", &["--bootstrap-server", at, "--list", "--command-config", &path], "")
}

fn node_with_password(password: &str) -> Node {
    let login = format!(r#"{PLAIN} username=bob password="{password}" user_bob="{password}";"#);
    let keys = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &login),
    ];
    Node::fresh(Target::Ours, &keys)
}

#[test]
fn a_non_ascii_password_works_whether_decoded_as_utf8_or_latin1() {
    let node = node_with_password("grün");
    for (password, code) in [("grün", 0), (r"gr\u00c3\u00bcn", 0), ("grun", 1), (r"gr\u00c3n", 1)] {
        let login = format!(r#"{SASL}sasl.jaas.config={PLAIN} username=bob password="{password}";"#);
        let ran = list(&node.bootstrap(), &login);
        assert_eq!(ran.code, code, "{password}: {ran:?}");
    }
}

#[test]
fn the_path_of_a_jaas_file_may_have_spaces() {
    let node = node_with_password("secret");
    let dir = tempfile::tempdir().expect("a folder can be made");
    let jaas = format!("KafkaClient {{ {PLAIN} username=bob password=secret; }};");
    for (name, text) in [("my login.conf", &*jaas), ("plain.conf", &jaas), ("client", SASL)] {
        fs::write(dir.path().join(name), text).expect("the file can be written");
    }
    for path in ["my login.conf", "\"my login.conf\"", "plain.conf \\\n"] {
        let output = Command::new(setup::minikafka())
            .args(["kafka-topics", "--bootstrap-server", &node.bootstrap()])
            .args(["--list", "--command-config", "client"])
            .env("KAFKA_OPTS", format!("-Djava.security.auth.login.config={path} -Xmx1g"))
            .current_dir(dir.path())
            .output()
            .expect("the tool runs");
        assert!(output.status.success(), "{path}: {output:?}");
    }
}

#[test]
fn config_warnings_do_not_leak_secrets() {
    let node = Node::fresh(Target::Ours, &[]);
    let text = "ssl.keystore.type=PEM\nssl.keystore.key=-----BEGIN PRIVATE KEY-----\nMIGswordfish/w\nswordfish1==\n\
                -----END PRIVATE KEY-----\nssl.key.password=\nswordfish\nswordfish.2\nswordfish3 and chips\n\
                \"swordfish.4\";\nswordfish5 # mine\nschema.registry.url=http://registry\ngroup.id=büro\n";
    let ran = list(&node.bootstrap(), text);
    assert!(ran.code == 0 && !ran.text.contains("swordfish"), "{ran:?}");
    for said in ["multi-line secret", "schema.registry.url is unknown", "group.id is read as UTF-8"] {
        assert!(ran.text.contains(said), "{said}: {ran:?}");
    }
}
