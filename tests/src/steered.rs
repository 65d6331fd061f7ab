//! A cluster of `minikafka dev` that a test steers by HTTP, as the tests of an application do.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::needs::Need;
use crate::node::output::Output;
use crate::node::process::dying_with_the_test;
use crate::scrape::exchange;
use crate::setup;

/// Defines a test for each mode of the controller. `$test` gets the options of `dev` for that mode.
#[macro_export]
macro_rules! steered_in_both_modes {
    ($($test:ident),+ $(,)?) => {
        mod kraft {
            $(#[test] fn $test() { super::$test(&[]) })+
        }
        mod zookeeper {
            $(#[test] fn $test() { super::$test(&["--zookeeper"]) })+
        }
    };
}

/// A running cluster.
pub struct Steered {
    /// Its process. The cluster ends when the standard input is closed.
    pub child: Child,
    /// Its log.
    pub output: Output,
    /// The line of `--ready-json`.
    pub ready: Value,
}

impl Steered {
    /// Starts three brokers with these further options.
    pub fn three(words: &[&str]) -> Self {
        Self::start(&[&["--brokers", "3"], words].concat())
    }

    /// Starts `dev` with these options on free ports of 127.0.0.1, and waits until it is ready.
    pub fn start(words: &[&str]) -> Self {
        Self::run(dying_with_the_test(setup::minikafka()), words)
    }

    /// Like [`Self::start`], with a limit on open files.
    pub fn with_open_files(files: usize, words: &[&str]) -> Self {
        Need::Linux.require();
        let mut command = dying_with_the_test("prlimit");
        command.arg(format!("--nofile={files}:{files}")).arg(setup::minikafka());
        Self::run(command, words)
    }

    fn run(mut command: Command, words: &[&str]) -> Self {
        let has_listeners = words.iter().any(|word| word.starts_with("listeners=") || *word == "--host");
        let mut child = command
            .args(["dev", "--port", "0", "--ready-json", "--until-stdin-closes"])
            .args(if has_listeners { &[][..] } else { &["--host", "127.0.0.1"] })
            .args(words)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the node's program starts");
        let (output, mut line) = (Output::default(), String::new());
        output.follow(child.stderr.take().expect("stderr is piped"));
        BufReader::new(child.stdout.take().expect("stdout is piped"))
            .read_line(&mut line)
            .expect("it writes text");
        let mut started = Self { child, output, ready: Value::Null };
        started.ready = serde_json::from_str(&line).expect("the first line is JSON");
        started
    }

    /// The value for `bootstrap.servers`.
    pub fn bootstrap(&self) -> &str {
        self.ready["bootstrap"].as_str().expect("it has addresses")
    }

    /// The address of a broker.
    pub fn address(&self, node: i64) -> &str {
        let brokers = self.ready["brokers"].as_array().expect("it has brokers");
        brokers
            .iter()
            .find(|broker| broker["id"] == node)
            .and_then(|broker| broker["address"].as_str())
            .expect("it exists")
    }

    /// Sends a request to `/v1/PATH` at the first port that is open. Returns the status and the body.
    pub fn call(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        // Another order may open a port that was tried, and close the next one.
        let twice = [self.bootstrap(); 2].into_iter().flat_map(|addresses| addresses.split(','));
        let mut answers = twice.filter_map(|address| call(address, method, path, body));
        answers.next().expect("a port answers")
    }

    fn done(&self, method: &str, path: &str, body: &Value) -> Value {
        let (status, answer) = self.call(method, path, body);
        assert_eq!(status, 200, "{method} {path} {body}: {answer}");
        answer
    }

    /// A GET that must succeed.
    pub fn get(&self, path: &str) -> Value {
        self.done("GET", path, &Value::Null)
    }

    /// A PUT that must succeed.
    pub fn put(&self, path: &str, body: Value) -> Value {
        self.done("PUT", path, &body)
    }

    /// A POST that must succeed.
    pub fn post(&self, path: &str, body: Value) -> Value {
        self.done("POST", path, &body)
    }

    /// A DELETE that must succeed.
    pub fn delete(&self, path: &str) -> Value {
        self.done("DELETE", path, &Value::Null)
    }
}

/// Sends a request to `/v1/PATH` at one address. `None` if nothing answers there.
pub fn call(address: &str, method: &str, path: &str, body: &Value) -> Option<(u16, Value)> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let request = format!(
        "{method} /v1/{path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let answer = exchange(address, request.as_bytes()).ok()?;
    Some((answer.status, serde_json::from_str(&answer.body).unwrap_or(Value::String(answer.body))))
}

impl Drop for Steered {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}", self.output.tail());
        }
    }
}
