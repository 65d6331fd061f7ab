//! `minikafka apply`, `export` and `import`, and the servers that apply a file when they start.

mod apply;
mod copies;
mod other_clusters;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::setup;
use serde_json::Value;
use tempfile::TempDir;

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"total","type":"long"}]}"#;

fn command(bootstrap: &str, words: &[&str]) -> Command {
    let mut command = dying_with_the_test(setup::minikafka());
    command.args(words).args(["--bootstrap-server", bootstrap]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// The standard output of a command that succeeds, or the standard error of one that fails.
fn run_with(bootstrap: &str, words: &[&str], input: impl AsRef<[u8]>) -> Result<String, String> {
    let mut child = command(bootstrap, words).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_ref()).unwrap();
    let output = child.wait_with_output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn run(bootstrap: &str, words: &[&str]) -> Result<String, String> {
    run_with(bootstrap, words, "")
}

/// The record lines of an export.
fn records(export: &str) -> Vec<Value> {
    let lines = export.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let mut records = Vec::from_iter(lines.filter(|line| line.get("offset").is_some()));
    records.sort_by_key(|record| record["partition"].as_i64());
    records
}

/// The values of a topic, decoded, by partition and offset.
fn values(bootstrap: &str, topic: &str) -> Vec<Value> {
    let export = run(bootstrap, &["export", "--topic", topic, "--decode"]).unwrap();
    records(&export).into_iter().map(|mut record| record["value"].take()).collect()
}

struct Files(TempDir);

impl Files {
    fn new(files: &[(&str, &str)]) -> Self {
        let this = Self(tempfile::tempdir().unwrap());
        files.iter().for_each(|(name, text)| this.write(name, text));
        this
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).unwrap();
    }

    fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.0.path().join(name)
    }

    fn stack(&self) -> String {
        self.path("stack.yaml").display().to_string()
    }
}
