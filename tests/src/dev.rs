//! Launches `minikafka dev`, and calls its control API over HTTP, as the tests of an application do.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::needs::Need;
use crate::node::output::Output;
use crate::node::process::dying_with_the_test;
use crate::node::{LOOPBACK, WAIT_TIMEOUT};
use crate::setup;
use crate::wire::http;

/// Defines a test for each mode of the controller. `$test` gets the options of `dev` for that mode.
#[macro_export]
macro_rules! dev_in_both_modes {
    ($($(#[$attribute:meta])* $test:ident),+ $(,)?) => {
        mod kraft {
            $(#[test] $(#[$attribute])* fn $test() { super::$test(&[]) })+
        }
        mod zookeeper {
            $(#[test] $(#[$attribute])* fn $test() { super::$test(&["--zookeeper"]) })+
        }
    };
}

/// A running cluster.
pub struct Dev {
    /// Its process. Unless it was started by [`Self::spawn`], it exits when its standard input is closed.
    pub child: Child,
    /// Its log.
    pub output: Output,
    /// The line of `--ready-json`. It is null after [`Self::spawn`].
    pub ready: Value,
}

impl Dev {
    /// Starts three brokers with these further options.
    pub fn three(words: &[&str]) -> Self {
        Self::start(&[&["--brokers", "3"], words].concat())
    }

    /// Starts `dev` with these options on free ports of the loopback address, and waits until it is ready.
    pub fn start(words: &[&str]) -> Self {
        Self::run(dying_with_the_test(setup::minikafka()), words)
    }

    /// Like [`Self::start`], with another build of minikafka.
    pub fn of_build(program: &Path, words: &[&str]) -> Self {
        Self::run(dying_with_the_test(program), words)
    }

    /// Like [`Self::start`], with a limit on open files.
    pub fn with_open_files(files: usize, words: &[&str]) -> Self {
        Need::Linux.require();
        let mut command = dying_with_the_test("prlimit");
        command.arg(format!("--nofile={files}:{files}")).arg(setup::minikafka());
        Self::run(command, words)
    }

    /// Starts `dev` on free ports as a user would, without the options for test kits, and does not wait for it.
    ///
    /// [`Self::wait_for_brokers`] returns the addresses. The methods that need [`Self::ready`] are not available.
    pub fn spawn(words: &[&str], environment: &[(&str, &str)]) -> Self {
        let mut command = dying_with_the_test(setup::minikafka());
        command.envs(environment.iter().copied());
        let mut dev = Self::launch(command, words);
        dev.output.follow(dev.child.stdout.take().expect("stdout is piped"));
        dev
    }

    fn run(command: Command, words: &[&str]) -> Self {
        let host = LOOPBACK.to_string();
        let mut options = vec!["--ready-json", "--until-stdin-closes"];
        let has_listeners = words.iter().any(|word| word.starts_with("listeners=") || *word == "--host");
        if !has_listeners {
            options.extend(["--host", &host]);
        }
        options.extend(words);
        let mut dev = Self::launch(command, &options);

        // The first line of the standard output announces that the cluster is ready.
        let mut line = String::new();
        let stdout = dev.child.stdout.take().expect("stdout is piped");
        BufReader::new(stdout).read_line(&mut line).expect("it writes text");
        dev.ready = serde_json::from_str(&line).expect("the first line is JSON");
        dev
    }

    /// Starts the process and collects its standard error. The caller reads its standard output.
    fn launch(mut command: Command, words: &[&str]) -> Self {
        let mut child = command
            .args(["dev", "--port", "0"])
            .args(words)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the node's program starts");

        let output = Output::default();
        output.follow(child.stderr.take().expect("stderr is piped"));
        Self { child, output, ready: Value::Null }
    }

    /// Waits until the log announces the brokers, and returns their addresses.
    pub fn wait_for_brokers(&self) -> Vec<String> {
        let addresses = |line: &str| {
            let (_, list) = line.split_once("Bootstrap address: ")?;
            let list = list.split_whitespace().next()?;
            Some(list.split(',').map(|address| address.replace("localhost", &LOOPBACK.to_string())).collect())
        };
        self.output.wait(0, WAIT_TIMEOUT, addresses).expect("it logs its bootstrap address").1
    }

    /// Shuts the cluster down with SIGTERM, and checks that it exits successfully. Dropping it kills it instead.
    pub fn stop(mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).expect("dev is running");
        assert!(self.child.wait().expect("dev exits").success());
    }

    /// The value for `bootstrap.servers`.
    pub fn bootstrap(&self) -> &str {
        self.ready["bootstrap"].as_str().expect("it has addresses")
    }

    /// The value for `schema.registry.url`.
    pub fn schema_registry_url(&self) -> &str {
        self.ready["schemaRegistryUrl"].as_str().expect("it has a registry")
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
        // A concurrent call may open a port that was tried, and close the next one.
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
    http::call(address, method, &format!("/v1/{path}"), body).ok()
}

impl Drop for Dev {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}", self.output.tail());
        }
    }
}
