//! All clients of the table run the same test on one node, at the same time. After that, Apache Kafka's tools read
//! every file that the node wrote.
//!
//! This program does not use libtest, because the clients share one node and wait for each other at its restart. The
//! arguments are name filters, like with libtest.

use std::panic::catch_unwind;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Instant;

use minikafka_tests::clients::behaviour::ClientTest;
use minikafka_tests::clients::program::Program;
use minikafka_tests::clients::{CLIENTS, Client};
use minikafka_tests::kafka_tools::Tools;
use minikafka_tests::needs::{self, Need};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::report::Report;
use minikafka_tests::verify::observe;

/// Members of KIP-848 learn of a new assignment with their next heartbeat.
const FAST_GROUPS: [(&str, &str); 2] =
    [("group.consumer.min.heartbeat.interval.ms", "300"), ("group.consumer.heartbeat.interval.ms", "300")];

fn main() -> ExitCode {
    if Report::only_lists() {
        println!("{}: test", Report::ALL);
        return ExitCode::SUCCESS;
    }
    if needs::is_plain_cargo_test() {
        return Report::from_args().ignore_all("needs third-party clients");
    }

    let mut report = Report::from_args();
    let wanted = CLIENTS.iter().filter(|c| report.wants(c.name));
    let (chosen, left_out): (Vec<_>, Vec<_>) = wanted.partition(|c| catch_unwind(c.command).is_ok());
    let code = run(&chosen, report);
    if let (ExitCode::SUCCESS, Some(client)) = (code, left_out.first()) {
        // Ends the program as its start would have ended a test.
        (client.command)();
    }
    code
}

fn run(chosen: &[&Client], mut report: Report) -> ExitCode {
    if chosen.is_empty() {
        return report.finish();
    }
    let mut node = Node::fresh(Target::from_env(), &FAST_GROUPS);
    let sessions: Vec<Mutex<ClientTest>> = chosen
        .iter()
        .map(|c| {
            Mutex::new(ClientTest::new(c.name, c.traits, Program::start((c.command)(), &node.bootstrap())))
        })
        .collect();
    let before = side_by_side("before the restart", &sessions, ClientTest::before_restart);
    node.restart();
    let after = side_by_side("after the restart", &sessions, ClientTest::after_restart);
    for ((client, before), after) in chosen.iter().zip(before).zip(after) {
        report.add(client.name, before.and(after.map_err(|e| format!("after the restart: {e}"))));
    }

    // Without these, the client of the same name is skipped, and with it the whole program.
    if !Need::Java.is_met() || !Need::Kcat.is_met() {
        return report.finish();
    }
    let mut tools = Tools::start();
    let seen = observe::everything(&mut tools, &node.bootstrap());
    node.stop();
    report.catch("kafka-dump-log reads every file", || {
        let dumped = tools.dump_directory(&node.data());
        chosen.iter().try_for_each(|client| codecs_at_rest(client, &dumped))
    });
    if Need::ApacheNode.is_met() {
        let name = "the other program opens the directory";
        report.catch(name, || other_program(node, &seen, &mut tools, sessions));
    }
    report.finish()
}

/// Starts the other program on the same data: Apache Kafka after minikafka, or the reverse. It must show the same data,
/// and all groups must continue.
fn other_program(
    mut node: Node,
    expected: &str,
    tools: &mut Tools,
    sessions: Vec<Mutex<ClientTest>>,
) -> Result<(), String> {
    let other = if node.target() == Target::Ours { Target::Apache } else { Target::Ours };
    node.switch(other);
    let found = observe::everything(tools, &node.bootstrap());
    if let Some(difference) = observe::difference(expected, &found) {
        return Err(format!("{other:?} shows something else: {difference}"));
    }
    let java = CLIENTS.iter().find(|c| c.name == "java").expect("the Java client is in the table");
    for session in sessions {
        let mut session = session.into_inner().map_err(|_| "panicked before".to_owned())?;
        session.go_on(Program::start((java.command)(), &node.bootstrap()))?;
    }
    node.stop();
    Ok(())
}

/// Checks that batches keep the codec of the client on the disk.
fn codecs_at_rest(client: &Client, dumped: &[(PathBuf, String)]) -> Result<(), String> {
    let folder = format!("/{}-codecs-", client.name);
    let mine = |(path, _): &&(PathBuf, String)| path.to_string_lossy().contains(&folder);
    let text: String = dumped.iter().filter(mine).map(|(_, text)| text.as_str()).collect();
    let missing =
        client.traits.codecs.iter().find(|codec| !text.contains(&format!("compresscodec: {codec} ")));
    missing.map_or(Ok(()), |codec| Err(format!("{}: no batch on disk has {codec}", client.name)))
}

/// Runs the same step of every client in parallel, and prints how long each took.
fn side_by_side(
    what: &str,
    sessions: &[Mutex<ClientTest>],
    step: impl Fn(&mut ClientTest) -> Result<(), String> + Sync,
) -> Vec<Result<(), String>> {
    let step = &step;
    std::thread::scope(|scope| {
        let run = |session: &Mutex<ClientTest>| match session.lock() {
            Ok(mut session) => {
                let started = Instant::now();
                let result = step(&mut session);
                println!("{what}: {} took {:.1} s", session.name(), started.elapsed().as_secs_f64());
                result
            }
            Err(_) => Err("panicked before".to_owned()),
        };
        let threads: Vec<_> = sessions.iter().map(|s| scope.spawn(move || run(s))).collect();
        threads.into_iter().map(|t| t.join().unwrap_or_else(|_| Err("panicked".to_owned()))).collect()
    })
}
