//! Runs the programs in `client/examples`, and the Avro example.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use client::{Client, Record};
use minikafka_tests::dev::Dev;
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;
use serde_json::json;

/// Runs a program to its end, and returns what it has printed.
fn output(program: &Path, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs an example until it has printed a line for each of 50 records, and interrupts it. It must have committed them.
async fn processes_and_commits_everything(example: &str, topic: &str, group: &str) {
    let (dev, program) = (Dev::start(&[]), setup::example(example));
    dev.put(&format!("topics/{topic}"), json!({"partitions": 3}));
    let client = Client::builder().bootstrap_servers(dev.bootstrap()).build().unwrap();
    let producer = client.producer().unwrap();
    for number in (0..50).map(|number| number.to_string()) {
        drop(producer.send(Record::to(topic).key(&number).value(&number)).await.unwrap());
    }
    producer.flush().await.unwrap();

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

/// Kills an example while it gets 500 records, and runs it again until the group has no lag. Returns
/// the lines of both runs.
fn killed_and_restarted(dev: &Dev, example: &str, topic: &str, group: &str) -> BTreeSet<String> {
    dev.put(&format!("topics/{topic}"), json!({"partitions": 3}));
    dev.put("topics/invoices", json!({"partitions": 1}));
    let write = |numbers: std::ops::Range<i32>| {
        let records = numbers.map(|number| json!({"value": number.to_string(), "partition": number % 3}));
        dev.post(&format!("topics/{topic}/records"), records.collect());
    };
    let program = setup::example(example);
    let start = || Command::new(&program).arg(dev.bootstrap()).stdout(Stdio::piped()).spawn().unwrap();
    let has_lag = |lag: i64| {
        let groups = dev.get("groups");
        groups["groups"].as_array().unwrap().iter().any(|it| it["group"] == group)
            && dev.get(&format!("groups/{group}"))["lag"] == lag
    };

    write(0..50);
    let mut first = start();
    wait_for("the first records", || has_lag(0));
    write(50..500);
    first.kill().unwrap();

    // The member's session and its transaction expire.
    dev.post("clock/advance", json!({"by": "2m"}));
    write(500..501);
    let mut second = start();
    wait_for("the other records", || has_lag(0));
    second.kill().unwrap();

    let printed =
        [first, second].map(|child| String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap());
    printed.iter().flat_map(|text| text.lines()).map(str::to_owned).collect()
}

#[test]
fn workers_ship_every_order_despite_a_kill() {
    assert_eq!(killed_and_restarted(&Dev::start(&[]), "workers", "orders", "shipping").len(), 501);
}

#[test]
fn queue_worker_does_every_job_despite_a_kill() {
    assert_eq!(killed_and_restarted(&Dev::start(&[]), "queue", "jobs", "workers").len(), 501);
}

#[tokio::test]
async fn every_order_gets_one_invoice_despite_a_kill() {
    let dev = Dev::start(&[]);
    killed_and_restarted(&dev, "invoices", "orders", "billing");

    let client = Client::builder().bootstrap_servers(dev.bootstrap()).build().unwrap();
    super::consumer::send(&client, "invoices", 501..502).await;
    let mut numbers = Vec::from_iter(
        super::all_records(&client, "invoices", 502).await.iter().map(super::consumer::number),
    );
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..502));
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
