//! Runs Apache Kafka's own command-line tools, many of them in one JVM (`tests/clients/java/Tools.java`).

use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::node::output::Output;
use crate::setup;

/// The longest time for one tool.
const LIMIT: Duration = Duration::from_secs(60);

/// A JVM that runs one tool after another.
pub struct Tools {
    child: Child,
    stdout: Output,
    stderr: Output,
}

/// The result of a tool.
#[derive(Debug)]
pub struct Ran {
    /// Exit code.
    pub code: i64,
    /// Standard output and standard error, in order.
    pub text: String,
}

impl Tools {
    /// Starts the JVM with the tools of Apache Kafka [`setup::KAFKA`].
    pub fn start() -> Tools {
        Tools::of(setup::KAFKA)
    }

    /// Starts the JVM with the tools of this version of Apache Kafka.
    pub fn of(version: &'static str) -> Tools {
        Tools::run_by(&crate::node::java(version))
    }

    /// Like [`Tools::start`], without the archive of classes. It changes the order in which reflection finds methods, and so
    /// that of the fields in the JSON of some tools.
    pub fn as_recorded() -> Tools {
        let mut words = crate::node::java(setup::KAFKA);
        words.retain(|word| !word.starts_with("-XX:SharedArchiveFile="));
        Tools::run_by(&words)
    }

    fn run_by(words: &[String]) -> Tools {
        let mut child = Command::new(&words[0])
            // `Tools.java` needs this to see the shutdown hooks, and to catch `System.exit`.
            .arg("--add-opens=java.base/java.lang=ALL-UNNAMED")
            .args(&words[1..])
            .arg("Tools")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("java starts");
        let (stdout, stderr) = (Output::default(), Output::default());
        stdout.follow(child.stdout.take().expect("stdout is piped"));
        stderr.follow(child.stderr.take().expect("stderr is piped"));
        Tools { child, stdout, stderr }
    }

    /// Runs the `main` of a class with these arguments and this standard input.
    pub fn run(&mut self, class: &str, arguments: &[&str], input: &str) -> Ran {
        let from = self.stdout.len();
        let request = json!({"class": class, "args": arguments, "stdin": input});
        writeln!(self.child.stdin.as_mut().expect("stdin is piped"), "{request}")
            .expect("the tools' JVM lives");
        let answer = self.stdout.wait(from, LIMIT, |line| serde_json::from_str::<Value>(line).ok());
        let (_, answer) =
            answer.unwrap_or_else(|why| panic!("{class} {arguments:?}: {why}\n{}", self.stderr.tail()));
        // Some tools print the exception that `Tools.java` uses to catch `exit`.
        let lines = answer["text"].as_str().unwrap_or_default().split_inclusive('\n');
        let text = lines.filter(|l| !l.contains("the tool ended")).collect();
        Ran { code: answer["code"].as_i64().unwrap_or(-1), text }
    }

    /// Like [`Tools::run`], but the exit code must be 0. Returns the output.
    pub fn must(&mut self, class: &str, arguments: &[&str], input: &str) -> String {
        let ran = self.run(class, arguments, input);
        assert_eq!(ran.code, 0, "{class} {arguments:?} printed:\n{}", ran.text);
        ran.text
    }

    /// Reads every file of a log directory with `kafka-dump-log`. Returns the output for each file.
    ///
    /// Panics if the tool reports a problem: an exit code, an exception, a mismatch or an invalid batch.
    pub fn dump_directory(&mut self, data: &Path) -> Vec<(PathBuf, String)> {
        let mut dumped = Vec::new();
        for file in files_below(data) {
            let folder =
                file.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy().into_owned();
            let extension = file.extension().unwrap_or_default().to_string_lossy().into_owned();
            let checked = ["log", "index", "timeindex", "txnindex", "snapshot", "checkpoint"];
            if !checked.contains(&extension.as_str()) || folder.ends_with("-delete") {
                continue;
            }
            let path = file.display().to_string();
            let mut arguments = vec!["--files", &path];
            match extension.as_str() {
                "log" => arguments.extend(["--deep-iteration", "--print-data-log"]),
                "index" => arguments.push("--index-sanity-check"),
                _ => {}
            }
            if folder.starts_with("__cluster_metadata") || extension == "checkpoint" {
                arguments.push("--cluster-metadata-decoder");
            } else if folder.starts_with("__consumer_offsets") && extension == "log" {
                arguments.push("--offsets-decoder");
            }
            let text = self.must("kafka.tools.DumpLogSegments", &arguments, "");
            if let Some(complaint) = complaint(&extension, &text) {
                panic!("kafka-dump-log {arguments:?} complains: {complaint}\n{text}");
            }
            dumped.push((file, text));
        }
        dumped
    }
}

impl Drop for Tools {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs a tool of the binary `minikafka`, with this standard input.
pub fn run_ours(name: &str, arguments: &[&str], input: &str) -> Ran {
    // Both outputs go into one pipe, so that their lines stay in order.
    let (mut output, writer) = std::io::pipe().expect("a pipe can be made");
    let mut command = Command::new(setup::minikafka());
    command.arg(name).args(arguments).stdin(Stdio::piped());
    command.stdout(writer.try_clone().expect("a pipe can be shared")).stderr(writer);
    let mut child = command.spawn().expect("the tool starts");
    drop(command);
    // A tool that ends early leaves its input unread.
    let _ = child.stdin.take().expect("stdin is piped").write_all(input.as_bytes());
    let mut text = Vec::new();
    output.read_to_end(&mut text).expect("the output can be read");
    let status = child.wait().expect("the tool ends");
    let text = String::from_utf8_lossy(&text).into_owned();
    Ran { code: status.code().map_or(-1, i64::from), text }
}

/// Runs a tool that may never end in its own JVM, until it prints a wanted line. Returns the last lines of its output.
///
/// # Errors
/// The output, if the wanted line did not come.
pub fn run_alone(
    class: &str,
    arguments: &[&str],
    limit: Duration,
    mut is_so: impl FnMut(&str) -> bool,
) -> Result<String, String> {
    let words = crate::node::java(setup::KAFKA);
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).arg(class).args(arguments).stdin(Stdio::null());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("java starts");
    let output = Output::default();
    output.follow(child.stdout.take().expect("stdout is piped"));
    output.follow(child.stderr.take().expect("stderr is piped"));
    let seen = output.wait(0, limit, |line| is_so(line).then_some(()));
    let _ = child.kill();
    let _ = child.wait();
    seen.map(|_| output.tail())
}

/// The first line of a dump that reports a problem.
fn complaint(extension: &str, text: &str) -> Option<String> {
    let wrong = [
        "isvalid: false",
        "Exception",
        "Mismatch",
        "mismatch",
        "Non-consecutive",
        "out of order",
        "not match",
        "Failed timestamp",
        "Could not decode",
        "unable to",
        "corrupt",
        "Found ",
        "trailing",
    ];
    let hits = |line: &&str| wrong.iter().any(|w| line.contains(w)) && !line.contains("passed sanity check");
    // The text of a record may contain any of these words. So only the tool's own lines count.
    let own = text.lines().filter(|l| extension != "log" || !l.trim_start().starts_with("| offset"));
    own.into_iter().find(hits).map(str::to_owned)
}

/// All files in a directory and its subdirectories, sorted.
pub fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![directory.to_path_buf()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(&next).expect("the directory can be listed").flatten() {
            let path = entry.path();
            if path.is_dir() { open.push(path) } else { found.push(path) }
        }
    }
    found.sort();
    found
}
