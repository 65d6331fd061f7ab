//! Runs Apache Kafka's own integration tests, unchanged, with processes of minikafka.
//!
//! Three small classes come before those of Apache Kafka on the class path (`tests/compat/apache-kafka/kafka/server`).
//! They start a node with the properties of each test, instead of a broker in the test's JVM. A test that looks inside
//! the broker is not applicable. `classes.txt` lists the test classes, and `later.txt` lists the tests that need a
//! feature that minikafka does not have yet. Both kinds count as excluded.
//! `MINIKAFKA_KAFKA_TESTS='CLASS#METHOD ...'` runs only some tests. METHOD is a regular expression.

use std::cmp::Reverse;
use std::fs;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Stdio};
use std::time::Duration;

use minikafka_tests::node::Target;
use minikafka_tests::node::output::Output;
use minikafka_tests::setup;
use rustix::process::{Pid, Signal, kill_process_group};

use crate::outcome::{TestOutcome, TestVerdict};
use crate::suites::Suite;
use crate::{directory, in_own_network, in_parallel, ours, selection};

/// The longest time for one test. JUnit enforces it.
const LIMIT_SECONDS: u64 = 120;
/// If a JVM prints nothing for this long, it hangs: JUnit's own limit has passed several times.
const SILENCE: Duration = Duration::from_secs(2 * LIMIT_SECONDS + 60);

/// Runs the tests that need only clients.
pub(crate) fn clients(suite: &Suite) -> Vec<TestOutcome> {
    run(suite, "clients")
}

/// Runs the tests of the admin client and the command-line tools, and the slow tests.
pub(crate) fn admin(suite: &Suite) -> Vec<TestOutcome> {
    run(suite, "admin")
}

/// Runs the tests of TLS, SASL, ACLs and quotas.
pub(crate) fn security(suite: &Suite) -> Vec<TestOutcome> {
    run(suite, "security")
}

/// Runs the tests of Kafka Streams.
pub(crate) fn streams(suite: &Suite) -> Vec<TestOutcome> {
    run(suite, "streams")
}

fn run(suite: &Suite, part: &str) -> Vec<TestOutcome> {
    let list = fs::read_to_string(ours("apache-kafka/classes.txt")).expect("the list of classes can be read");
    let classes = chosen(&list, part, &selection());
    let log = fs::File::create(directory().join(format!("{}.log", suite.name))).expect("the log can be made");
    in_parallel(&classes, |number, classes| {
        let folder = directory().join(suite.name).join(number.to_string());
        let mut tests = Tests { folder, log: &log, jvm: None, outcomes: Vec::new() };
        classes.for_each(|(version, name)| tests.class(version, name));
        tests.outcomes
    })
}

/// The version and the name of each class that `only` names, with the pattern of its methods. Without names: all of `part`.
fn chosen<'a>(list: &'a str, part: &str, only: &str) -> Vec<(&'a str, String)> {
    let mut classes = Vec::new();
    for line in list.lines().filter(|line| !line.starts_with('#')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [version, name, of] = words[..] else { continue };
        if only.is_empty() && of == part {
            classes.push((version, name.to_owned()));
        }
        for wanted in only.split_whitespace() {
            let (class, methods) = wanted.split_at(wanted.find('#').unwrap_or(wanted.len()));
            if name.contains(class) {
                classes.push((version, format!("{name}{methods}")));
            }
        }
    }
    // Each version needs a JVM of its own.
    classes.sort_by_key(|(version, _)| Reverse(*version));
    classes
}

/// The outcomes so far, and the JVM that runs the tests.
struct Tests<'a> {
    /// Has the files of the JVM and of its nodes.
    folder: PathBuf,
    /// Gets a line for each test.
    log: &'a fs::File,
    jvm: Option<Jvm>,
    outcomes: Vec<TestOutcome>,
}

impl Tests<'_> {
    /// Runs one class in the JVM of its version.
    fn class(&mut self, version: &str, name: &str) {
        if self.jvm.as_ref().is_none_or(|jvm| jvm.version != version) {
            self.jvm = None;
            self.jvm = Some(Jvm::start(&self.folder, version));
        }
        let Some(jvm) = &mut self.jvm else { return };
        let stdout = jvm.stdout.clone();
        let mut at = stdout.len();
        writeln!(jvm.stdin, "{name}").expect("the JVM reads names of classes");
        let mut running = None;
        loop {
            match stdout.wait(at, SILENCE, |line| Some(Line::parse(line))) {
                Ok((_, Some(Line { state, .. }))) if state == "END" => return,
                Ok((_, Some(line))) if line.state == "BEGIN" => running = Some(line),
                Ok((_, line)) => {
                    running = None;
                    if let Some(line) = line {
                        self.note(&line);
                    }
                }
                Err(_) => break,
            }
            at += 1;
        }
        let test = running.map_or_else(|| format!("{name} (class)"), |line| line.test);
        self.note(&Line {
            state: "FAIL".to_owned(),
            test,
            why: "the JVM hung or ended".to_owned(),
            ..Line::default()
        });
        self.jvm = None;
    }

    fn note(&mut self, line: &Line) {
        let text = format!("{}\t{}\t{} ms\t{}\n", line.state, line.test, line.millis, line.why);
        self.log.write_all(text.as_bytes()).expect("the log can be written");
        let (verdict, why) = match (line.state.as_str(), line.why.split_once("later: ")) {
            ("NA", _) => (TestVerdict::Excluded, format!("inside: `{}`", line.why)),
            (_, Some((_, reason))) => (TestVerdict::Excluded, reason.to_owned()),
            ("PASS", _) => (TestVerdict::Pass, String::new()),
            ("SKIP", _) => (TestVerdict::Skip, line.why.clone()),
            _ => (TestVerdict::Fail, line.why.clone()),
        };
        self.outcomes.push(TestOutcome::new(&line.test, verdict, &why));
    }
}

/// The JVM's report about a test. It has the fields state, class, method, variant, milliseconds and
/// reason, separated by tabs.
#[derive(Default)]
struct Line {
    state: String,
    test: String,
    millis: String,
    why: String,
}

impl Line {
    fn parse(text: &str) -> Option<Line> {
        let parts: Vec<&str> = text.split('\t').collect();
        if let [state] = parts[..] {
            return Some(Line { state: state.to_owned(), ..Line::default() });
        }
        let [state, class, method, variant, millis, why] = parts[..] else { return None };
        let class = class.rsplit('.').next().unwrap_or(class);
        let variant = variant.strip_prefix(method).unwrap_or(variant);
        let test = format!("{class}#{method} {variant}").replace(['`', '|'], "'");
        Some(Line {
            state: state.to_owned(),
            test: test.trim_end().to_owned(),
            millis: millis.to_owned(),
            why: why.to_owned(),
        })
    }
}

/// One JVM for many classes, because its start and its warm-up take longer than most tests.
struct Jvm {
    version: String,
    child: Child,
    stdin: ChildStdin,
    stdout: Output,
}

impl Jvm {
    fn start(folder: &Path, version: &str) -> Jvm {
        let home = setup::fetched(&format!("compat/kafka/{version}"));
        let logs = folder.join(version);
        fs::create_dir_all(&logs).expect("the folder of the logs can be made");
        let (start, format) = node();
        let log4j = setup::client("java/log4j2.xml");
        let log = logs.join("jvm.log");
        let err = fs::File::create(&log).expect("the log can be made");
        let mut child = in_own_network("java")
            .args(["-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dlog.level=WARN"])
            .arg(format!("-Djava.io.tmpdir={}", logs.display()))
            .arg(format!("-Dshim.limit={LIMIT_SECONDS}"))
            .arg(format!("-Dshim.logs={}", logs.display()))
            .arg(format!("-Dshim.start={start}"))
            .arg(format!("-Dshim.format={format}"))
            .arg(format!("-Dshim.later={}", ours("apache-kafka/later.txt").display()))
            .arg(format!("-Dlog4j2.configurationFile={}", log4j.display()))
            .arg("-cp")
            .arg(format!("{0}/classes:{0}/jars/libs/*", home.display()))
            .arg("shim.Run")
            // Some tests name their directories from here.
            .current_dir(&logs)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(err)
            .process_group(0)
            .spawn()
            .expect("java starts");
        let stdout = Output::default();
        stdout.follow(child.stdout.take().expect("stdout is piped"));
        let stdin = child.stdin.take().expect("stdin is piped");
        let jvm = Jvm { version: version.to_owned(), child, stdin, stdout };

        // A JVM that cannot run any test is a fault of the setup, and no result of a test.
        let ready = jvm.stdout.wait(0, SILENCE, |line| (line == "READY").then_some(()));
        assert!(ready.is_ok(), "the JVM for Apache Kafka's tests did not start: see {}", log.display());
        jvm
    }
}

impl Drop for Jvm {
    /// The nodes that the JVM started are in its process group.
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}

/// The commands that start a node and format its directories. The words are separated by tabs.
fn node() -> (String, String) {
    match Target::from_env() {
        Target::Ours | Target::Before => {
            let node = setup::minikafka().display().to_string();
            (format!("{node}\tstart"), format!("{node}\tstorage\tformat"))
        }
        Target::Apache => {
            let java = minikafka_tests::node::java(setup::NEW_KAFKA).join("\t");
            // The tests wait for a line in the log of the node.
            (
                format!("{java}\t-Dlog.level=INFO\tkafka.Kafka"),
                format!("{java}\tkafka.tools.StorageTool\tformat"),
            )
        }
    }
}
