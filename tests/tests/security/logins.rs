//! Authentication with TLS and SASL: by third-party clients, by our library and tools, and between the nodes of a
//! cluster.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::{Client, Error, Record};
use minikafka_tests::certificates::{Authority, Identity, STORE_PASSWORD, shown};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::kafka_tools::{Tools, files_below, run_ours};
use minikafka_tests::node::ports::{free_port, free_ports};
use minikafka_tests::node::process::{data_kib, peak_kib, raise_open_files, reset_peak};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wire::Wire;
use minikafka_tests::{scrape, setup};
use protocol::StrBytes;
use protocol::messages::IncrementalAlterConfigsRequest;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use serde_json::{Value, json};

/// The password of all users. It must never be shown.
const PASSWORD: &str = "swordfish-of-the-tests";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";

/// Those that are made from librdkafka.
const LIBRDKAFKA: [&str; 2] = ["confluent-kafka", "rdkafka"];
/// The clients of other projects, and our library in one of our tools.
const CLIENTS: [&str; 9] = [
    "confluent-kafka",
    "kafka-python",
    "aiokafka",
    "franz-go",
    "sarama",
    "kafkajs",
    "rdkafka",
    "java",
    "ours",
];

/// A node with a listener for each protocol. Only `ann` may do something.
struct Secured {
    node: Node,
    authority: Authority,
    ann: Identity,
    /// Ports of SASL_PLAINTEXT, SSL with client certificates, SASL_SSL, and SSL with a certificate that has expired.
    ports: [u16; 4],
}

fn secured() -> Secured {
    secured_with(|_, _| {})
}

/// `change` gets the node before its start.
fn secured_with(change: impl FnOnce(&Node, &Authority)) -> Secured {
    let (authority, ports) = (Authority::new(), free_ports::<4>());
    let (server, ann, old) =
        (authority.issue("broker"), authority.issue("Ann"), authority.issue_expired("old"));
    let node = Node::prepared(Target::from_env(), &[]);
    let inside = node.bootstrap();
    let controller = node.controller_port();
    let [sasl, tls, both, expired] = ports;
    let clients = format!(
        "SASL://127.0.0.1:{sasl},TLS://127.0.0.1:{tls},BOTH://127.0.0.1:{both},OLD://127.0.0.1:{expired}"
    );
    let listeners = format!("PLAINTEXT://{inside},{clients},CONTROLLER://127.0.0.1:{controller}");
    node.set("listeners", Some(&listeners));
    node.set("advertised.listeners", Some(&format!("PLAINTEXT://{inside},{clients}")));
    let protocols =
        "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT,TLS:SSL,BOTH:SASL_SSL,OLD:SSL";
    node.set("listener.security.protocol.map", Some(protocols));
    node.set("inter.broker.listener.name", Some("PLAINTEXT"));
    node.set("sasl.enabled.mechanisms", Some("PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"));
    node.set("authorizer.class.name", Some("org.apache.kafka.metadata.authorizer.StandardAuthorizer"));
    node.set("super.users", Some("User:ann;User:ANONYMOUS;User:CN=Ann,O=minikafka"));
    node.set("listener.name.old.ssl.keystore.location", Some(&shown(&old.store)));
    for listener in ["sasl", "both"] {
        let users = format!("{PLAIN} required user_ann=\"{PASSWORD}\" user_bob=\"{PASSWORD}\";");
        node.set(&format!("listener.name.{listener}.plain.sasl.jaas.config"), Some(&users));
        for mechanism in ["scram-sha-256", "scram-sha-512"] {
            let key = format!("listener.name.{listener}.{mechanism}.sasl.jaas.config");
            node.set(&key, Some(&format!("{SCRAM} required;")));
        }
        let key = format!("listener.name.{listener}.oauthbearer.sasl.jaas.config");
        node.set(&key, Some(&format!("{BEARER} required unsecuredLoginStringClaim_sub=\"node\";")));
    }
    node.set("ssl.keystore.location", Some(&shown(&server.store)));
    node.set("ssl.keystore.password", Some(STORE_PASSWORD));
    node.set("ssl.truststore.type", Some("PEM"));
    node.set("ssl.truststore.location", Some(&shown(&authority.certificate())));
    node.set("ssl.client.auth", Some("required"));
    node.set("listener.name.both.ssl.client.auth", Some("none"));
    change(&node, &authority);
    let credential = |mechanism: &str| format!("{mechanism}=[name=ann,password={PASSWORD}]");
    let (first, second) = (credential("SCRAM-SHA-256"), credential("SCRAM-SHA-512"));
    node.format_as(&["--standalone", "--add-scram", &first, "--add-scram", &second]);
    Secured { node: node.started(), authority, ann, ports }
}

impl Secured {
    /// The port and the settings for one way to log in.
    fn way(&self, protocol: &str, mechanism: Option<&str>) -> (String, Value) {
        let [sasl, tls, both, _] = self.ports;
        let (port, mut settings) = match protocol {
            "SASL_PLAINTEXT" => (sasl, json!({})),
            "SSL" => {
                let (certificate, key) = (shown(&self.ann.certificate), shown(&self.ann.key));
                (tls, json!({ "certificate": certificate, "key": key }))
            }
            _ => (both, json!({})),
        };
        settings["protocol"] = protocol.into();
        if protocol.ends_with("SSL") {
            settings["ca"] = shown(&self.authority.certificate()).into();
        }
        if let Some(mechanism) = mechanism {
            settings["mechanism"] = mechanism.into();
            settings["user"] = "ann".into();
            settings["password"] = PASSWORD.into();
        }
        if mechanism == Some("OAUTHBEARER") {
            settings["token"] = unsecured_token("ann").into();
        }
        (format!("localhost:{port}"), settings)
    }
}

/// A token that everybody can make.
fn unsecured_token(user: &str) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs();
    let part = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
    format!(
        "{}.{}.",
        part(json!({ "alg": "none" })),
        part(json!({ "sub": user, "iat": now, "exp": now + 3600 }))
    )
}

/// Runs a client of another project: `done`, or why it was refused.
fn log_in(client: &str, (bootstrap, settings): &(String, Value)) -> String {
    let mut command = match client {
        "java" | "ours" => return log_in_with_a_tool(client, bootstrap, settings),
        "franz-go" | "sarama" => Command::new(setup::fetched("go/login")),
        "rdkafka" => Command::new(setup::fetched("rdkafka/debug/login")),
        "kafkajs" => {
            let mut node = Command::new("node");
            node.env("NODE_PATH", setup::fetched("node/node_modules")).arg(setup::client("kafkajs/login.js"));
            node
        }
        _ => {
            let mut python = Command::new(setup::fetched("python/bin/python"));
            python.arg(setup::client("python/login.py"));
            python
        }
    };
    if !["rdkafka", "kafkajs"].contains(&client) {
        command.arg(client);
    }
    let out = command.args([bootstrap, &settings.to_string()]).output().expect("the client runs");
    let text = String::from_utf8_lossy(&out.stdout).trim().to_owned();
    assert!(!text.is_empty(), "{client}: {}", String::from_utf8_lossy(&out.stderr));
    text
}

/// The settings as properties of the Java client.
fn properties(settings: &Value) -> String {
    let text = |key: &str| settings[key].as_str();
    let mut lines = vec![format!("security.protocol={}", text("protocol").unwrap_or_default())];
    lines.extend(text("ca").map(|ca| format!("ssl.truststore.type=PEM\nssl.truststore.location={ca}")));
    if let Some(key) = text("key") {
        let store = shown(&Path::new(key).with_extension("p12"));
        lines.push(format!("ssl.keystore.location={store}\nssl.keystore.password={STORE_PASSWORD}"));
    }
    if let (Some(mechanism), Some(user), Some(password)) = (text("mechanism"), text("user"), text("password"))
    {
        let login = match mechanism {
            "OAUTHBEARER" => format!("{BEARER} required unsecuredLoginStringClaim_sub=\"{user}\";"),
            "PLAIN" => format!("{PLAIN} required username=\"{user}\" password=\"{password}\";"),
            _ => format!("{SCRAM} required username=\"{user}\" password=\"{password}\";"),
        };
        lines.push(format!("sasl.mechanism={mechanism}\nsasl.jaas.config={login}"));
    }
    lines.join("\n")
}

/// Creates a topic with Apache Kafka's tool or with ours.
fn log_in_with_a_tool(whose: &str, bootstrap: &str, settings: &Value) -> String {
    static JVM: Mutex<Option<Tools>> = Mutex::new(None);
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(file.path(), properties(settings)).expect("a file can be written");
    let (config, topic) = (shown(file.path()), format!("of-{whose}"));
    let words = [
        "--bootstrap-server",
        bootstrap,
        "--command-config",
        &config,
        "--create",
        "--if-not-exists",
        "--topic",
        &topic,
    ];
    let ran = match whose {
        "ours" => run_ours("kafka-topics", &words, ""),
        _ => {
            let mut jvm = JVM.lock().expect("no panic");
            jvm.get_or_insert_with(Tools::start).run("org.apache.kafka.tools.TopicCommand", &words, "")
        }
    };
    if ran.code == 0 { "done".to_owned() } else { format!("refused: {}", ran.text) }
}

/// What is wrong with a client.
fn complaints(client: &str, secured: &Secured, strangers: &Authority) -> Vec<String> {
    let mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];
    let with_sasl = ["SASL_PLAINTEXT", "SASL_SSL"];
    let ways = with_sasl.iter().flat_map(|protocol| mechanisms.map(|mechanism| (*protocol, Some(mechanism))));
    let mut complaints = Vec::new();
    for (protocol, mechanism) in ways.chain([("SSL", None)]) {
        let result = log_in(client, &secured.way(protocol, mechanism));
        if result != "done" {
            complaints.push(format!("{client} with {protocol} {mechanism:?}: {result}"));
        }
    }
    let with = |key: &str, value: &str| {
        let mut way = secured.way("SASL_SSL", Some("PLAIN"));
        way.1[key] = value.into();
        way
    };
    let mut expired = secured.way("SSL", None);
    expired.0 = format!("localhost:{}", secured.ports[3]);
    let reasons = [
        (with("password", "wrong"), "invalid username or password"),
        (with("ca", &shown(&strangers.certificate())), "certificate"),
        // librdkafka does not say what is wrong with the certificate.
        (expired, if LIBRDKAFKA.contains(&client) { "certificate verify failed" } else { "expired" }),
        (with("user", "bob"), "authoriz"),
    ];
    for (way, reason) in reasons {
        let refused = log_in(client, &way);
        if !refused.starts_with("refused") || !refused.to_lowercase().contains(reason) {
            complaints.push(format!("{client} does not say {reason:?}: {refused}"));
        }
    }
    complaints
}

/// A failed login must report a clear error.
#[test]
#[ignore = "needs openssl"]
fn clients_authenticate_with_every_security_protocol() {
    let secured = secured();
    let strangers = Authority::new();
    let complaints: Vec<String> = std::thread::scope(|scope| {
        let run = |client| complaints(client, &secured, &strangers);
        let clients = CLIENTS.map(|client| scope.spawn(move || run(client)));
        clients.into_iter().flat_map(|client| client.join().expect("no panic")).collect()
    });
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
    let shown = secured.node.output().text(0);
    assert!(shown.contains("Failed authentication with /127.0.0.1"), "{shown}");
    for secret in [PASSWORD, STORE_PASSWORD] {
        assert!(!shown.contains(secret), "the log shows a password");
    }
}

fn with_password(secured: &Secured, password: &str) -> Client {
    let (bootstrap, _) = secured.way("SASL_SSL", Some("SCRAM-SHA-256"));
    let jaas = format!("{SCRAM} required username=\"ann\" password=\"{password}\";");
    let authority = shown(&secured.authority.certificate());
    let settings = [
        ("security.protocol", "SASL_SSL"),
        ("sasl.mechanism", "SCRAM-SHA-256"),
        ("sasl.jaas.config", &jaas),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &authority),
    ];
    let builder = Client::builder().bootstrap_servers(bootstrap);
    let set = settings.iter().try_fold(builder, |builder, (key, value)| builder.set(key, value));
    set.expect("known keys").build().expect("a valid configuration")
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn the_rust_client_and_tools_authenticate_only_with_the_right_password() {
    let secured = tokio::task::spawn_blocking(secured).await.expect("a node");
    let client = with_password(&secured, PASSWORD);
    let producer = client.producer().expect("a producer");
    let sent = producer.send(Record::to("library").value("hello")).await.expect("a place").await;
    assert_eq!(sent.expect("written").offset, Some(0));
    let refused = with_password(&secured, "wrong").admin().list_topics().await;
    assert!(matches!(refused, Err(Error::Authentication { .. })), "{refused:?}");

    let dir = tempfile::tempdir().expect("a directory");
    let config = dir.path().join("client.properties");
    let (bootstrap, _) = secured.way("SASL_PLAINTEXT", Some("PLAIN"));
    for (password, code) in [(PASSWORD, 0), ("wrong", 1)] {
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={PLAIN} required username=\"ann\" password=\"{password}\";\n"
        );
        std::fs::write(&config, text).expect("a file can be written");
        let out = Command::new(setup::minikafka())
            .args(["kafka-topics", "--bootstrap-server", &bootstrap, "--list", "--command-config"])
            .arg(&config)
            .output()
            .expect("the tool runs");
        let text =
            format!("{}{}", String::from_utf8_lossy(&out.stdout), String::from_utf8_lossy(&out.stderr));
        assert_eq!(out.status.code(), Some(code), "{text}");
        let expected = if code == 0 { "library" } else { "SaslAuthenticationException" };
        assert!(text.contains(expected), "{text}");
    }
}

/// Followers, the channel to the controller and the quorum's own connections all authenticate.
#[test]
#[ignore = "needs openssl"]
fn a_cluster_works_with_sasl_ssl_on_every_listener() {
    let authority = Authority::new();
    let node = authority.issue("node");
    let login = format!(
        "{PLAIN} required username=\"node\" password=\"{PASSWORD}\" user_node=\"{PASSWORD}\" user_ann=\"{PASSWORD}\";"
    );
    let (store, trusted) = (shown(&node.store), shown(&authority.certificate()));
    let extra = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &login),
        ("listener.name.controller.plain.sasl.jaas.config", &login),
        ("listener.name.plaintext.ssl.client.auth", "required"),
        ("ssl.keystore.location", &store),
        ("ssl.keystore.password", STORE_PASSWORD),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &trusted),
        // Connections log in again while they are in use.
        ("connections.max.reauth.ms", "3000"),
    ];
    let mut cluster = Cluster::start(Target::from_env(), &[Role::Combined; 3], Mode::KRAFT, &extra);
    let settings = [
        ("security.protocol", "SASL_SSL".to_owned()),
        ("sasl.mechanism", "PLAIN".to_owned()),
        ("sasl.jaas.config", format!("{PLAIN} required username=\"ann\" password=\"{PASSWORD}\";")),
        ("ssl.keystore.location", store.clone()),
        ("ssl.keystore.password", STORE_PASSWORD.to_owned()),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", trusted.clone()),
    ];
    let servers = cluster.nodes.iter().map(Node::bootstrap).collect::<Vec<_>>().join(",");
    let builder = Client::builder().bootstrap_servers(servers);
    let set = settings.iter().try_fold(builder, |builder, (key, value)| builder.set(key, value));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _inside = runtime.enter();
    let client = set.expect("known keys").build().expect("a valid configuration");
    runtime.block_on(async {
        let topic = client::NewTopic::new("everywhere", 3, 3);
        let created = client.admin().create_topics(&[topic]).await.expect("an answer");
        created.all().expect("created");
    });
    let producer = client.producer().expect("a producer");
    let write = |from: i32| {
        runtime.block_on(async {
            for number in from..from + 100 {
                let key = number.to_string();
                let record = Record::to("everywhere").key(&key).value("hello");
                producer.send(record).await.expect("a place").await.expect("written by all replicas");
            }
        });
    };
    write(0);
    cluster.node_mut(1).kill();
    write(100);
    cluster.node_mut(1).start();
    write(200);
    for node in &cluster.nodes {
        assert!(!node.output().text(0).contains(PASSWORD), "the log shows a password");
    }
}

/// The answer to a change of a key of this broker.
fn set_key(node: &Node, key: &str, value: &str) -> (i16, String) {
    change_key(node, key, Some(value))
}

/// Without a value, the key is deleted.
fn change_key(node: &Node, key: &str, value: Option<&str>) -> (i16, String) {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let change = AlterableConfig::default()
        .with_name(text(key))
        .with_config_operation(i8::from(value.is_none()))
        .with_value(value.map(text));
    let broker = AlterConfigsResource::default()
        .with_resource_type(4)
        .with_resource_name(text("1"))
        .with_configs(vec![change]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![broker]);
    let answer =
        Wire::connect(&node.bootstrap()).expect("a connection").call(1, &request).expect("an answer");
    let result = &answer.responses[0];
    (result.error_code, result.error_message.as_deref().unwrap_or_default().to_owned())
}

#[test]
#[ignore = "needs openssl"]
fn an_invalid_keystore_update_is_rejected() {
    let secured = secured();
    let key = "listener.name.tls.ssl.keystore.location";
    let (code, reason) = set_key(&secured.node, key, &shown(&secured.ann.store));
    assert!(code == 42 && reason.contains("DistinguishedName does not match"), "{code}: {reason}");
    let (code, reason) = set_key(&secured.node, key, "/no/such/file");
    assert!(code == 42 && reason.contains("/no/such/file"), "{code}: {reason}");
    let next = secured.authority.issue("broker");
    let copy = next.store.with_file_name("next.p12");
    std::fs::copy(&next.store, &copy).expect("a file can be copied");
    assert_eq!(set_key(&secured.node, key, &shown(&copy)), (0, String::new()));
    // Only the file changes now. The old certificate stays, and Apache Kafka gives no error for that.
    std::fs::copy(&secured.ann.store, &copy).expect("a file can be copied");
    let expected = if Target::from_env() == Target::Apache { 0 } else { 42 };
    assert_eq!(set_key(&secured.node, key, &shown(&copy)).0, expected);
    assert_eq!(log_in("confluent-kafka", &secured.way("SSL", None)), "done");
}

/// Broker 1 switches to the new CA while it runs. Node 2, which is its controller and the partition leader, switches
/// with a restart.
#[test]
#[ignore = "needs openssl"]
fn updated_certificates_apply_to_connections_between_nodes() {
    let (old, new, ports) = (Authority::new(), Authority::new(), free_ports::<2>());
    let (old_store, new_store) = (shown(&old.issue("node").store), shown(&new.issue("node").store));
    let (trusted, both) = (shown(&old.certificate()), new.certificate().with_file_name("both.pem"));
    let texts = [&old, &new].map(|one| std::fs::read_to_string(one.certificate()).expect("a certificate"));
    std::fs::write(&both, texts.concat()).expect("a file can be written");
    let extra = [
        ("inter.broker.listener.name", "INSIDE"),
        ("ssl.client.auth", "required"),
        ("ssl.keystore.location", old_store.as_str()),
        ("ssl.keystore.password", STORE_PASSWORD),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", trusted.as_str()),
    ];
    let mut cluster =
        Cluster::prepared(&[Target::from_env(); 2], &[Role::Broker, Role::Combined], Mode::KRAFT, &extra);
    let controller = format!(",CONTROLLER://127.0.0.1:{}", cluster.node(2).controller_port());
    for ((node, port), more) in cluster.nodes.iter().zip(ports).zip(["", controller.as_str()]) {
        node.set(
            "listeners",
            Some(&format!("PLAINTEXT://{},INSIDE://127.0.0.1:{port}{more}", node.bootstrap())),
        );
        node.set("listener.security.protocol.map", Some("PLAINTEXT:PLAINTEXT,INSIDE:SSL,CONTROLLER:SSL"));
    }
    cluster.format();
    cluster.start_all();
    let set = |listener: &str, store: &str, path: &str| {
        set_key(cluster.node(1), &format!("listener.name.{listener}.ssl.{store}.location"), path).0
    };
    assert_eq!(set("controller", "keystore", "/no/such/file"), 42);
    assert_eq!(set("inside", "keystore", &new_store), 42, "no broker trusts it yet");
    assert_eq!(set("inside", "truststore", &shown(&new.certificate())), 42, "no broker would be trusted");
    for listener in ["inside", "controller"] {
        assert_eq!(set(listener, "truststore", &shown(&both)), 0);
    }
    for listener in ["inside", "controller"] {
        assert_eq!(set(listener, "keystore", &new_store), 0);
    }
    let peer = cluster.node_mut(2);
    peer.set("ssl.keystore.location", Some(&new_store));
    peer.set("ssl.truststore.location", Some(&shown(&new.certificate())));
    peer.restart();
    cluster.create_assigned(2, "later", &[&[2, 1]]);
    cluster.produce("later", 0, "hello");
    cluster.wait_identical(&[1, 2], "later", 0);
}

#[test]
#[ignore = "needs openssl"]
fn deleting_a_dynamic_truststore_stops_trusting_its_ca() {
    let (secured, other) = (secured(), Authority::new());
    let mut way = secured.way("SSL", None);
    way.1["key"] = shown(&other.issue("Ann").key).into();
    let key = "listener.name.tls.ssl.truststore.location";
    assert_eq!(set_key(&secured.node, key, &shown(&other.certificate())).0, 0);
    assert_eq!(log_in("ours", &way), "done");
    assert_eq!(change_key(&secured.node, key, None).0, 0);
    assert!(log_in("ours", &way).starts_with("refused"));
    assert_eq!(log_in("ours", &secured.way("SSL", None)), "done");
}

/// Some deployments have no CA. Their truststore contains the certificate of each client.
#[test]
#[ignore = "needs openssl"]
fn a_certificate_signed_by_a_trusted_client_certificate_is_rejected() {
    let mut identities = None;
    let secured = secured_with(|node, authority| {
        let known = authority.issue("Bob");
        node.set("ssl.truststore.location", Some(&shown(&known.certificate)));
        node.set("super.users", Some("User:ANONYMOUS;User:CN=Bob,O=minikafka;User:CN=Root,O=minikafka"));
        identities = Some([known, authority.forge("Bob", "Root")]);
    });
    let [known, forged] = identities.expect("they were made").map(|identity| {
        let mut way = secured.way("SSL", None);
        way.1["key"] = shown(&identity.key).into();
        log_in("ours", &way)
    });
    assert_eq!(known, "done");
    assert!(forged.starts_with("refused"), "{forged}");
}

/// Debian 12 has librdkafka 2.0.2, which repeats its nonce.
#[test]
#[ignore = "needs openssl"]
fn an_old_librdkafka_logs_in_with_scram() {
    let secured = secured();
    let (bootstrap, _) = secured.way("SASL_PLAINTEXT", None);
    let password = format!("sasl.password={PASSWORD}");
    let settings =
        ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=ann", &password];
    let options = settings.iter().flat_map(|setting| ["-X", setting]);
    let out = minikafka_tests::clients::kcat()
        .args(["-L", "-b", &bootstrap])
        .args(options)
        .output()
        .expect("kcat runs");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

#[test]
#[ignore = "needs openssl"]
fn a_client_that_skips_sasl_is_logged() {
    let secured = secured();
    let (bootstrap, _) = secured.way("SASL_PLAINTEXT", None);
    let out = minikafka_tests::clients::kcat()
        .args(["-L", "-m", "1", "-b", &bootstrap])
        .output()
        .expect("kcat runs");
    assert!(!out.status.success());
    let is_it = |line: &str| line.contains("Failed authentication") && line.contains("during SASL handshake");
    secured.node.output().wait(0, Duration::from_secs(30), |line| is_it(line).then_some(())).expect("a line");
}

/// The keystore password comes from a mounted secret.
#[test]
#[ignore = "needs openssl"]
fn large_fetches_over_tls_arrive_intact() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("store"), format!("{STORE_PASSWORD}\n"))
        .expect("a file can be written");
    let secured = secured_with(|node, _| {
        node.set("config.providers", Some("dir"));
        let class = "org.apache.kafka.common.config.provider.DirectoryConfigProvider";
        node.set("config.providers.dir.class", Some(class));
        node.set("ssl.keystore.password", Some(&format!("${{dir:{}:store}}", shown(secrets.path()))));
    });
    let lines: String =
        (0..4000).map(|number| format!("{}\n", format!("{number} ").repeat(1 + number % 700))).collect();
    let file = secrets.path().join("lines");
    std::fs::write(&file, &lines).expect("a file can be written");
    let (bootstrap, _) = secured.way("SASL_SSL", None);
    let (password, authority) =
        (format!("sasl.password={PASSWORD}"), shown(&secured.authority.certificate()));
    let authority = format!("ssl.ca.location={authority}");
    let settings =
        ["security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "sasl.username=ann", &password, &authority];
    let kcat = |words: &[&str]| {
        let mut kcat = minikafka_tests::clients::kcat();
        kcat.args(["-b", &bootstrap, "-t", "large", "-p", "0", "-m", "60"]).args(words);
        let out = kcat.args(settings.iter().flat_map(|setting| ["-X", setting])).output().expect("kcat runs");
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        out.stdout
    };
    kcat(&["-P", "-X", "enable.idempotence=true", "-l", &shown(&file)]);
    assert!(kcat(&["-C", "-e"]) == lines.as_bytes());
    assert!(kcat(&["-C", "-e", "-X", "socket.receive.buffer.bytes=16384"]) == lines.as_bytes());
}

#[test]
#[ignore = "needs openssl"]
fn passwords_never_appear_in_logs_metrics_responses_or_data_files() {
    const OTHERS: [&str; 3] = ["key-of-the-tokens", "set-at-run-time", "only-a-guess"];
    let metrics = format!("127.0.0.1:{}", free_port());
    let mut secured = secured_with(|node, _| {
        node.set("metrics.listener", Some(&format!("http://{metrics}")));
        node.set("delegation.token.secret.key", Some(OTHERS[0]));
    });
    secured.node.stop();
    secured.node.set_log_level("trace");
    secured.node.start();
    let configs = |words: &[&str]| {
        let ran = run_ours(
            "kafka-configs",
            &[&["--bootstrap-server", &secured.node.bootstrap()], words].concat(),
            "",
        );
        assert_eq!(ran.code, 0, "{}", ran.text);
        ran.text
    };
    configs(&[
        "--alter",
        "--user",
        "eve",
        "--add-config",
        &format!("SCRAM-SHA-256=[password={}]", OTHERS[1]),
    ]);
    for mechanism in ["PLAIN", "SCRAM-SHA-256"] {
        let mut way = secured.way("SASL_SSL", Some(mechanism));
        assert_eq!(log_in("ours", &way), "done");
        way.1["password"] = OTHERS[2].into();
        assert!(log_in("ours", &way).starts_with("refused"));
    }
    let (_, refusal) = set_key(&secured.node, "listener.name.tls.ssl.keystore.password", OTHERS[2]);
    let mut shown = vec![
        ("the refusal of a password".to_owned(), refusal),
        ("DescribeConfigs".to_owned(), configs(&["--describe", "--all", "--broker", "1"])),
        ("the users".to_owned(), configs(&["--describe", "--entity-type", "users"])),
        ("the metrics".to_owned(), scrape::get(&metrics, "/metrics").expect("an answer").body),
        ("the log".to_owned(), secured.node.output().text(0)),
    ];
    for file in files_below(&secured.node.data()) {
        let bytes = std::fs::read(&file).unwrap_or_default();
        shown.push((file.display().to_string(), String::from_utf8_lossy(&bytes).into_owned()));
    }
    for (place, text) in shown {
        for secret in OTHERS.iter().chain(&[PASSWORD, STORE_PASSWORD]) {
            assert_eq!(text.lines().find(|line| line.contains(secret)), None, "in {place}");
        }
    }
}

/// Each stranger sends these bytes to a listener, and is silent then.
fn a_crowd_costs_little_and_goes(listener: usize, bytes: &[u8]) {
    const STRANGERS: u64 = 10_000;
    /// Two crowds would need more open files than some machines allow.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock();
    raise_open_files();
    let secured = secured();
    let before = data_kib(secured.node.pid());
    reset_peak(secured.node.pid());
    let mut crowd = Vec::new();
    for _ in 0..STRANGERS {
        let mut stream = TcpStream::connect(("127.0.0.1", secured.ports[listener])).expect("a connection");
        stream.write_all(bytes).expect("the node reads");
        crowd.push(stream);
    }
    let complete = Instant::now();
    assert_eq!(log_in("ours", &secured.way("SASL_SSL", Some("PLAIN"))), "done");
    for mut stream in crowd {
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a socket takes that");
        let _ = stream.read_to_end(&mut Vec::new());
        assert!(complete.elapsed() < Duration::from_secs(20), "a stranger may stay for 10 s");
    }
    let grown = peak_kib(secured.node.pid()).saturating_sub(before);
    println!("{} KiB for each stranger, all gone after {:?}", grown / STRANGERS, complete.elapsed());
    assert!(grown <= 64 * STRANGERS, "{grown} KiB");
}

#[test]
#[ignore = "needs open files"]
fn incomplete_sasl_frames_use_little_memory_and_time_out() {
    const SIZE: usize = 40 * 1024;
    a_crowd_costs_little_and_goes(0, &[&(SIZE as u32).to_be_bytes()[..], &[0; SIZE - 1]].concat());
}

#[test]
#[ignore = "needs open files"]
fn incomplete_tls_handshakes_use_little_memory_and_time_out() {
    const SIZE: usize = 40_000;
    let hello = [&[1, 0][..], &(SIZE as u16).to_be_bytes(), &[0; SIZE - 1]].concat();
    let record = |part: &[u8]| [&[22, 3, 1][..], &(part.len() as u16).to_be_bytes(), part].concat();
    a_crowd_costs_little_and_goes(1, &hello.chunks(16_384).flat_map(record).collect::<Vec<u8>>());
}

/// Creates a topic with our library. Only `ann` may do that.
async fn create_topic(builder: client::ClientBuilder, port: u16) -> Result<(), String> {
    let admin =
        builder.bootstrap_servers(format!("localhost:{port}")).build().map_err(|e| e.to_string())?.admin();
    let created = admin.create_topics(&[client::NewTopic::new(format!("through-{port}"), 1, 1)]).await;
    created.and_then(|created| created.all()).map(drop).map_err(|error| error.to_string())
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn library_logs_in_with_a_properties_file_of_librdkafka_or_with_a_token_callback() {
    let Secured { node: _node, authority, ann, ports: [sasl, tls, both, _] } = secured();
    let from_file = |lines: String| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), format!("ssl.ca.location={}\n{lines}", shown(&authority.certificate())))
            .unwrap();
        client::Client::builder().properties_file(file.path()).unwrap()
    };

    let scram = "security.protocol=sasl_ssl\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=ann\nsasl.password";
    assert!(
        create_topic(from_file(format!("{scram}=wrong")), both)
            .await
            .unwrap_err()
            .contains("invalid credentials")
    );
    assert_eq!(create_topic(from_file(format!("{scram}={PASSWORD}")), both).await, Ok(()));

    let (certificate, key) = (shown(&ann.certificate), shown(&ann.key));
    let mutual = || {
        from_file(format!(
            "security.protocol=ssl\nssl.certificate.location={certificate}\nssl.key.location={key}"
        ))
    };
    let mut without_ciphers = client::rustls::crypto::aws_lc_rs::default_provider();
    without_ciphers.cipher_suites.clear();
    assert!(
        create_topic(mutual().crypto_provider(without_ciphers.into()), tls)
            .await
            .unwrap_err()
            .contains("cipher")
    );
    assert_eq!(create_topic(mutual(), tls).await, Ok(()));

    let expires_at = SystemTime::now() + std::time::Duration::from_secs(3600);
    let token =
        move || async move { Ok::<_, String>(client::OauthToken::new(unsecured_token("ann"), expires_at)) };
    let bearer = from_file("security.protocol=sasl_plaintext".to_owned()).oauth_token(token);
    assert_eq!(create_topic(bearer, sasl).await, Ok(()));
}
