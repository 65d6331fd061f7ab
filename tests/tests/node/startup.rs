//! Runs the command as a process, and checks its output, its exit codes and its files. The expected messages of failed
//! starts come from Apache Kafka 4.1.2.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use minikafka_tests::node::ports::{free_port, free_ports};
use minikafka_tests::setup;
use minikafka_tests::wait::within;
use rustix::process::{Pid, Signal, kill_process};

const FAILED_STARTS: &str = include_str!("../../testdata/failed-starts-4.1.2.json");
const CLUSTER: &str = "Z29sZGVuLW1pbmlrYWZrYQ";
const OTHER_CLUSTER: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// A folder in which commands run. So directories have short relative names, like in the golden data.
struct WorkDir(tempfile::TempDir);

impl WorkDir {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self, line: &str) -> Command {
        // A shell starts a job in the background with SIGINT ignored, `nohup` with SIGHUP, and all processes below inherit this.
        let mut command = Command::new("env");
        // Only the `env` of Linux can undo that.
        command.args(cfg!(target_os = "linux").then_some("--default-signal=INT,HUP")).arg(setup::minikafka());
        command.args(line.split_whitespace()).current_dir(self.0.path()).env("TMPDIR", self.0.path());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn run(&self, line: &str) -> (i32, String) {
        let Output { status, stdout, stderr } = self.command(line).output().unwrap();
        (status.code().unwrap(), String::from_utf8(stdout).unwrap() + &String::from_utf8(stderr).unwrap())
    }

    /// Writes the properties file of a single node on free ports.
    fn properties(&self, file: &str, change: &[(&str, &str)]) {
        let base = [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
            ("controller.quorum.voters", "1@127.0.0.1:0"),
            ("log.dirs", "good"),
        ];
        let kept = base.iter().filter(|(key, _)| change.iter().all(|(changed, _)| changed != key));
        let lines = kept.chain(change).map(|(key, value)| format!("{key}={value}\n"));
        fs::write(self.path(file), lines.collect::<String>()).unwrap();
    }

    fn start(&self, line: &str) -> Running {
        Running::of(self.command(line))
    }
}

struct Running {
    child: Child,
    seen: String,
}

impl Running {
    /// Runs the command until it logs its bootstrap address.
    fn of(mut command: Command) -> Self {
        let mut child = command.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut seen = String::new();
        for line in lines.by_ref() {
            seen += &(line.unwrap() + "\n");
            if seen.contains("Bootstrap address: ") {
                break;
            }
        }
        assert!(seen.contains("Kafka Server started"), "{seen}");
        // Reads the rest of the output, so that the process never blocks on a full pipe.
        std::thread::spawn(move || lines.for_each(drop));
        Running { child, seen }
    }

    fn signal(&mut self, signal: Signal) -> Option<i32> {
        kill_process(Pid::from_raw(self.child.id() as i32).unwrap(), signal).unwrap();
        let status = || self.child.try_wait().unwrap();
        within(Duration::from_secs(10))
            .until_value(&format!("an exit after {signal:?}"), status, Option::is_some)?
            .code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn temporary_dirs(parent: &Path) -> usize {
    let entries = fs::read_dir(parent).unwrap().flatten();
    entries.filter(|e| e.file_name().to_string_lossy().starts_with("minikafka-dev-")).count()
}

fn format(place: &WorkDir, file: &str, cluster: &str, options: &str) -> (i32, String) {
    place.run(&format!("storage format -t {cluster} -c {file} {options}"))
}

#[test]
fn startup_errors_have_the_messages_of_apache_kafka() {
    let place = WorkDir::new();
    place.properties("good.properties", &[]);
    place.properties("other.properties", &[("log.dirs", "other")]);
    assert_eq!(format(&place, "good.properties", CLUSTER, "").0, 0);
    assert_eq!(format(&place, "other.properties", OTHER_CLUSTER, "").0, 0);
    let cases: Vec<serde_json::Value> = serde_json::from_str(FAILED_STARTS).unwrap();
    for case in &cases {
        let properties = case["properties"].as_object().unwrap();
        let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = occupied.local_addr().unwrap().to_string();
        let free = format!(":{}", free_port());
        // Other tests may be using the ports of the golden data. The broker gets a free one, the controller a taken one.
        let text = |value: &serde_json::Value| {
            value.as_str().unwrap().replace("127.0.0.1:29801", &taken).replace(":29800", &free)
        };
        let mut lines: String =
            properties.iter().map(|(key, value)| format!("{key}={}\n", text(value))).collect();
        if properties["log.dirs"] == "taken" {
            lines = lines.replace("log.dirs=taken", "log.dirs=good");
        }
        fs::write(place.path("case.properties"), lines).unwrap();
        let (code, output) = place.run("start case.properties");
        let message = text(&case["message"]);
        let message = message.trim_end_matches('.');
        assert_eq!(code, 1, "{}: {output}", case["what"]);
        assert!(output.contains(message), "{}: {message}\n{output}", case["what"]);
        assert!(!output.contains("Kafka Server started"), "{}", case["what"]);
    }
    assert!(cases.len() >= 10, "{} cases", cases.len());
    assert!(!place.path("unformatted").exists(), "a failed start makes no directory");
}

#[test]
fn startup_fails_if_zookeeper_is_unreachable() {
    let place = WorkDir::new();
    let keys =
        "broker.id=1\nzookeeper.connect=127.0.0.1:1\nzookeeper.connection.timeout.ms=300\nlog.dirs=z\n";
    fs::write(place.path("z.properties"), keys).unwrap();
    let (code, output) = place.run("start z.properties");
    assert!(code == 1 && output.contains("Waiting for a session with ZooKeeper at 127.0.0.1:1,"), "{output}");
    assert!(!place.path("z").exists());
}

#[test]
fn storage_format_prints_the_messages_of_apache_kafka() {
    let place = WorkDir::new();
    place.properties("s.properties", &[]);
    let already = "Log directory good is already formatted. Use --ignore-formatted to ignore this directory and \
                   format the others.\n";
    let steps = [
        ("", 0, "Formatting metadata directory good with metadata.version 4.1-IV1.\n"),
        ("", 1, already),
        ("--ignore-formatted", 0, "All of the log directories are already formatted.\n"),
    ];
    for (options, code, words) in steps {
        assert_eq!(format(&place, "s.properties", CLUSTER, options), (code, words.to_owned()), "{options}");
    }
    let (code, output) = format(&place, "s.properties", OTHER_CLUSTER, "-g");
    let wrong =
        format!("Invalid cluster.id in: good/meta.properties. Expected {OTHER_CLUSTER}, but read {CLUSTER}");
    assert!(code == 1 && output.contains(&wrong), "{output}");
    let (code, output) = place.run("storage info -c s.properties");
    let start =
        format!("Found log directory:\n  good\n\nFound metadata: {{cluster.id={CLUSTER}, directory.id=");
    assert!(code == 0 && output.starts_with(&start), "{output}");
    assert!(output.ends_with(", node.id=1, version=1}\n\n"), "{output}");
}

#[test]
fn formatting_a_dynamic_quorum_requires_a_choice_of_initial_voters() {
    let place = WorkDir::new();
    let dynamic = [("controller.quorum.voters", ""), ("controller.quorum.bootstrap.servers", "127.0.0.1:9")];
    let file = |name: &str| {
        place.properties(name, &[dynamic[0], dynamic[1], ("log.dirs", name)]);
        name.to_owned()
    };
    let choose = "Because controller.quorum.voters is not set on this controller, you must specify one of the \
                  following: --standalone, --initial-controllers, or --no-initial-controllers.\n";
    assert_eq!(format(&place, &file("a"), CLUSTER, ""), (1, choose.to_owned()));
    let voter = "--initial-controllers 1@127.0.0.1:9093:JEXY6aqzQY-32P5TStzaFg";
    for (name, options, kind, release) in [
        ("standalone", "--standalone", "dynamic metadata voter", "4.1-IV1"),
        ("initial", voter, "dynamic metadata voter", "4.1-IV1"),
        ("none", "--no-initial-controllers", "metadata", "4.1-IV1"),
        ("old", "-N -r 4.0 -f transaction.version=1", "metadata", "4.0-IV3"),
    ] {
        let file = file(&format!("{name}.properties"));
        let expected = format!("Formatting {kind} directory {file} with metadata.version {release}.\n");
        // The golden data uses the same name for the file and the directory. Use another directory name here.
        let directory = format!("{name}-data");
        let text = fs::read_to_string(place.path(&file)).unwrap();
        fs::write(
            place.path(&file),
            text.replace(&format!("log.dirs={file}"), &format!("log.dirs={directory}")),
        )
        .unwrap();
        let expected = expected.replace(&file, &directory);
        assert_eq!(format(&place, &file, CLUSTER, options), (0, expected), "{options}");
    }
    place.properties("static", &[("log.dirs", "static-data")]);
    let (code, output) = format(&place, "static", CLUSTER, "--standalone");
    let both = "You cannot specify controller.quorum.voters and format the node with --initial-controllers or \
                --standalone. If you want to use dynamic quorum, please remove controller.quorum.voters and \
                specify controller.quorum.bootstrap.servers instead.\n";
    assert_eq!((code, output.as_str()), (1, both));
}

#[test]
fn a_node_locks_its_directory_and_shuts_down_cleanly_on_signals() {
    let place = WorkDir::new();
    place.properties("s.properties", &[("no.such.key", "1")]);
    assert_eq!(format(&place, "s.properties", CLUSTER, "").0, 0);
    let mut node = place.start("start s.properties");
    for words in [
        "Configuration properties that have no effect here: unknown to Kafka: no.such.key",
        "Transitioning from RECOVERY to RUNNING",
        "[KafkaServer id=1] started",
    ] {
        assert!(node.seen.contains(words), "{words}: {}", node.seen);
    }
    let (code, output) = place.run("start s.properties");
    assert!(code == 1 && output.contains("Failed to acquire lock on file .lock in good"), "{output}");
    assert_eq!(node.signal(Signal::TERM), Some(143));
    assert!(place.path("good/.kafka_cleanshutdown").exists());
    for (signal, code) in [(Signal::INT, 130), (Signal::HUP, 129)] {
        let mut node = place.start("start s.properties");
        assert_eq!(node.signal(signal), Some(code));
        assert!(place.path("good/.kafka_cleanshutdown").exists(), "{signal:?}");
    }
}

#[test]
fn sighup_stays_ignored_if_the_parent_process_ignored_it() {
    let place = WorkDir::new();
    let mut shell = Command::new("sh");
    shell
        .args(["-c", r#"trap '' HUP; exec "$0" dev --port 0"#])
        .arg(setup::minikafka())
        .env("TMPDIR", place.0.path());
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut node = Running::of(shell);
    kill_process(Pid::from_raw(node.child.id() as i32).unwrap(), Signal::HUP).unwrap();
    assert_eq!(node.signal(Signal::TERM), Some(0), "it stops by the second signal, in order");
}

#[test]
fn dev_removes_its_temporary_directory() {
    let place = WorkDir::new();
    let mut killed = place.start("dev --port 0");
    assert_eq!(temporary_dirs(place.0.path()), 1);
    killed.signal(Signal::KILL);
    assert_eq!(temporary_dirs(place.0.path()), 1);
    let mut first = place.start("--port 0");
    let mut second = place.start("dev --port 0");
    assert_eq!(first.signal(Signal::TERM), Some(0));
    assert_eq!(temporary_dirs(place.0.path()), 1, "the leftover is gone too");
    assert_eq!(second.signal(Signal::INT), Some(0));
    assert_eq!(temporary_dirs(place.0.path()), 0);
    let port: u16 =
        first.seen.trim_end_matches(" (minikafka)\n").rsplit(':').next().unwrap().parse().unwrap();
    assert_ne!(port, 0);
}

#[test]
fn dev_runs_a_node_that_is_only_a_controller() {
    let (place, port) = (WorkDir::new(), free_port());
    let keys = format!(
        "process.roles=controller listeners=CONTROLLER://127.0.0.1:{port} controller.quorum.voters=1@127.0.0.1:{port} \
         advertised.listeners="
    );
    let mut dev = place.command(&format!("dev --override {}", keys.replace(' ', " --override ")));
    let mut node = Running { child: dev.spawn().unwrap(), seen: String::new() };
    let mut lines = BufReader::new(node.child.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("Kafka Server started")));
    assert_eq!(node.signal(Signal::TERM), Some(0));
    assert_eq!(temporary_dirs(place.0.path()), 0);
}

#[test]
fn dev_does_not_remove_the_directory_given_by_the_data_option() {
    let place = WorkDir::new();
    for _ in 0..2 {
        let mut node = place.start("dev --port 0 --data data");
        assert_eq!(node.signal(Signal::TERM), Some(0));
        assert!(place.path("data/1/meta.properties").exists());
    }
    assert_eq!(fs::read_dir(place.path("data")).unwrap().count(), 1, "nothing but the folder of node 1");
    let mut node = place.start("dev --port 0 --data one,folder");
    assert_eq!(node.signal(Signal::TERM), Some(0));
    assert!(place.path("one,folder/1/meta.properties").exists() && !place.path("one").exists());
    let (code, output) = place.run("dev --port 0 --brokers 0");
    assert!(code == 1 && output.contains("--brokers 0"), "{output}");
}

#[test]
fn dev_rejects_kraft_data_in_zookeeper_mode_and_vice_versa() {
    let place = WorkDir::new();
    let refused = |version: i32, options: &str| {
        let text = format!("version={version}\ncluster.id={CLUSTER}\nnode.id=1\nbroker.id=1\n");
        fs::write(place.path("data/meta.properties"), text).unwrap();
        let (code, output) = place.run(&format!("dev --port 0 --data data {options}"));
        assert_eq!(code, 1, "{output}");
        output
    };
    fs::create_dir(place.path("data")).unwrap();
    assert!(refused(1, "--zookeeper").contains("KRaft mode. Remove --zookeeper"));
    assert!(refused(0, "--zookeeper").contains("with --zookeeper HOST:PORT/PATH"));
    let files = fs::read_dir(place.path("data")).unwrap().count();
    assert_eq!(files, 1, "a folder that is not Kafka's would break the directory");
    fs::create_dir(place.path("data/zookeeper")).unwrap();
    assert!(refused(0, "").contains("with ZooKeeper. Add --zookeeper"));
}

/// `dev` can run a directory that `start` has made, but only with a single broker.
#[test]
fn dev_can_run_a_formatted_directory_with_one_broker() {
    let place = WorkDir::new();
    place.properties("s.properties", &[]);
    assert_eq!(format(&place, "s.properties", CLUSTER, "").0, 0);
    let mut node = place.start("dev --port 0 --data good");
    assert_eq!(node.signal(Signal::TERM), Some(0));
    assert!(!place.path("good/1").exists());
    let (code, output) = place.run("dev --port 0 --data good --brokers 2");
    assert!(code == 1 && output.contains("move its contents to good/1"), "{output}");
}

#[test]
fn dev_with_several_brokers_starts_and_stops_as_one_cluster() {
    let place = WorkDir::new();
    let mut ids = Vec::new();
    for _ in 0..2 {
        let mut cluster = place.start("dev --port 0 --brokers 3 --data data");
        let (_, addresses) = cluster.seen.rsplit_once("Bootstrap address: ").unwrap();
        assert_eq!(addresses.matches("localhost:").count(), 3, "{}", cluster.seen);
        assert_eq!(cluster.seen.matches("Kafka Server started").count(), 3, "{}", cluster.seen);
        assert_eq!(cluster.signal(Signal::TERM), Some(0));
        for node in 1..=3 {
            let text = fs::read_to_string(place.path(&format!("data/{node}/meta.properties"))).unwrap();
            let line = text.lines().find(|line| line.starts_with("cluster.id=")).unwrap();
            ids.push(line.to_owned());
        }
    }
    let mut again = place.start("dev --port 0 --data data");
    assert_eq!(again.seen.matches("Kafka Server started").count(), 3, "as many as there are: {}", again.seen);
    assert_eq!(again.signal(Signal::TERM), Some(0));
    ids.dedup();
    assert_eq!(ids.len(), 1, "{ids:?}");
    // If one node cannot start, the others end too.
    let in_a_row = |[first, _, third]: &[u16; 3]| *third == first + 2;
    let [_, port, _] = std::iter::repeat_with(free_ports).find(in_a_row).unwrap();
    let _taken = std::net::TcpListener::bind(("::", port)).unwrap();
    let (code, output) = place.run(&format!("dev --port {} --brokers 3", port - 1));
    assert!(code == 1 && output.contains(&format!(":{port}")), "{output}");
}
