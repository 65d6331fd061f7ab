//! Runs the programs in `client/examples`, and the Avro example.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use client::{Client, Record};
use minikafka_tests::dev::Dev;
use minikafka_tests::setup;

/// Runs a program to its end, and returns what it has printed.
fn output(program: &Path, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs an example until it has printed a line for each of 50 records, and interrupts it. It must have committed them.
async fn processes_and_commits_everything(example: &str, topic: &str, group: &str) {
    let (dev, program) = (Dev::start(&[]), setup::example(example));
    dev.put(&format!("topics/{topic}"), serde_json::json!({"partitions": 3}));
    let client = Client::builder().bootstrap_servers(dev.bootstrap()).build().unwrap();
    let producer = client.producer().unwrap();
    for number in (0..50).map(|number| number.to_string()) {
        drop(producer.send(Record::to(topic).key(&number).value(&number)).await.unwrap());
    }
    producer.flush().await;

    let mut child = Command::new(program).arg(dev.bootstrap()).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    let printed: BTreeSet<String> = lines.take(50).map(Result::unwrap).collect();
    rustix::process::kill_process(rustix::process::Pid::from_child(&child), rustix::process::Signal::INT)
        .unwrap();

    assert!(child.wait().unwrap().success());
    let committed = client.admin().committed(group, None).await.unwrap();
    assert_eq!((printed.len(), committed.values().map(|committed| committed.offset).sum()), (50, 50_i64));
}

#[tokio::test]
async fn workers_ship_every_order_and_commit_at_ctrl_c() {
    processes_and_commits_everything("workers", "orders", "shipping").await;
}

#[tokio::test]
async fn partition_workers_book_every_payment_and_commit_at_ctrl_c() {
    processes_and_commits_everything("partitions", "payments", "ledger").await;
}

#[test]
fn transfer_writes_a_debit_for_each_payment() {
    let dev = Dev::start(&[]);

    assert!(output(&setup::example("transfer"), &[dev.bootstrap()]).ends_with("3 payments are booked\n"));

    let debits = dev.get("topics/debits/records");
    let values: Vec<_> =
        debits["records"].as_array().unwrap().iter().map(|record| &record["value"]).collect();
    assert_eq!(values, ["12", "30", "5"]);
}

#[test]
fn json_order_is_read_back() {
    let dev = Dev::start(&[]);

    let printed = output(&setup::example("json"), &[dev.bootstrap()]);

    assert_eq!(printed, "read Order { customer: \"ada\", cents: 1200 }\n");
}

#[test]
#[ignore = "needs the Avro example"]
fn avro_order_is_read_back_through_the_schema_registry() {
    let program = setup::fetched("avro/debug/avro-orders");
    let dev = Dev::start(&[]);

    let printed = output(&program, &[dev.bootstrap(), dev.schema_registry_url()]);

    assert_eq!(printed, "read Order { customer: \"ada\", cents: 1200 }\n");
    assert_eq!(dev.get("topics/avro-orders/records")["records"].as_array().unwrap().len(), 1);
}
