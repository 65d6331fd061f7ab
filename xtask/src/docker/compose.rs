//! Starts the compose files of `docker/`, and those that people have: only the name of the image is new in them.
//!
//! A client writes and reads from the host, and another one in the network of the containers. Then every container has to be
//! healthy, or has ended with success.

use std::time::{Duration, Instant};

use super::client::Client;
use super::engine::{PROJECT, wait};
use super::{Docker, Extent, promises};
use crate::shell::Failed;

/// The longest time until all health checks have succeeded.
const HEALTH: Duration = Duration::from_secs(60);

/// A compose file, and the addresses of its brokers. There are no addresses where the file gives clients none that they can
/// use.
struct File {
    path: &'static str,
    /// For clients on the host.
    host: Option<&'static str>,
    /// For clients in the network of the containers.
    inside: Option<&'static str>,
    /// How clients log in: options of kcat.
    login: &'static str,
    extent: Extent,
}

const fn file(
    path: &'static str,
    host: Option<&'static str>,
    inside: Option<&'static str>,
    extent: Extent,
) -> File {
    File { path, host, inside, login: "", extent }
}

const LOCAL: Option<&str> = Some("localhost:9092");
const CLUSTER: Option<&str> = Some("localhost:19092,localhost:29092,localhost:31092");

/// The user of the compose files that have some.
const SASL: &str = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN \
                    -X sasl.username=admin -X sasl.password=admin-secret";
/// The same user with TLS. The certificate is in the mounted folder, where clients in other containers cannot read it.
const SASL_SSL: &str = "-X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN -X sasl.username=admin \
                        -X sasl.password=admin-secret -X enable.ssl.certificate.verification=false";

/// The files.
const FILES: [File; 20] = [
    file("docker/compose.yml", LOCAL, Some("kafka:19092"), Extent::Quick),
    file("docker/compose.schema-registry.yml", LOCAL, None, Extent::Quick),
    file("docker/compose.kraft.yml", CLUSTER, Some("broker-1:9092"), Extent::Quick),
    file("docker/compose.zookeeper.yml", CLUSTER, Some("broker-1:9092"), Extent::Full),
    file("docker/tests/compose/01-apache-single.yml", LOCAL, Some("broker:19092"), Extent::Full),
    file(
        "docker/tests/compose/02-apache-cluster.yml",
        Some("localhost:29092"),
        Some("kafka-2:19092"),
        Extent::Full,
    ),
    file("docker/tests/compose/03-confluent-kraft.yml", LOCAL, Some("broker:29092"), Extent::Full),
    file("docker/tests/compose/04-conduktor-zookeeper.yml", LOCAL, Some("kafka1:19092"), Extent::Quick),
    file("docker/tests/compose/05-sentry.yml", None, Some("kafka:9092"), Extent::Full),
    file("docker/tests/compose/06-bitnami-kraft.yml", LOCAL, Some("kafka:9092"), Extent::Full),
    file("docker/tests/compose/07-bitnami-zookeeper.yml", LOCAL, None, Extent::Full),
    file("docker/tests/compose/08-wurstmeister.yml", LOCAL, None, Extent::Full),
    file("docker/tests/compose/09-kafka-ui.yml", LOCAL, Some("kafka0:29092"), Extent::Full),
    File {
        login: SASL,
        ..file(
            "docker/tests/compose/10-apache-sasl.yml",
            Some("localhost:9094"),
            Some("broker:19094"),
            Extent::Full,
        )
    },
    file("docker/tests/compose/11-debezium.yml", None, Some("kafka:9092"), Extent::Full),
    file("docker/tests/compose/12-akhq.yml", None, Some("kafka:9092"), Extent::Full),
    File {
        login: SASL,
        ..file("docker/tests/compose/13-bitnami-sasl.yml", LOCAL, Some("kafka:19092"), Extent::Full)
    },
    File {
        login: SASL_SSL,
        ..file(
            "docker/tests/compose/14-confluent-tls.yml",
            Some("localhost:9094"),
            Some("broker:19094"),
            Extent::Full,
        )
    },
    file(
        "docker/tests/compose/15-redpanda.yml",
        Some("localhost:19092"),
        Some("redpanda:9092"),
        Extent::Quick,
    ),
    file("docker/tests/compose/16-strimzi.yml", LOCAL, Some("kafka:29092"), Extent::Quick),
];

/// Starts each file, uses it, and removes it.
pub(super) fn test(docker: &Docker<'_>, extent: Extent) -> Result<(), Failed> {
    if extent == Extent::Full {
        docker.shell.run("sh", &["docker/tests/secrets.sh", &docker.secrets()])?;
    }
    for file in FILES.iter().filter(|file| file.extent <= extent) {
        with_cleanup(docker, file.path, || test_file(docker, file))?;
    }
    Ok(())
}

/// Runs the test of a compose file, prints the logs if it fails, and removes the containers.
pub(super) fn with_cleanup(
    docker: &Docker<'_>,
    path: &str,
    test: impl FnOnce() -> Result<(), Failed>,
) -> Result<(), Failed> {
    let tested = test();
    if tested.is_err() {
        docker.compose(path, &["logs", "--tail", "50"])?;
    }
    docker.compose(path, &["down", "-v", "-t", "3"])?;
    tested.map_err(|Failed(why)| Failed(format!("{path}: {why}")))
}

fn test_file(docker: &Docker<'_>, file: &File) -> Result<(), Failed> {
    let began = Instant::now();
    docker.compose(file.path, &["up", "-d"])?;
    let created = began.elapsed();
    let network = format!("{PROJECT}_default");
    let clients = [(Client::Host, file.host), (Client::Network(&network), file.inside)];
    let mut written = None;
    for (client, brokers) in clients {
        let Some(brokers) = brokers else { continue };
        let brokers = format!("{brokers} {}", file.login);
        client.write(docker, &brokers, "greetings")?;
        written.get_or_insert_with(|| began.elapsed());
        client.read(docker, &brokers, "greetings")?;
    }
    let written = written.unwrap_or_default();
    wait_until_healthy(docker)?;
    if file.path.starts_with("docker/compose") {
        promises::test(docker, file.path)?;
    }
    eprintln!("{}: containers after {created:.1?}, the first record after {written:.1?}", file.path);
    Ok(())
}

/// Waits until every container is healthy, or has ended with success.
pub(super) fn wait_until_healthy(docker: &Docker<'_>) -> Result<(), Failed> {
    wait("healthy containers", HEALTH, || states(docker).is_ok_and(|states| states.lines().all(is_good)))
}

/// One line for each container, such as `minikafka-test_kafka_1 Up 3 seconds (healthy)`.
fn states(docker: &Docker<'_>) -> Result<String, Failed> {
    let filter = format!("label=com.docker.compose.project={PROJECT}");
    docker.read(&["ps", "-a", "--filter", &filter, "--format", "{{.Names}} {{.Status}}"])
}

/// The services that wait for a broker, and have to end with success.
const WAITING: [&str; 2] = ["registry", "kafka-init-topics"];

/// A container without a health check only has to run, unless it is one of [`WAITING`].
fn is_good(line: &str) -> bool {
    let (name, state) = line.split_once(' ').unwrap_or_default();
    if WAITING.iter().any(|service| name.contains(service)) {
        return state.starts_with("Exited (0)");
    }
    let is_up =
        state.starts_with("Up ") && !state.contains("(unhealthy)") && !state.contains("(health: starting)");
    is_up || state.starts_with("Exited (0)")
}
