//! A proxy delays the EndTxn request of a Java producer. The producer retries it and begins its next transaction, and
//! then the delayed request arrives. With transaction protocol v1, it would end the second transaction (KAFKA-17754).

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use client::{Client, IsolationLevel, TopicPartition};
use minikafka_tests::node::{LOOPBACK, Node, Target, java};
use minikafka_tests::setup;
use minikafka_tests::wait::until_async;
use minikafka_tests::wire::Wire;
use protocol::versions::ApiKey;

const TOPIC: &str = "late";

/// The first EndTxn that has come to the proxy, without its length.
type Held = Arc<OnceLock<Vec<u8>>>;

/// Passes the requests of a client on, except for the first EndTxn of all clients.
fn pass_on(mut client: TcpStream, server: &str, held: &Held) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    let (mut answers, mut back) = (server.try_clone()?, client.try_clone()?);
    thread::spawn(move || io::copy(&mut answers, &mut back));
    let mut length = [0; 4];
    while client.read_exact(&mut length).is_ok() {
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        client.read_exact(&mut frame)?;
        let is_held = frame.starts_with(&ApiKey::END_TXN.to_be_bytes()) && held.set(frame.clone()).is_ok();
        if !is_held {
            server.write_all(&[&length[..], &frame].concat())?;
        }
    }
    server.shutdown(Shutdown::Both)
}

/// A node that clients reach through the proxy.
fn node_behind_a_proxy(held: &Held) -> Node {
    let proxy = TcpListener::bind((LOOPBACK.ip(), 0)).expect("a port is free");
    let advertised = format!("PLAINTEXT://{}", proxy.local_addr().expect("it is bound"));
    let node = Node::prepared(Target::from_env(), &[("num.partitions", "1")]);
    node.set("advertised.listeners", Some(&advertised));
    node.format();
    let (server, held) = (node.bootstrap(), Arc::clone(held));
    thread::spawn(move || {
        for client in proxy.incoming().flatten() {
            let (server, held) = (server.clone(), Arc::clone(&held));
            thread::spawn(move || pass_on(client, &server, &held));
        }
    });
    node.started()
}

/// Runs both transactions; the first one ends with `first_end`. Returns the committed values.
async fn committed_after_a_late(first_end: &str) -> Vec<String> {
    let held = Held::default();
    let node = node_behind_a_proxy(&held);
    let words = java(setup::KAFKA);
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).arg("LateEnd");
    command.args([TOPIC, first_end, &node.bootstrap()]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut producer = command.spawn().expect("a Java virtual machine");
    let mut lines = BufReader::new(producer.stdout.take().expect("its output")).lines().map_while(Result::ok);
    assert!(lines.any(|line| line == "in the middle"), "the producer has ended early");

    let late = held.get().expect("the proxy holds a request");
    Wire::connect(&node.bootstrap()).and_then(|mut wire| wire.exchange(late)).expect("an answer");
    drop(producer.stdin.take());
    assert!(producer.wait().expect("an exit status").success(), "the second transaction has failed");

    let builder = Client::builder().bootstrap_servers(node.bootstrap());
    let client = builder.isolation_level(IsolationLevel::ReadCommitted).build().expect("a client");
    let mut consumer = client.consumer().expect("a consumer");
    let partition = TopicPartition::from((TOPIC, 0));
    consumer.assign([&partition]);
    consumer.seek(&partition, 0).expect("an assigned partition");
    let mut values = Vec::new();
    let poll = async || {
        let records = consumer.poll(Duration::from_millis(200)).await.expect("records");
        let each = records.into_iter().map(|record| record.value.unwrap_or_default());
        values.extend(each.map(|value| String::from_utf8_lossy(&value).into_owned()));
        (consumer.position(&partition), values.clone())
    };
    // Four records and two markers.
    until_async("both transactions end", poll, |(position, _)| *position >= Some(6)).await;
    values
}

#[tokio::test]
#[ignore = "needs Java"]
async fn a_delayed_commit_request_does_not_commit_the_next_transaction() {
    assert_eq!(committed_after_a_late("commit").await, ["first 1", "first 2"]);
}

#[tokio::test]
#[ignore = "needs Java"]
async fn a_delayed_abort_request_does_not_abort_part_of_the_next_transaction() {
    assert_eq!(committed_after_a_late("abort").await, ["second 1", "second 2"]);
}
