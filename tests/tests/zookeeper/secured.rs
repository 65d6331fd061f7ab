//! Brokers and tools on an ensemble of Apache ZooKeeper that requires TLS, checks passwords and enforces ACLs.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use minikafka_tests::certificates::{Authority, STORE_PASSWORD, shown};
use minikafka_tests::cluster::partition_view;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::wait::{until, wait_for};
use minikafka_tests::wire::{Wire, batch};
use minikafka_tests::zookeeper::ZooKeeper;
use minikafka_tests::{setup, znodes};
use protocol::ErrorCode;
use tempfile::TempDir;

/// Java hashes this password as ISO 8859-1.
const PASSWORD: &str = "s\u{e9}same, ouvre-toi";

/// An ensemble with the files of its clients.
struct Secured {
    zookeeper: ZooKeeper,
    authority: Authority,
    /// The `zookeeper.ssl.*` properties.
    tls: String,
    dir: TempDir,
}

/// In place of a password, runs a command without a JAAS file.
const NO_LOGIN: &str = "";

impl Secured {
    fn start(servers: usize) -> Secured {
        let (authority, dir) = (Authority::new(), TempDir::new().unwrap());
        let zookeeper = ZooKeeper::secured(servers, &authority, ("kafka", PASSWORD));
        let tls = format!(
            "zookeeper.ssl.client.enable=true\nzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty\n\
             zookeeper.ssl.keystore.location={}\nzookeeper.ssl.keystore.password={STORE_PASSWORD}\n\
             zookeeper.ssl.truststore.location={}\n",
            shown(&authority.issue("broker").store),
            shown(&authority.certificate()),
        );
        fs::write(dir.path().join("tls.properties"), &tls).unwrap();
        Secured { zookeeper, authority, tls, dir }
    }

    /// The option that names a JAAS file with this password.
    fn login(&self, password: &str) -> String {
        let file = self.dir.path().join(format!("{}.jaas", password.len()));
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
        fs::write(
            &file,
            format!("Client {{ {module} required username=\"kafka\" password=\"{password}\"; }};"),
        )
        .unwrap();
        format!("-Djava.security.auth.login.config={}", file.display())
    }

    /// A broker with TLS, a login and ACLs. It is not started.
    fn broker(&self, target: Target, chroot: &str, id: usize) -> Node {
        let (dir, port) = (self.dir.path().join(format!("{}-{id}", &chroot[1..])), free_port());
        let text = format!(
            "broker.id={id}\nlisteners=PLAINTEXT://127.0.0.1:{port}\nlog.dirs={}\noffsets.topic.replication.factor=1\n\
             authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:ANONYMOUS\n\
             zookeeper.connect={}{chroot}\nzookeeper.set.acl=true\nzookeeper.connection.timeout.ms=60000\n{}",
            shown(&dir.join("data")),
            self.zookeeper.secure_address(),
            self.tls
        );

        let mut node = Node::member(target, &dir, &text, port, free_port());
        node.use_zookeeper(self.zookeeper.znodes(chroot), id);
        node.set_system_properties(&self.login(PASSWORD));
        node
    }

    /// Runs a command of minikafka with a password. `ZK` stands for the servers, and `TLS` for the file with the properties.
    fn run(&self, password: &str, line: &str) -> Result<String, String> {
        let line = line.replace("ZK", &self.zookeeper.secure_address());
        let mut command = Command::new(setup::minikafka());
        command.args(line.split(' ').map(|word| if word == "TLS" { "tls.properties" } else { word }));

        if password != NO_LOGIN {
            command.env("KAFKA_OPTS", self.login(password));
        }

        let output = command.current_dir(&self.dir).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    /// Makes a broker write each kind of znode.
    fn write_metadata(&self, broker: &Node) {
        let mut wire = Wire::connect(&broker.bootstrap()).unwrap();
        wait_for("the topic is created", || wire.create_topic("t", 1).unwrap() == ErrorCode::NONE);
        wait_for("a producer id is assigned", || wire.init_producer_id().unwrap().error_code == 0);

        for line in [
            "kafka-configs --alter --user ann --add-config SCRAM-SHA-256=[password=secret]",
            "kafka-configs --alter --client app --add-config producer_byte_rate=1000",
            "kafka-configs --alter --broker-defaults --add-config log.cleaner.threads=2",
            "kafka-acls --add --allow-principal User:ann --operation Read --topic t",
            "kafka-acls --add --allow-principal User:ann --operation Read --group g --resource-pattern-type prefixed",
        ] {
            self.run(PASSWORD, &format!("{line} --bootstrap-server {}", broker.bootstrap())).unwrap();
        }
    }

    /// The ACL of the chroot, and of each znode below it.
    fn acls(&self, chroot: &str) -> BTreeMap<String, Vec<String>> {
        let mut znodes = self.zookeeper.znodes(chroot).with_digest(znodes::SUPER_USER);
        let paths = znodes.tree().into_keys().chain([String::new()]);
        paths.filter_map(|path| Some((path.clone(), znodes.acl(&path)?))).collect()
    }
}

/// The output of a broker that exits during its startup.
fn failure(mut broker: Node) -> String {
    broker.set("zookeeper.connection.timeout.ms", Some("5000"));
    let (code, output) = broker.try_start().unwrap_err();
    assert!(code == Some(1) && !output.contains("ouvre-toi"), "{code:?}: {output}");
    output
}

fn produce(broker: &Node, topic: &str) {
    let mut wire = Wire::connect(&broker.bootstrap()).unwrap();
    wait_for("a record is written", || wire.produce(topic, 0, batch(&["a"])).unwrap().0 == ErrorCode::NONE);
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn znodes_get_the_acls_of_kafka_3_9_and_both_brokers_share_a_cluster() {
    let mut secured = Secured::start(3);
    let mut apache = secured.broker(Target::Apache, "/apache", 1).started();
    let alone = secured.broker(Target::Ours, "/ours", 1).started();

    // Whoever creates a znode first decides about its ACL.
    let at_startup = secured.acls("/ours");
    let missing = secured.acls("/apache").into_keys().filter(|path| !at_startup.contains_key(path));
    assert_eq!(Vec::from_iter(missing), [""; 0]);

    secured.write_metadata(&apache);
    secured.write_metadata(&alone);

    let (theirs, mut ours) = (secured.acls("/apache"), secured.acls("/ours"));
    ours.retain(|path, _| theirs.contains_key(path));
    for path in
        ["", "/controller", "/config/users/ann", "/kafka-acl/Topic/t", "/brokers/topics/t/partitions/0/state"]
    {
        assert!(ours.contains_key(path), "{path}");
    }
    assert_eq!(ours, theirs.into_iter().filter(|(path, _)| ours.contains_key(path)).collect());

    // Each broker must be able to change what the other one has created.
    let mut beside = secured.broker(Target::Ours, "/apache", 2).started();
    let create =
        format!("kafka-topics --bootstrap-server {} --create --replica-assignment", beside.bootstrap());
    secured.run(PASSWORD, &format!("{create} 1:2 --topic theirs")).unwrap();
    apache.stop();
    produce(&beside, "theirs");

    let leader = secured.zookeeper.leader().unwrap();
    secured.zookeeper.kill(leader);
    secured.run(PASSWORD, &format!("{create} 2:1 --topic ours")).unwrap();
    apache.start();
    let mut wire = Wire::connect(&apache.bootstrap()).unwrap();
    until("Kafka is in sync", || partition_view(&mut wire, "ours", 0).filter(|view| view.isr.len() == 2));
    beside.stop();
    produce(&apache, "ours");
}

#[test]
#[ignore = "needs Java"]
fn wrong_password_or_certificate_or_an_unreadable_znode_is_named() {
    let secured = Secured::start(1);
    let broker = || secured.broker(Target::Ours, "/kafka", 1);

    let mut mistyped = broker();
    mistyped.set_system_properties(&secured.login("wrong"));
    assert!(failure(mistyped).contains("has rejected the SASL login of user kafka"));

    let (stranger, suspicious) = (Authority::new(), broker());
    suspicious.set("zookeeper.ssl.truststore.location", Some(&shown(&stranger.certificate())));
    assert!(failure(suspicious).contains("invalid peer certificate"));

    let unknown = broker();
    unknown.set("zookeeper.ssl.keystore.location", Some(&shown(&stranger.issue("broker").store)));
    assert!(failure(unknown).to_lowercase().contains("certificate"));

    let plain = broker();
    plain.set("zookeeper.ssl.client.enable", None);
    assert!(failure(plain).contains("expects TLS"));

    secured.write_metadata(&broker().started());
    let mut znodes = secured.zookeeper.znodes("/kafka").with_digest(znodes::SUPER_USER);
    znodes.give_to("/config/users/ann", "somebody");
    assert!(failure(broker()).contains("not authorized to access /kafka/config/users/ann"));
}

#[test]
#[ignore = "needs Java"]
fn znode_of_another_identity_fails_only_the_requests_that_need_it() {
    let secured = Secured::start(1);
    let broker = secured.broker(Target::Ours, "/kafka", 1).started();
    secured.write_metadata(&broker);
    let mut znodes = secured.zookeeper.znodes("/kafka").with_digest(znodes::SUPER_USER);
    assert!(znodes.get("/kafka-acl-extended/prefixed/Topic").is_some(), "anyone could create it");
    let tool =
        |line: &str| secured.run(PASSWORD, &format!("{line} --bootstrap-server {}", broker.bootstrap()));

    znodes.give_to("/config/users/ann", "somebody");
    znodes.create("/config/changes/config_change_9999999999", r#"{"version":2,"entity_path":"users/ann"}"#);
    let denied = |line: &str| line.contains("not authorized to read /config/users/ann").then_some(());
    broker.output().wait(0, WAIT_TIMEOUT, denied).unwrap();
    tool("kafka-acls --remove --force --allow-principal User:ann --operation Read --topic t").unwrap();
    assert!(!tool("kafka-acls --list --topic t").unwrap().contains("ann"));
    assert_eq!(znodes.get("/controller_epoch").unwrap().data.as_deref(), Some("1"));

    znodes.give_to("/kafka-acl/Group", "somebody");
    let refusal = tool("kafka-acls --add --allow-principal User:ann --operation Read --group h").unwrap_err();
    assert!(refusal.contains("does not let the controller"), "{refusal}");
    tool("kafka-topics --create --topic afterwards").unwrap();
}

#[test]
#[ignore = "needs Java"]
fn rejected_login_stops_a_broker_even_if_the_server_admits_anonymous_clients() {
    let secured = Secured::start(1);
    let mut broker = secured.broker(Target::Ours, "/kafka", 1);
    broker.set("zookeeper.set.acl", None);
    broker.set_system_properties(&secured.login("wrong"));

    assert!(failure(broker).contains("has rejected the SASL login of user kafka"));
}

#[test]
#[ignore = "needs Java"]
fn tools_and_migrate_use_tls_and_the_login() {
    let secured = Secured::start(1);
    let scram = "--alter --user bob --add-config SCRAM-SHA-512=[password=secret]";
    let acl = "--add --allow-principal User:bob --operation Read --topic t";
    for line in [
        format!("kafka-configs --zookeeper ZK/kafka --zk-tls-config-file TLS {scram}"),
        format!(
            "kafka-acls --authorizer-properties zookeeper.connect=ZK/kafka --zk-tls-config-file TLS {acl}"
        ),
    ] {
        secured.run(PASSWORD, &line).unwrap();
    }
    let acls = secured.acls("/kafka");
    assert!(acls["/config/users/bob"].contains(&"sasl:kafka:31".to_owned()), "{acls:?}");
    assert!(!acls["/config/users/bob"].iter().any(|entry| entry.starts_with("world")), "{acls:?}");
    assert!(acls["/kafka-acl/Topic/t"].contains(&"world:anyone:1".to_owned()), "{acls:?}");

    let shell = "zookeeper-shell ZK -zk-tls-config-file TLS get /kafka/config/users/bob";
    assert!(secured.run(PASSWORD, shell).unwrap().contains("SCRAM-SHA-512"));
    let anonymous = format!("zookeeper-shell {} get /kafka/config/users/bob", secured.zookeeper.address());
    assert!(secured.run(NO_LOGIN, &anonymous).unwrap_err().contains("Insufficient permission"));
    let rejected = secured.run("wrong", &anonymous).unwrap_err();
    assert!(rejected.contains("login"), "{rejected}");

    // The same certificate as a PEM file, whose type follows from its name.
    let mut broker = secured.broker(Target::Ours, "/kafka", 1);
    broker.set(
        "zookeeper.ssl.keystore.location",
        Some(&shown(&pem_keystore(&secured.authority, secured.dir.path()))),
    );
    broker.set("zookeeper.ssl.keystore.password", None);
    broker.start();
    secured.write_metadata(&broker);
    broker.stop();

    let controller = format!("127.0.0.1:{}", broker.controller_port());
    for (key, value) in [
        ("process.roles", "broker,controller"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.voters", &format!("1@{controller}")),
        ("listeners", &format!("PLAINTEXT://{},CONTROLLER://{controller}", broker.bootstrap())),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ] {
        broker.set(key, Some(value));
    }
    secured.run(PASSWORD, &format!("migrate --zookeeper ZK/kafka --config {}", broker.config())).unwrap();
    broker.start();
    let users =
        format!("kafka-configs --describe --entity-type users --bootstrap-server {}", broker.bootstrap());
    assert!(secured.run(PASSWORD, &users).unwrap().contains("'bob'"));
}

fn pem_keystore(authority: &Authority, dir: &Path) -> PathBuf {
    let (identity, path) = (authority.issue("broker"), dir.join("keystore.pem"));
    fs::write(&path, [identity.key, identity.certificate].map(|file| fs::read(file).unwrap()).concat())
        .unwrap();
    path
}
