//! The command-line tools, each timed as a whole process.

use std::fs::File;
use std::io;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::setup;

use super::stage::Stage;

/// A command line. Its standard input has the stage's records.
pub(super) struct Tool {
    pub(super) name: &'static str,
    /// Apache Kafka's class, below `org.apache.kafka.tools`.
    class: Option<&'static str>,
    /// See [`Stage::words`].
    line: &'static str,
}

pub(super) const TOOLS: &[Tool] = &[
    Tool {
        name: "console producer, one partition",
        class: Some("ConsoleProducer"),
        line: "kafka-console-producer --bootstrap-server SERVER --topic narrow-copy --property \
               parse.key=true",
    },
    Tool {
        name: "console producer",
        class: Some("ConsoleProducer"),
        line: "kafka-console-producer --bootstrap-server SERVER --topic wide-copy --property \
               parse.key=true",
    },
    Tool {
        name: "console consumer",
        class: Some("consumer.ConsoleConsumer"),
        line: "kafka-console-consumer --bootstrap-server SERVER --topic wide --from-beginning \
               --max-messages RECORDS --property print.key=true --property print.timestamp=true",
    },
    Tool {
        name: "console share consumer",
        class: Some("consumer.ConsoleShareConsumer"),
        line: "kafka-console-share-consumer --bootstrap-server SERVER --topic wide --group GROUP \
               --max-messages RECORDS",
    },
    Tool {
        name: "verifiable producer",
        class: Some("VerifiableProducer"),
        line: "kafka-verifiable-producer --bootstrap-server SERVER --topic wide-copy --max-messages \
               RECORDS",
    },
    Tool {
        name: "producer perf test",
        class: Some("ProducerPerformance"),
        line: "kafka-producer-perf-test --bootstrap-server SERVER --topic wide-copy --num-records \
               RECORDS --record-size 333 --throughput -1",
    },
    Tool {
        name: "consumer perf test",
        class: Some("ConsumerPerformance"),
        line: "kafka-consumer-perf-test --bootstrap-server SERVER --topic wide --num-records RECORDS \
               --group GROUP",
    },
    Tool {
        name: "dump log",
        class: Some("DumpLogSegments"),
        line: "kafka-dump-log --files SEGMENT --print-data-log",
    },
    Tool {
        name: "describe topics",
        class: Some("TopicCommand"),
        line: "kafka-topics --bootstrap-server SERVER --describe",
    },
    Tool {
        name: "describe configs",
        class: Some("ConfigCommand"),
        line: "kafka-configs --bootstrap-server SERVER --describe --all --entity-type topics",
    },
    Tool {
        name: "describe groups",
        class: Some("consumer.group.ConsumerGroupCommand"),
        line: "kafka-consumer-groups --bootstrap-server SERVER --describe --all-groups",
    },
    Tool {
        name: "get offsets",
        class: Some("GetOffsetShell"),
        line: "kafka-get-offsets --bootstrap-server SERVER",
    },
    Tool {
        name: "describe log dirs",
        class: Some("LogDirsCommand"),
        line: "kafka-log-dirs --bootstrap-server SERVER --describe",
    },
    Tool { name: "export", class: None, line: "export --bootstrap-server SERVER --topic wide" },
    Tool {
        name: "export with schemas",
        class: None,
        line: "export --bootstrap-server SERVER --topic avro --decode",
    },
    Tool { name: "import", class: None, line: "import --bootstrap-server SERVER --topic GROUP EXPORT" },
    Tool { name: "cluster health", class: None, line: "cluster health --bootstrap-server SERVER" },
    Tool {
        name: "Avro console producer",
        class: None,
        line: "kafka-avro-console-producer --bootstrap-server SERVER --topic avro-copy --property \
               schema.registry.url=REGISTRY --property parse.key=true --property key.schema=\"long\" \
               --property value.schema=SCHEMA",
    },
    Tool {
        name: "Avro console consumer",
        class: None,
        line: "kafka-avro-console-consumer --bootstrap-server SERVER --topic avro --from-beginning \
               --max-messages RECORDS --property schema.registry.url=REGISTRY",
    },
];

impl Tool {
    /// Runs minikafka's tool, and then Apache Kafka's with the options of its start script.
    pub(super) fn time(&self, stage: &Stage) -> io::Result<(Duration, Option<Duration>)> {
        let ours = time(dying_with_the_test(setup::minikafka()).args(stage.words(self.line)?), stage)?;
        let Some(class) = self.class else { return Ok((ours, None)) };

        let mut java = dying_with_the_test("java");
        java.args([
            "-Xmx512M",
            "-cp",
            &setup::class_path(setup::NEW_KAFKA),
            &format!("org.apache.kafka.tools.{class}"),
        ]);
        Ok((ours, Some(time(java.args(&stage.words(self.line)?[1..]), stage)?)))
    }
}

/// Runs the producers once for the topics and the export that the other tools read.
pub(super) fn fill(stage: &Stage) -> io::Result<()> {
    for tool in TOOLS.iter().filter(|tool| tool.name.contains("console producer")) {
        time(
            dying_with_the_test(setup::minikafka()).args(stage.words(&tool.line.replace("-copy", ""))?),
            stage,
        )?;
    }

    let mut export = dying_with_the_test(setup::minikafka());
    export
        .args(stage.words("export --bootstrap-server SERVER --topic wide")?)
        .stdout(File::create(stage.export())?);
    export.status()?.success().then_some(()).ok_or_else(|| io::Error::other("the export has failed"))
}

fn time(command: &mut Command, stage: &Stage) -> io::Result<Duration> {
    let began = Instant::now();
    let output =
        command.stdin(File::open(stage.input())?).stdout(Stdio::null()).stderr(Stdio::piped()).output()?;
    match output.status.success() {
        true => Ok(began.elapsed()),
        false => {
            Err(io::Error::other(format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr))))
        }
    }
}
