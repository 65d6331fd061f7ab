//! Calls a Schema Registry, and runs `minikafka schema-registry`.

use std::process::{Child, Stdio};

use serde_json::{Value, json};

use crate::node::WAIT_TIMEOUT;
use crate::node::output::Output;
use crate::node::process::dying_with_the_test;
use crate::setup;
use crate::wire::http;

/// Sends a request such as `GET /subjects`. Returns the status and the body, or `None` if there is no response.
pub fn call(url: &str, line: &str, body: &Value) -> Option<(u16, Value)> {
    let rest = url.strip_prefix("http://").expect("the URL is for HTTP");
    let (address, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (method, path) = line.split_once(' ').expect("the line has a method");
    http::call(address, method, &format!("{prefix}{path}"), body).ok()
}

/// The body of a successful GET request.
pub fn get(url: &str, path: &str) -> Value {
    let (status, body) = call(url, &format!("GET {path}"), &Value::Null).expect("the registry responds");
    assert_eq!(status, 200, "{path}: {body}");
    body
}

/// The request body for an Avro schema that is different for each number.
pub fn numbered(number: usize) -> Value {
    let fields =
        ["id", "customer", "article", "count", "price"].map(|name| json!({"name": name, "type": "long"}));
    json!({"schema": json!({"type": "record", "name": "Order", "doc": number.to_string(), "fields": fields}).to_string()})
}

/// Registers [`numbered`], and returns its id if that succeeds.
pub fn register(url: &str, subject: &str, number: usize) -> Option<i64> {
    call(url, &format!("POST /subjects/{subject}/versions"), &numbered(number))?.1["id"].as_i64()
}

/// A process of `minikafka schema-registry`. Dropping it kills it.
pub struct Standalone {
    /// The process.
    pub child: Child,
    /// Its log.
    pub output: Output,
}

impl Standalone {
    /// Starts it on a free port, with these further properties or variables, and does not wait for it.
    pub fn spawn(bootstrap: &str, properties: &[(&str, &str)]) -> Self {
        let mut command = dying_with_the_test(setup::minikafka());
        command.args(["schema-registry", "--override", "listeners=http://127.0.0.1:0"]);
        command.env("SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS", bootstrap);
        for (key, value) in properties {
            match key.starts_with(char::is_uppercase) {
                true => command.env(key, value),
                false => command.args(["--override", &format!("{key}={value}")]),
            };
        }

        let mut child = command.stdout(Stdio::piped()).spawn().expect("the program starts");
        let output = Output::default();
        output.follow(child.stdout.take().expect("stdout is piped"));
        Self { child, output }
    }

    /// Waits until it is ready, and returns its URL.
    pub fn url(&self) -> String {
        let url = |line: &str| Some(line.split_once("Schema Registry: ")?.1.split(' ').next()?.to_owned());
        self.output.wait(0, WAIT_TIMEOUT, url).expect("it logs its address").1
    }
}

impl Drop for Standalone {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
