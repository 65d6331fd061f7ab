//! Runs the commands of a script with one node.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::member::Member;
use super::normal::Normal;
use super::script::{CommandOutput, Line, Script, words};
use crate::kafka_tools::{Tools, run_ours};
use crate::node::{Node, Target};
use crate::setup;

/// Apache Kafka's broker may need this time to apply a change that its controller has already acknowledged.
const APPLIED: Duration = Duration::from_millis(300);

/// The tools: name in the script, name of the command, class of Apache Kafka, and position of `--bootstrap-server`.
const TOOLS: &[(&str, &str, &str, Location)] = &[
    ("acls", "kafka-acls", "org.apache.kafka.tools.AclCommand", Location::First),
    ("all-groups", "kafka-groups", "org.apache.kafka.tools.GroupsCommand", Location::First),
    (
        "client-metrics",
        "kafka-client-metrics",
        "org.apache.kafka.tools.ClientMetricsCommand",
        Location::First,
    ),
    ("cluster", "kafka-cluster", "org.apache.kafka.tools.ClusterTool", Location::Last),
    ("configs", "kafka-configs", "kafka.admin.ConfigCommand", Location::First),
    (
        "consumer",
        "kafka-console-consumer",
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
        Location::First,
    ),
    (
        "consumer-perf",
        "kafka-consumer-perf-test",
        "org.apache.kafka.tools.ConsumerPerformance",
        Location::First,
    ),
    (
        "delete-records",
        "kafka-delete-records",
        "org.apache.kafka.tools.DeleteRecordsCommand",
        Location::First,
    ),
    ("dump-log", "kafka-dump-log", "kafka.tools.DumpLogSegments", Location::Nowhere),
    ("end-to-end", "kafka-e2e-latency", "org.apache.kafka.tools.EndToEndLatency", Location::Nowhere),
    ("features", "kafka-features", "org.apache.kafka.tools.FeatureCommand", Location::First),
    (
        "groups",
        "kafka-consumer-groups",
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
        Location::First,
    ),
    (
        "leader-election",
        "kafka-leader-election",
        "org.apache.kafka.tools.LeaderElectionCommand",
        Location::First,
    ),
    ("log-dirs", "kafka-log-dirs", "org.apache.kafka.tools.LogDirsCommand", Location::First),
    ("offsets", "kafka-get-offsets", "org.apache.kafka.tools.GetOffsetShell", Location::First),
    ("producer", "kafka-console-producer", "org.apache.kafka.tools.ConsoleProducer", Location::First),
    ("metadata-shell", "kafka-metadata-shell", "org.apache.kafka.shell.MetadataShell", Location::Nowhere),
    (
        "producer-perf",
        "kafka-producer-perf-test",
        "org.apache.kafka.tools.ProducerPerformance",
        Location::Nowhere,
    ),
    ("quorum", "kafka-metadata-quorum", "org.apache.kafka.tools.MetadataQuorumCommand", Location::First),
    (
        "reassign",
        "kafka-reassign-partitions",
        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
        Location::First,
    ),
    (
        "replica-verification",
        "kafka-replica-verification",
        "org.apache.kafka.tools.ReplicaVerificationTool",
        Location::Nowhere,
    ),
    (
        "share-groups",
        "kafka-share-groups",
        "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
        Location::First,
    ),
    (
        "share-consumer",
        "kafka-console-share-consumer",
        "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
        Location::First,
    ),
    (
        "streams-groups",
        "kafka-streams-groups",
        "org.apache.kafka.tools.streams.StreamsGroupCommand",
        Location::First,
    ),
    (
        "streams-reset",
        "kafka-streams-application-reset",
        "org.apache.kafka.tools.StreamsResetter",
        Location::First,
    ),
    ("tokens", "kafka-delegation-tokens", "org.apache.kafka.tools.DelegationTokenCommand", Location::First),
    ("topics", "kafka-topics", "org.apache.kafka.tools.TopicCommand", Location::First),
    ("transactions", "kafka-transactions", "org.apache.kafka.tools.TransactionsCommand", Location::First),
    (
        "verifiable-consumer",
        "kafka-verifiable-consumer",
        "org.apache.kafka.tools.VerifiableConsumer",
        Location::First,
    ),
    (
        "verifiable-producer",
        "kafka-verifiable-producer",
        "org.apache.kafka.tools.VerifiableProducer",
        Location::First,
    ),
    (
        "versions",
        "kafka-broker-api-versions",
        "org.apache.kafka.tools.BrokerApiVersionsCommand",
        Location::First,
    ),
];

/// The commands of Apache Kafka with their classes.
pub fn classes() -> impl Iterator<Item = (&'static str, &'static str)> {
    TOOLS.iter().map(|(_, name, class, _)| (*name, *class))
}

/// The position of `--bootstrap-server` in the arguments.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Location {
    First,
    Last,
    Nowhere,
}

/// Whose tools run the commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whose {
    /// Apache Kafka's, all in one JVM.
    Apache,
    /// Those of the binary `minikafka`.
    Ours,
}

/// Runs every command with a new node. Returns the script with the output of this run.
pub(super) fn run(script: &Script, node: &Node, whose: Whose) -> Script {
    let directory = tempfile::Builder::new().prefix("minikafka-commands-").tempdir().expect("a directory");
    let controller = format!("127.0.0.1:{}", node.controller_port());
    let old = directory.path().join("old");
    unpack(&old);
    let places = [
        ("{broker}", node.bootstrap()),
        ("{controller}", controller),
        ("{data}", node.data().display().to_string()),
        ("{old}", old.join("data").display().to_string()),
        ("{dir}", directory.path().display().to_string()),
    ];
    let normal = Normal::new(&places);
    let mut bench =
        Bench { node, whose, jvm: None, directory, places, normal, input: String::new(), member: None };
    Script(script.0.iter().map(|line| bench.line(line)).collect())
}

/// Unpacks the data directory of a node of Apache Kafka that has stopped. Tools that read files print the same for it in
/// every run.
fn unpack(directory: &Path) {
    std::fs::create_dir(directory).expect("a directory can be made");
    let archive = setup::root().join("tests/testdata/4.1.2-kraft-clean.tar.gz");
    let unpacked = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(directory).status();
    assert!(unpacked.expect("tar runs").success(), "the archive can be unpacked");
}

struct Bench<'a> {
    node: &'a Node,
    whose: Whose,
    /// Starts with the first command that needs it.
    jvm: Option<Tools>,
    directory: TempDir,
    places: [(&'static str, String); 5],
    normal: Normal,
    /// The input for the next command.
    input: String,
    member: Option<Member>,
}

impl Bench<'_> {
    fn line(&mut self, line: &Line) -> Line {
        match line {
            // Apache Kafka's shell reads only a file, so its output says nothing about our node.
            Line::Command(command, _)
                if command.starts_with("metadata-shell")
                    && self.whose == Whose::Apache
                    && self.node.target() != Target::Apache => {}
            Line::Command(command, _) => return Line::Command(command.clone(), self.command(command)),
            Line::Input(text) => self.input.push_str(&format!("{text}\n")),
            Line::Step(step) => self.step(step),
            Line::Remark(_) => {}
        }
        line.clone()
    }

    fn command(&mut self, command: &str) -> CommandOutput {
        let bare = command.trim_start_matches(['~', '!']);
        let marks = &command[..command.len() - bare.len()];
        let mut all = words(&self.filled(bare)).into_iter();
        let name = all.next().unwrap_or_default();
        let (_, command_name, class, place) =
            TOOLS.iter().find(|(known, ..)| *known == name).unwrap_or_else(|| panic!("no tool {name}"));
        let mut all: Vec<String> = all.collect();
        let server = ["--bootstrap-server".to_owned(), self.node.bootstrap()];
        match place {
            Location::First if !marks.contains('!') => drop(all.splice(0..0, server)),
            Location::Last if !marks.contains('!') => all.extend(server),
            _ => {}
        }
        let start = Instant::now();
        let all: Vec<&str> = all.iter().map(String::as_str).collect();
        let input = std::mem::take(&mut self.input);
        if name == "metadata-shell" {
            // It sometimes hangs in a JVM in which it has run before.
            self.jvm = None;
        }
        let ran = if self.whose == Whose::Ours {
            run_ours(command_name, &all, &input)
        } else {
            self.jvm.get_or_insert_with(Tools::as_recorded).run(class, &all, &input)
        };
        if std::env::var_os("COMMANDS_TRACE").is_some() {
            println!("{:5} ms  $ {command}", start.elapsed().as_millis());
        }
        if self.node.target() == Target::Apache {
            std::thread::sleep(APPLIED);
        }
        let mut lines = self.normal.lines(&name, &ran.text);
        if marks.contains('~') {
            lines.sort();
        }
        CommandOutput { lines, code: ran.code }
    }

    fn step(&mut self, step: &str) {
        let (what, rest) = step.split_once(' ').unwrap_or((step, ""));
        match what {
            "file" => {
                let (name, text) = rest.split_once(": ").expect("`name: text`");
                append(&self.directory.path().join(name), &self.filled(text));
            }
            "join" => {
                let (group, topic) = rest.split_once(' ').expect("`group topic`");
                self.member = Some(Member::join(self.node, group, topic));
            }
            "leave" => self.member.take().expect("a member has joined").leave(),
            _ => panic!("no step {step}"),
        }
    }

    /// Replaces the placeholders in a text by the addresses and directories of this run.
    fn filled(&self, text: &str) -> String {
        self.places.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }
}

/// A property takes the place of an earlier one with its key. Only our tools would warn of a key that stands twice.
fn append(path: &Path, line: &str) {
    let (before, key) = (fs::read_to_string(path).unwrap_or_default(), line.find('=').map(|at| &line[..=at]));
    let kept = before.lines().filter(|old| key.is_none_or(|key| !old.starts_with(key)));
    let text: String = kept.chain([line]).flat_map(|line| [line, "\n"]).collect();
    fs::write(path, text).expect("a file can be written");
}
