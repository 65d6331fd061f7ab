//! `kafka-run-class CLASS …`: runs the command that does the work of a class of Apache Kafka.

use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::args::jopt::Exit;

/// The classes of Apache Kafka 2 to 4, without their packages, and their commands.
const CLASSES: &[(&str, &str)] = &[
    ("AclCommand", "kafka-acls"),
    ("BrokerApiVersionsCommand", "kafka-broker-api-versions"),
    ("ClientMetricsCommand", "kafka-client-metrics"),
    ("ClusterTool", "kafka-cluster"),
    ("ConfigCommand", "kafka-configs"),
    ("ConsoleConsumer", "kafka-console-consumer"),
    ("ConsoleProducer", "kafka-console-producer"),
    ("ConsoleShareConsumer", "kafka-console-share-consumer"),
    ("ConsumerGroupCommand", "kafka-consumer-groups"),
    ("ConsumerPerformance", "kafka-consumer-perf-test"),
    ("DelegationTokenCommand", "kafka-delegation-tokens"),
    ("DeleteRecordsCommand", "kafka-delete-records"),
    ("DumpLogSegments", "kafka-dump-log"),
    ("EndToEndLatency", "kafka-e2e-latency"),
    ("FeatureCommand", "kafka-features"),
    ("GetOffsetShell", "kafka-get-offsets"),
    ("GroupsCommand", "kafka-groups"),
    ("Kafka", "kafka-server-start"),
    ("LeaderElectionCommand", "kafka-leader-election"),
    ("LogDirsCommand", "kafka-log-dirs"),
    ("MetadataQuorumCommand", "kafka-metadata-quorum"),
    ("MetadataShell", "kafka-metadata-shell"),
    ("PreferredReplicaLeaderElectionCommand", "kafka-preferred-replica-election"),
    ("ProducerPerformance", "kafka-producer-perf-test"),
    ("QuorumPeerMain", "zookeeper-server-start"),
    ("ReassignPartitionsCommand", "kafka-reassign-partitions"),
    ("ReplicaVerificationTool", "kafka-replica-verification"),
    ("ShareGroupCommand", "kafka-share-groups"),
    ("StorageTool", "kafka-storage"),
    ("StreamsGroupCommand", "kafka-streams-groups"),
    ("StreamsResetter", "kafka-streams-application-reset"),
    ("TopicCommand", "kafka-topics"),
    ("TransactionsCommand", "kafka-transactions"),
    ("VerifiableConsumer", "kafka-verifiable-consumer"),
    ("VerifiableProducer", "kafka-verifiable-producer"),
];
/// Classes have moved between the packages below these.
const PACKAGES: [&str; 3] = ["kafka.", "org.apache.kafka.", "org.apache.zookeeper."];

/// Replaces this process by the command. Returns only if that is not possible.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let (name, rest) = command(arguments).map_err(Exit::Terse)?;
    let options = &arguments[..arguments.len() - rest.len()];
    let daemon = options.iter().find(|option| *option == "-daemon");
    if daemon.is_some() && !name.ends_with("-server-start") {
        return Err(Exit::Terse(
            "kafka-run-class supports -daemon only for servers. Use nohup and &.".to_owned(),
        ));
    }

    // System properties, such as the path of a JAAS file, mean the same here as in KAFKA_OPTS.
    let mut java_options = std::env::var("KAFKA_OPTS").unwrap_or_default();
    for property in options.iter().filter(|option| option.starts_with("-D")) {
        java_options += &format!(" {property}");
    }

    // The program looks at the name by which it is called.
    let (Ok(error) | Err(error)) = std::env::current_exe().map(|program| {
        Command::new(program).arg0(name).args(daemon).args(rest).env("KAFKA_OPTS", java_options).exec()
    });
    Err(Exit::Terse(format!("{name} cannot be started: {error}")))
}

/// The name of the command, and its arguments.
fn command(arguments: &[String]) -> Result<(&'static str, &[String]), String> {
    let [first, rest @ ..] = arguments else {
        return Err(
            "USAGE: kafka-run-class [-daemon] [-name servicename] [-loggc] classname [opts]".to_owned()
        );
    };
    match first.as_str() {
        "-name" => command(rest.get(1..).unwrap_or_default()),
        "--help" => command(&[]),
        "-loggc" | "-daemon" => command(rest),
        option if option.starts_with("-D") || option.starts_with("-X") => command(rest),
        class => {
            let is_kafkas = PACKAGES.iter().any(|package| class.starts_with(package));
            let found = CLASSES.iter().find(|(name, _)| is_kafkas && class.rsplit('.').next() == Some(name));
            found.map(|(_, command)| (*command, rest)).ok_or_else(|| {
                format!(
                    "Error: Could not find or load main class {class}\nminikafka has no JVM. \
                     kafka-run-class supports only the classes of the built-in tools."
                )
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tool_class_is_found_under_its_old_and_new_package() {
        let found = |line: &str| {
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            command(&args).map(|(name, rest)| format!("{name} {}", rest.join(" ")))
        };
        assert_eq!(found("kafka.tools.GetOffsetShell --time -1").unwrap(), "kafka-get-offsets --time -1");
        assert_eq!(
            found("-name a -loggc -Xmx1g org.apache.kafka.tools.GetOffsetShell b").unwrap(),
            "kafka-get-offsets b"
        );
        for class in ["kafka.admin.ConfigCommand", "org.apache.kafka.tools.ConfigCommand"] {
            assert_eq!(found(class).unwrap(), "kafka-configs ");
        }
        assert_eq!(found("org.apache.kafka.tools.DumpLogSegments").unwrap(), "kafka-dump-log ");
        assert!(found("com.example.TopicCommand").unwrap_err().contains("com.example.TopicCommand"));
        assert!(found("-name").unwrap_err().starts_with("USAGE"));
    }
}
