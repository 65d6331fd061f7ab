//! Builds the tags of the four families, and starts them in the ways that people start their originals.

use std::time::Duration;

use super::Docker;
use super::engine::wait;
use super::{containers, image};
use crate::shell::Failed;

/// The longest time for a start on a busy machine.
const START: Duration = Duration::from_secs(60);
/// The container of a test.
const NAME: &str = "minikafka-tag";

/// Each tag, with the user, working folder, entry point, command and volumes of its original.
const TAGS: [(&str, &str); 4] = [
    (
        "apache",
        "appuser  [/__cacert_entrypoint.sh] [/etc/kafka/docker/run] /etc/kafka/secrets /mnt/shared/config /var/lib/kafka/data",
    ),
    (
        "confluent",
        "appuser /home/appuser [] [/etc/confluent/docker/run] /etc/kafka/secrets /var/lib/kafka/data",
    ),
    ("bitnami", "1001  [/opt/bitnami/scripts/kafka/entrypoint.sh] [/opt/bitnami/scripts/kafka/run.sh]"),
    ("wurstmeister", "[] [start-kafka.sh] /kafka"),
];

/// A container that must start twice, and serve a consumer group.
struct Start {
    tag: &'static str,
    /// Options of `docker run`, with spaces between them.
    options: &'static str,
    /// A script in the place of the image's command.
    script: &'static str,
    /// A script that succeeds in the running container.
    check: &'static str,
}

const STARTS: [Start; 5] = [
    Start {
        tag: "apache",
        options: "",
        script: "exec /__cacert_entrypoint.sh /etc/kafka/docker/run",
        check: "test -f /tmp/kraft-combined-logs/meta.properties",
    },
    Start {
        tag: "confluent",
        options: "",
        script: "echo 'kafka-storage format -g -t $(kafka-storage random-uuid) -c /etc/kafka/kafka.properties' \
                 >> /etc/confluent/docker/ensure && exec /etc/confluent/docker/run",
        check: "test -f /var/lib/kafka/data/meta.properties",
    },
    Start {
        tag: "bitnami",
        options: "--tmpfs /bitnami/kafka:uid=1001,mode=755 -e KAFKA_CFG_PROCESS_ROLES=broker,controller \
                  -e KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 -e KAFKA_NODE_ID_COMMAND=nproc",
        script: ". /opt/bitnami/scripts/kafka-env.sh && /opt/bitnami/scripts/kafka/setup.sh \
                 && kafka_server_conf_set num.partitions 4 && exec /run.sh",
        check: "wait-for-port --timeout=5 9092 && test -d /bitnami/kafka/data/greetings-3",
    },
    Start {
        tag: "bitnami",
        options: "--read-only --tmpfs /tmp -v /bitnami/kafka \
                  -e KAFKA_OPTS=-Djava.security.auth.login.config=/opt/bitnami/kafka/config/kafka_jaas.conf",
        script: "exec /entrypoint.sh /run.sh --override num.partitions=2",
        check: "test -d /bitnami/kafka/data/greetings-1",
    },
    Start {
        tag: "wurstmeister",
        options: "--hostname own -e KAFKA_ZOOKEEPER_CONNECT=localhost:2181 -e KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092 \
                  -e KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092 -e KAFKA_ZOOKEEPER_SESSION_TIMEOUT_MS=6000",
        script: "zookeeper-server-start.sh $KAFKA_HOME/config/zookeeper.properties & exec start-kafka.sh",
        check: "test -f /kafka/kafka-logs-own/meta.properties",
    },
];

/// Writes a record, and reads one with a new group.
const USE: &str = "echo hello | kafka-console-producer --bootstrap-server localhost:9092 --topic greetings \
                   && kafka-console-consumer --bootstrap-server localhost:9092 --topic greetings --from-beginning \
                   --max-messages 1 --timeout-ms 30000 | grep -q hello";

/// Runs all tests of this file.
pub(super) fn test(docker: &Docker<'_>) -> Result<(), Failed> {
    let first_layer =
        |name: &str| docker.read(&["image", "inspect", "-f", "{{index .RootFS.Layers 0}}", name]);
    let form = "{{with .Config}}{{.User}} {{.WorkingDir}} {{.Entrypoint}} {{.Cmd}}\
                {{range $path, $_ := .Volumes}} {{$path}}{{end}}{{end}}";
    for (tag, expected) in TAGS {
        let name = image::build_tag(docker, tag)?;
        let found = docker.read(&["image", "inspect", "-f", form, &name])?;
        if !found.split_whitespace().filter(|word| *word != "/").eq(expected.split_whitespace()) {
            return Err(Failed(format!("{name} has {found}, and its original {expected}")));
        }
        if first_layer(&name)? != first_layer(image::IMAGE)? {
            return Err(Failed(format!("{name} does not share the layer with the program")));
        }
    }
    containers::run_script(docker, "minikafka:apache", "quick-starts.sh")?;
    containers::run_script(docker, "minikafka:wurstmeister", "authorities.sh")?;
    for start in &STARTS {
        let tested = starts_twice(docker, start);
        if tested.is_err() {
            docker.run(&["logs", "--tail", "30", NAME])?;
        }
        docker.read(&["rm", "-f", "-v", NAME])?;
        tested.map_err(|Failed(why)| Failed(format!("minikafka:{}: {}: {why}", start.tag, start.script)))?;
    }
    Ok(())
}

fn starts_twice(docker: &Docker<'_>, start: &Start) -> Result<(), Failed> {
    let image = format!("minikafka:{}", start.tag);
    let mut args = vec!["create", "--name", NAME, "--entrypoint", "bash"];
    args.extend(start.options.split_whitespace().chain([&*image, "-c", start.script]));
    docker.read(&args)?;
    for starts in 1..=2 {
        docker.read(&["restart", NAME])?;
        let is_start = |line: &&str| line.contains("[KafkaServer id=") && line.contains("] started");
        let has_started = |log: String| log.lines().filter(is_start).count() == starts;
        wait("the start", START, || docker.read(&["logs", NAME]).is_ok_and(has_started))?;
        docker.read(&["exec", NAME, "bash", "-c", &format!("{USE} && {}", start.check)])?;
    }
    Ok(())
}
