//! What a new user reads first, beside a running `dev` or before anything runs.

use std::net::TcpListener;
use std::process::{Command, Stdio};

use minikafka_tests::dev::Dev;
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::node::output::Output;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::schema_registry::Standalone;
use minikafka_tests::setup;
use serde_json::{Value, json};

/// Returns whether the command succeeds, and its output.
fn run(words: &[&str]) -> (bool, String) {
    let output = Command::new(setup::minikafka()).args(words).output().expect("minikafka runs");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn health_checks_dev_at_its_bootstrap_address() {
    let kafka = Dev::three(&[]);
    let address = kafka.address(1);
    assert!(run(&["health", address]).0 && run(&["health", &format!("http://{address}/")]).0);

    kafka.put("nodes/3", json!({"state": "killed"}));

    let (is_healthy, output) = run(&["health", address]);
    assert!(!is_healthy && output.contains("a node is not running"), "{output}");
}

#[test]
fn a_wrong_command_names_the_right_one() {
    let closed = format!("127.0.0.1:{}", free_port());
    for (words, advice) in
        [(&["health", &closed][..], "minikafka cluster health"), (&["stop"], "kafka-server-stop")]
    {
        let (succeeds, output) = run(words);
        assert!(!succeeds && output.contains(advice) && !output.contains("storage"), "{output}");
    }
}

#[test]
fn the_log_of_several_nodes_says_which_one_speaks() {
    let [text, json] = ["text", "json"].map(|format| Dev::three(&["--log-format", format]));
    let is_memory = |line: &str| line.contains("MiB of memory");

    for node in 1..=3 {
        let names =
            |line: &str| (is_memory(line) && line.contains(&format!(" [node {node}] ("))).then_some(());
        text.output.wait(0, WAIT_TIMEOUT, names).unwrap();

        let object = |line: &str| serde_json::from_str::<Value>(line).unwrap();
        let names = |line: &str| (object(line)["nodeId"] == node && is_memory(line)).then_some(());
        json.output.wait(0, WAIT_TIMEOUT, names).unwrap();
    }
}

#[test]
fn a_tool_says_that_it_waits_for_zookeeper() {
    let mut tool = dying_with_the_test(setup::minikafka());
    tool.args(["kafka-topics", "--list", "--zookeeper", &format!("127.0.0.1:{}", free_port())]);
    let mut tool = tool.stderr(Stdio::piped()).spawn().unwrap();
    let output = Output::default();
    output.follow(tool.stderr.take().unwrap());

    let first = output.wait(0, WAIT_TIMEOUT, |line| Some(line.to_owned()));
    tool.kill().unwrap();
    tool.wait().unwrap();

    assert!(first.unwrap().1.ends_with("use --bootstrap-server. Retrying."));
}

#[test]
fn the_registry_waits_for_a_broker_that_refuses_or_is_silent() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = [silent.local_addr().unwrap().to_string(), format!("127.0.0.1:{}", free_port())];
    let timeouts = [("kafkastore.request.timeout.ms", "200"), ("kafkastore.default.api.timeout.ms", "200")];

    for registry in addresses.map(|address| Standalone::spawn(&address, &timeouts)) {
        let is_verdict = |line: &str| line.contains("Waiting for Kafka") || line.contains(" ERROR ");
        let (_, line) =
            registry.output.wait(0, WAIT_TIMEOUT, |line| is_verdict(line).then(|| line.to_owned())).unwrap();
        assert!(line.contains(" WARN "), "{line}");
    }
}
