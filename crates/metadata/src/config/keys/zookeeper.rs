//! Keys of Apache Kafka 3.9 that Kafka 4 has removed or changed. They take effect only in ZooKeeper mode.
//!
//! Names, types, defaults and rules are those of Apache Kafka 3.9. Keys are sorted by name.

use super::super::def::{Check, ConfigDef, boolean, int, list, long, password, same, short, string};
use super::CLASSES;

const OLD_RECORDS: &str = "records are always stored in the current format";
const NO_REVOCATION: &str =
    "Must be false with TLS to ZooKeeper, because certificate revocation is not checked.";
const STORE_TYPE: &str = "JKS, PKCS12 or PEM. Defaults to PEM for a file named *.pem.";

pub(super) const KEYS: &[ConfigDef] = &[
    boolean("alter.config.policy.kraft.compatibility.enable").or("false"),
    boolean("auto.include.jmx.reporter").or("true"),
    boolean("broker.id.generation.enable")
        .or("true")
        .does("Whether a broker without a broker.id generates one through ZooKeeper."),
    string("control.plane.listener.name").does(
        "Listener for requests between the controller and brokers. Defaults to inter.broker.listener.name.",
    ),
    int("controlled.shutdown.max.retries")
        .or("3")
        .does("How many times a broker attempts a controlled shutdown before it stops anyway."),
    long("controlled.shutdown.retry.backoff.ms")
        .or("5000")
        .does("Backoff between controlled shutdown attempts."),
    password("delegation.token.master.key").does("The name of delegation.token.secret.key before Kafka 2.8."),
    boolean("eligible.leader.replicas.enable").or("false"),
    short("group.share.max.groups").or("10").between(1, 100),
    string("inter.broker.protocol.version")
        .or("3.9-IV0")
        .does("Protocol version between brokers, from 3.0 to 3.9. Set it to the version of the oldest broker."),
    int("leader.imbalance.per.broker.percentage").or("10"),
    boolean("log.message.downconversion.enable").or("true").cluster_wide().does("Default for the topic property message.downconversion.enable."),
    string("log.message.format.version").or("3.0-IV1").check(Check::KafkaVersion),
    long("log.message.timestamp.difference.max.ms")
        .or("9223372036854775807")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property message.timestamp.difference.max.ms."),
    short("offsets.commit.required.acks").or("-1"),
    string("password.encoder.cipher.algorithm").or("AES/CBC/PKCS5Padding"),
    int("password.encoder.iterations").or("4096").at_least(1024),
    int("password.encoder.key.length").or("128").at_least(8),
    string("password.encoder.keyfactory.algorithm"),
    password("password.encoder.old.secret"),
    password("password.encoder.secret"),
    int("reserved.broker.max.id")
        .or("1000")
        .at_least(0)
        .does("Highest broker.id that can be configured. Generated IDs start above it."),
    string("zookeeper.clientCnxnSocket").lacks(CLASSES),
    string("zookeeper.connect").does(
        "ZooKeeper connection string, as host:port,host:port/chroot. Selects ZooKeeper mode unless \
         process.roles is set.",
    ),
    int("zookeeper.connection.timeout.ms").does(
        "How long a starting broker waits for ZooKeeper before it exits. Defaults to zookeeper.session.timeout.ms.",
    ),
    int("zookeeper.max.in.flight.requests").or("10").at_least(1),
    boolean("zookeeper.metadata.migration.enable").or("false"),
    int("zookeeper.session.timeout.ms")
        .or("18000")
        .does("ZooKeeper session timeout. When its session expires, a broker is unregistered and new leaders \
             are elected."),
    boolean("zookeeper.set.acl")
        .or("false")
        .does("Whether new znodes get an ACL that lets only this broker's ZooKeeper identity change them."),
    list("zookeeper.ssl.cipher.suites").does("Cipher suites for TLS to ZooKeeper."),
    boolean("zookeeper.ssl.client.enable").or("false").does("Whether connections to ZooKeeper use TLS."),
    boolean("zookeeper.ssl.crl.enable").or("false").does(NO_REVOCATION),
    list("zookeeper.ssl.enabled.protocols").does("TLS versions for ZooKeeper: TLSv1.2, TLSv1.3 or both."),
    string("zookeeper.ssl.endpoint.identification.algorithm")
        .or("HTTPS")
        .does("HTTPS checks that a ZooKeeper server's certificate has its name. An empty value disables the check."),
    string("zookeeper.ssl.keystore.location").does("Keystore with the client certificate for ZooKeeper."),
    password("zookeeper.ssl.keystore.password").does("Password of that keystore, and of its key."),
    string("zookeeper.ssl.keystore.type").does(STORE_TYPE),
    boolean("zookeeper.ssl.ocsp.enable").or("false").does(NO_REVOCATION),
    string("zookeeper.ssl.protocol")
        .or("TLSv1.2")
        .does("The oldest TLS version for ZooKeeper, unless zookeeper.ssl.enabled.protocols is set."),
    string("zookeeper.ssl.truststore.location")
        .does("Truststore for the certificates of ZooKeeper servers. Defaults to the system's CAs."),
    password("zookeeper.ssl.truststore.password").does("Password of that truststore."),
    string("zookeeper.ssl.truststore.type").does(STORE_TYPE),
];

/// The Kafka 3.9 definitions of broker keys that Kafka 4 defines differently.
pub(super) const CHANGED: &[ConfigDef] = &[
    string("advertised.listeners").per_broker().does(
        "Addresses that clients and other brokers use to connect, one per listener. Defaults to listeners.",
    ),
    long("log.message.timestamp.after.max.ms")
        .or("9223372036854775807")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property message.timestamp.after.max.ms."),
    int("log.segment.bytes")
        .or("1073741824")
        .at_least(SMALLEST_SEGMENT)
        .cluster_wide()
        .does("Default for the topic property segment.bytes. The minimum is 14 bytes."),
];

const SMALLEST_SEGMENT: i64 = 14;
const ONLY_KRAFT: &str = "It is invalid to set `remote.log.delete.on.disable` or `remote.log.copy.disable` under \
                          Zookeeper's mode.";

/// The Kafka 3.9 definitions of topic keys that Kafka 4 removed or defines differently.
pub(super) const TOPIC: &[ConfigDef] = &[
    boolean("message.downconversion.enable")
        .or("true")
        .does("Whether records are down-converted for consumers that only support message formats 0 and 1.")
        .falls_back_to(&[same("log.message.downconversion.enable")]),
    string("message.format.version")
        .or("3.0-IV1")
        .check(Check::KafkaVersion)
        .idle(OLD_RECORDS)
        .falls_back_to(&[same("log.message.format.version")]),
    long("message.timestamp.after.max.ms")
        .or("9223372036854775807")
        .at_least(0)
        .succeeds("message.timestamp.difference.max.ms")
        .does("How far a record's timestamp can be ahead of the broker's clock.")
        .falls_back_to(&[same("log.message.timestamp.after.max.ms")]),
    long("message.timestamp.before.max.ms")
        .or("9223372036854775807")
        .at_least(0)
        .succeeds("message.timestamp.difference.max.ms")
        .does("How far a record's timestamp can be behind the broker's clock.")
        .falls_back_to(&[same("log.message.timestamp.before.max.ms")]),
    long("message.timestamp.difference.max.ms")
        .or("9223372036854775807")
        .at_least(0)
        .does(
            "How far a record's timestamp can differ from the broker's clock, unless \
             message.timestamp.after.max.ms or message.timestamp.before.max.ms is set.",
        )
        .falls_back_to(&[same("log.message.timestamp.difference.max.ms")]),
    boolean("remote.log.copy.disable").or("false").check(Check::OnlyFalse(ONLY_KRAFT)),
    boolean("remote.log.delete.on.disable").or("false").check(Check::OnlyFalse(ONLY_KRAFT)),
    int("segment.bytes")
        .or("1073741824")
        .at_least(SMALLEST_SEGMENT)
        .does("Size at which the log rolls a new segment. The minimum is 14 bytes.")
        .falls_back_to(&[same("log.segment.bytes")]),
];
