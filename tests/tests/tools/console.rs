//! The console tools with input that is not UTF-8, lines that cannot be written, and brokers that are gone.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::setup;
use rustix::process::{Pid, Signal, kill_process};

fn start(node: &Node, tool: &str, words: &str) -> Child {
    let mut command = Command::new(setup::minikafka());
    command.args([tool, "--bootstrap-server", &node.bootstrap()]).args(words.split_whitespace());
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the tool starts")
}

fn run(node: &Node, tool: &str, words: &str, input: &[u8]) -> Output {
    let mut child = start(node, tool, words);
    child.stdin.take().expect("stdin is piped").write_all(input).expect("the tool reads");
    child.wait_with_output().expect("the tool ends")
}

fn first_line(child: &mut Child) -> String {
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().expect("stdout is piped")).read_line(&mut line).expect("a line");
    line
}

/// Presses Ctrl-C until the tool ends, which must be well before it would give up by itself.
fn interrupt(mut child: Child) {
    let deadline = Instant::now() + Duration::from_secs(15);
    while child.try_wait().expect("the tool is ours").is_none() && Instant::now() < deadline {
        kill_process(Pid::from_child(&child), Signal::INT).expect("the tool can be signalled");
        std::thread::sleep(Duration::from_millis(100));
    }
    let _ = child.kill();
    assert_eq!(child.wait().expect("the tool ends").code(), Some(130));
}

#[test]
fn producer_warns_about_input_that_is_not_utf_8() {
    let node = Node::fresh(Target::Ours, &[("num.partitions", "1")]);
    let wide: Vec<u8> = "\u{feff}k:ü\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (input, warning) in
        [("\u{feff}k:ü\n".as_bytes(), ""), (&wide, "UTF-16"), (b"k:\xfc\n", "Windows-1252")]
    {
        let words = "--topic t --property parse.key=true --property key.separator=:";
        let ran = run(&node, "kafka-console-producer", words, input);
        let said = String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.success() && said.contains(warning), "{ran:?}");
    }
    let words =
        "--topic t --partition 0 --offset 0 --max-messages 3 --property print.key=true --timeout-ms 20000";
    assert_eq!(
        run(&node, "kafka-console-consumer", words, b"").stdout,
        b"k\t\xc3\xbc\nk\t\xc3\xbc\nk\t\xfc\n"
    );
}

#[test]
fn a_producer_fails_if_lines_were_not_written() {
    let node = Node::fresh(Target::Ours, &[("num.partitions", "1"), ("message.max.bytes", "1000")]);
    // The broker refuses the second line. The third one is too long to be kept.
    let input = format!("a\n{}\n{}\nb\n", "x".repeat(2_000), "x".repeat(60_000));
    let words = "--topic t --batch-size 1 --max-partition-memory-bytes 1 --max-memory-bytes 50000";
    let ran = run(&node, "kafka-console-producer", words, input.as_bytes());
    let said = String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.code() == Some(1) && said.contains("2 of 4 lines were not written"), "{ran:?}");
    assert_eq!(run(&node, "kafka-get-offsets", "--topic t", b"").stdout, b"t:0:2\n");
}

/// Ctrl-C still ends the tool.
#[test]
fn console_producer_limits_buffered_input_while_the_broker_is_down() {
    let node = Node::prepared(Target::Ours, &[]);
    let mut producer = start(&node, "kafka-console-producer", "--topic t");
    let (mut input, (taken, lines)) = (producer.stdin.take().expect("stdin is piped"), mpsc::channel());
    std::thread::spawn(move || {
        let line = "x".repeat(100_000) + "\n";
        (0..200).try_for_each(|_| input.write_all(line.as_bytes()).ok().and_then(|()| taken.send(()).ok()))
    });
    lines.recv_timeout(WAIT_TIMEOUT).expect("the tool reads");
    let ahead = std::iter::from_fn(|| lines.recv_timeout(Duration::from_millis(500)).ok()).count();
    interrupt(producer);
    assert!(ahead < 10, "{ahead} lines");
}

#[test]
fn ctrl_c_ends_tools_whose_broker_hangs() {
    let node = Node::fresh(Target::Ours, &[("offsets.topic.num.partitions", "1")]);
    run(&node, "kafka-console-producer", "--topic t", b"one\n");
    let words = "--topic t --group g --from-beginning --consumer-property auto.commit.interval.ms=60000";
    let mut consumer = start(&node, "kafka-console-consumer", words);
    assert_eq!(first_line(&mut consumer), "one\n");
    // Nobody reads its output any more, so it waits for that too.
    let mut producer = start(&node, "kafka-verifiable-producer", "--topic other");
    first_line(&mut producer);
    run(&node, "kafka-console-consumer", "--topic other --from-beginning --max-messages 1000", b"");
    node.freeze();
    std::thread::scope(|scope| {
        scope.spawn(|| interrupt(consumer));
        interrupt(producer);
    });
    node.thaw();
}
