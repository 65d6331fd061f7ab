//! The suites: where they come from, which node they need, and how they run.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use minikafka_tests::node::{self, Node, Target};
use minikafka_tests::setup;

use crate::outcome::{self, TestOutcome};
use crate::{apache_kafka, directory, librdkafka, ours, python, selection};

/// The longest time for a suite.
const LIMIT_SECONDS: &str = "2400";
/// The address of the node, if the suite does not choose one.
const ADDRESS: &str = "localhost:9092";
const CONTROLLER: &str = "localhost:9094";
/// The listener that the suites of kafka-go and franz-go log in at.
const SASL_ADDRESS: &str = "localhost:9093";

/// A test suite of another project.
pub(crate) struct Suite {
    /// The name of the suite, and of its folder in the test setup.
    pub(crate) name: &'static str,
    /// The tests that are run.
    pub(crate) what: &'static str,
    /// The environment variable with the path of a checkout, if no registry has the tests.
    pub(crate) checkout: Option<&'static str>,
    /// Additional properties of the node, if the runner starts it.
    pub(crate) node: &'static [(&'static str, &'static str)],
    pub(crate) run: fn(&Suite) -> Vec<TestOutcome>,
}

/// All suites, in the order in which they run.
pub(crate) const SUITES: &[Suite] = &[
    Suite {
        name: "kafka-python",
        what: "kafka-python 3.0.13, `test/integration`",
        checkout: None,
        node: &[],
        run: python::kafka_python,
    },
    Suite { name: "rdkafka", what: "rdkafka 0.40.0, all tests", checkout: None, node: &[], run: rdkafka },
    Suite {
        name: "kafka-go",
        what: "segmentio/kafka-go 0.4.51, all packages",
        checkout: None,
        // These are the settings and the users in the suite's own configuration of Kafka.
        node: &[
            ("num.partitions", "1"),
            ("message.max.bytes", "200000000"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
            (
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            ),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
            (
                "listener.name.sasl.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required user_adminplain=\"admin-secret\";",
            ),
            (
                "listener.name.sasl.scram-sha-256.sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            ),
            (
                "listener.name.sasl.scram-sha-512.sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            ),
        ],
        run: kafka_go,
    },
    Suite {
        name: "librdkafka",
        what: "librdkafka 2.16.0, the tests that use a broker, with both group protocols",
        checkout: None,
        node: &[
            ("num.partitions", "4"),
            ("default.replication.factor", "3"),
            ("offsets.topic.replication.factor", "3"),
            ("group.initial.rebalance.delay.ms", "3000"),
            ("group.share.min.record.lock.duration.ms", "1000"),
            ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
            // The controllers need a super user to elect a leader, and the tests need a client that ACLs apply to.
            ("super.users", "User:admin"),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            (
                "listener.name.controller.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin password=b user_admin=b;",
            ),
        ],
        run: librdkafka::run,
    },
    Suite {
        name: "franz-go",
        what: "franz-go 1.22.2, `pkg/kgo`",
        checkout: None,
        node: &[
            ("num.partitions", "1"),
            ("group.share.delivery.count.limit", "10"),
            (
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            ),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
            (
                "listener.name.sasl.scram-sha-256.sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            ),
        ],
        run: franz_go,
    },
    Suite {
        name: "sarama",
        what: "sarama 1.61.1, the functional tests",
        checkout: None,
        node: &[],
        run: sarama,
    },
    Suite {
        name: "aiokafka",
        what: "aiokafka 0.15.0, the tests that talk to a broker",
        checkout: Some("MINIKAFKA_COMPAT_AIOKAFKA"),
        node: &[],
        run: python::aiokafka,
    },
    Suite {
        name: "confluent",
        what: "confluent-kafka-python 2.17.0, `tests/integration/{admin,consumer,producer}`",
        checkout: Some("MINIKAFKA_COMPAT_CONFLUENT"),
        node: &[
            ("num.partitions", "4"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS"),
        ],
        run: python::confluent,
    },
    Suite {
        name: "kafka",
        what: "Apache Kafka 4.4.0 and 4.3.1, integration tests of clients and requests",
        checkout: None,
        node: &[],
        run: apache_kafka::clients,
    },
    Suite {
        name: "kafka-admin",
        what: "Apache Kafka 4.4.0 and 4.3.1, integration tests of administration, tools and restarts",
        checkout: None,
        node: &[],
        run: apache_kafka::admin,
    },
    Suite {
        name: "kafka-security",
        what: "Apache Kafka 4.4.0 and 4.3.1, integration tests of TLS, SASL, ACLs and quotas",
        checkout: None,
        node: &[],
        run: apache_kafka::security,
    },
    Suite {
        name: "kafka-streams",
        what: "Apache Kafka 4.3.1, integration tests of Kafka Streams",
        checkout: None,
        node: &[],
        run: apache_kafka::streams,
    },
];

impl Suite {
    /// Why the suite cannot run; `None` if it can.
    pub(crate) fn missing(&self) -> Option<String> {
        match self.checkout {
            Some(variable) if std::env::var_os(variable).is_none() => {
                Some(format!("{variable} does not name a checkout of its repository"))
            }
            _ => None,
        }
    }

    /// The sources of the suite. They are a copy that may be changed.
    pub(crate) fn sources(&self) -> PathBuf {
        setup::fetched(&format!("compat/{}", self.name))
    }

    /// A new node at [`ADDRESS`].
    pub(crate) fn node(&self) -> Node {
        self.node_with("", &[])
    }

    /// The same with additional `listeners`, each with a comma at its end, and with SCRAM users.
    fn node_with(&self, listeners: &str, users: &[&str]) -> Node {
        let node = Node::prepared(Target::from_env(), &[]);
        let listeners = format!("PLAINTEXT://{ADDRESS},{listeners}CONTROLLER://{CONTROLLER}");
        node.set("listeners", Some(&listeners));
        node.set("advertised.listeners", Some(&listeners));
        node.set("controller.quorum.bootstrap.servers", Some(CONTROLLER));
        for (key, value) in self.node {
            node.set(key, Some(value));
        }
        let mut options = vec!["--standalone"];
        options.extend(users.iter().flat_map(|user| ["--add-scram", user]));
        node.format_as(&options);
        node.started()
    }
}

/// Runs a command in `dir`, with the variables for the scripts in `kafka-home`. Writes its output to the log `name`, and
/// returns it. Failed tests are not an error here.
pub(crate) fn logged(name: &str, dir: &Path, env: &[(&str, &str)], words: &[&str]) -> String {
    let path = directory().join(format!("{name}.log"));
    let log = File::create(&path).expect("the log can be made");
    let status = Command::new("timeout")
        .args(["--kill-after=10", LIMIT_SECONDS])
        .args(words)
        .current_dir(dir)
        .env("KAFKA_ROOT", ours("kafka-home"))
        .env("KAFKA_PATH", ours("kafka-home"))
        .env("MINIKAFKA_BIN", setup::minikafka())
        .env("MINIKAFKA_JAVA", node::java(setup::NEW_KAFKA).join(" "))
        .env("MINIKAFKA_COMPAT_TARGET", if Target::from_env() == Target::Ours { "ours" } else { "apache" })
        .envs(env.iter().copied())
        .stdout(log.try_clone().expect("a file handle can be cloned"))
        .stderr(log)
        .status()
        .unwrap_or_else(|e| panic!("{words:?} cannot be run: {e}"));
    if !status.success() {
        println!("{name}: {status}, {}", path.display());
    }
    String::from_utf8_lossy(&std::fs::read(&path).expect("the log can be read")).into_owned()
}

fn rdkafka(suite: &Suite) -> Vec<TestOutcome> {
    let mut node = suite.node();
    let target = setup::fetched("compat/rdkafka-target").display().to_string();
    let env = [
        ("KAFKA_HOST", ADDRESS),
        ("KAFKA_VERSION", setup::KAFKA),
        ("CARGO_TARGET_DIR", target.as_str()),
        // The same settings as in the build, so that nothing is compiled again.
        ("CARGO_PROFILE_DEV_DEBUG", "0"),
        ("RUST_LOG", "off"),
        ("RUST_BACKTRACE", "0"),
    ];
    let words = ["cargo", "test", "--offline", "--tests", "--no-fail-fast", "--", "--test-threads=4"];
    let text = logged(suite.name, &suite.sources(), &env, &words);
    node.stop();
    outcome::of_libtest(&text)
}

fn kafka_go(suite: &Suite) -> Vec<TestOutcome> {
    let users = [
        "SCRAM-SHA-256=[name=adminscram256,password=admin-secret-256]",
        "SCRAM-SHA-512=[name=adminscram512,password=admin-secret-512]",
    ];
    let mut node = suite.node_with(&format!("SASL://{SASL_ADDRESS},"), &users);

    // These tests call a nil function in their helper `getOffsets`. The panic would end all other tests of the package.
    let skip = "-skip=TestReaderConsumerGroup/(verify_offset_committed|consumer_group_commits_on_close)";
    let env = [("KAFKA_VERSION", setup::KAFKA)];
    let outcomes = go_test(suite, "github.com/segmentio/kafka-go", &env, &[skip, "./..."]);
    node.stop();
    outcomes
}

/// The node and the variables are those of the project's own CI.
fn franz_go(suite: &Suite) -> Vec<TestOutcome> {
    let mut node =
        suite.node_with(&format!("SASL://{SASL_ADDRESS},"), &["SCRAM-SHA-256=[name=user,password=secret]"]);
    let env = [
        ("KGO_SEEDS", ADDRESS),
        ("KGO_TEST_RF", "1"),
        ("KGO_TEST_SCRAM_SEEDS", SASL_ADDRESS),
        ("KGO_TEST_SCRAM", "user:secret"),
    ];
    let outcomes = go_test(suite, "github.com/twmb/franz-go/pkg/kgo", &env, &["./pkg/kgo"]);
    node.stop();
    outcomes
}

/// The suite starts five brokers and Toxiproxy with `docker compose`. Our script `sarama/docker` replaces that command.
fn sarama(suite: &Suite) -> Vec<TestOutcome> {
    let dir = directory().join(suite.name).display().to_string();
    let toxiproxy = setup::fetched("compat/toxiproxy/server").display().to_string();
    let env = [("KAFKA_VERSION", setup::NEW_KAFKA), ("CLUSTER_DIR", &dir), ("TOXIPROXY", &toxiproxy)];
    // The package has the unit tests too, and only the file names tell them apart.
    let files = std::fs::read_dir(suite.sources()).expect("the sources can be listed").flatten();
    let functional = files.filter(|file| file.file_name().to_string_lossy().starts_with("functional_"));
    let text: String =
        functional.map(|file| std::fs::read_to_string(file.path()).expect("a source file")).collect();
    let names: Vec<&str> =
        text.lines().filter_map(|line| line.strip_prefix("func Test")?.split('(').next()).collect();
    let run = format!("-run=^Test({})$", names.join("|"));
    let outcomes = go_test(suite, "github.com/IBM/sarama", &env, &["-tags=functional", &run, "."]);
    // A panic skips the suite's own cleanup.
    let down = Command::new(ours("sarama/docker")).args(["compose", "down"]).envs(env).status();
    assert!(down.is_ok_and(|status| status.success()), "the brokers can be stopped");
    outcomes
}

/// Runs `go test`, one package at a time, because they share the cluster. Our scripts for the suite come first on the path.
fn go_test(suite: &Suite, module: &str, env: &[(&str, &str)], arguments: &[&str]) -> Vec<TestOutcome> {
    // `cargo xtask setup` installs Go there if the one on the path is missing or too old.
    let tools = setup::target().join("test-setup/go-tools/bin");
    let path = std::env::var("PATH").unwrap_or_default();
    let path = format!("{}:{}:{path}", ours(suite.name).display(), tools.display());
    let env = [&[("GOFLAGS", "-mod=mod"), ("GOPROXY", "off"), ("PATH", path.as_str())], env].concat();
    let mut words =
        vec!["go", "test", "-json", "-count=1", "-p=1", "-timeout=35m", "-vet=off", "-gcflags=-N -l"];
    words.extend(arguments);
    let only = selection();
    if !only.is_empty() {
        words.extend(["-run", &only]);
    }
    outcome::of_go(&logged(suite.name, &suite.sources(), &env, &words), module)
}
