//! The commands of `zookeeper-shell` that depend on its session.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::setup;
use minikafka_tests::zookeeper::{Ensemble, ZooKeeper};

#[test]
fn ephemeral_znodes_last_until_the_shell_exits() {
    let server = ZooKeeper::start_at("127.0.0.1", Ensemble::BuiltIn);
    let shell = |lines: &str| run_ours("zookeeper-shell", &[&server.address()], lines).text;
    let text = shell("create /a\ncreate -s /a/s\ncreate -e -s /a/e\ncreate -e /a/x -1\nls /a\nget -s /a/x");
    assert!(text.contains("Created /a/s0000000000\n"), "{text}");
    assert!(text.contains("[e0000000001, s0000000000, x]\n-1\ncZxid = 0x"), "{text}");
    assert!(!text.contains("ephemeralOwner = 0x0\n"), "{text}");
    let text = shell("stat /a");
    assert!(text.ends_with("ephemeralOwner = 0x0\ndataLength = 0\nnumChildren = 1\n"), "{text}");
    assert!(shell("create -t 5 /b").contains("does not support"));
    for line in ["ls //a", "create /a//b", "delete /a/../a"] {
        assert!(shell(line).contains("bad arguments: path has an empty or relative name"), "{line}");
    }
    assert!(shell("create -s /a/").contains("Created /a/0"));
}

#[test]
fn watches_print_their_events() {
    let server = ZooKeeper::start_at("127.0.0.1", Ensemble::BuiltIn);
    let events = |lines: &str| {
        let text = run_ours("zookeeper-shell", &[&server.address()], lines).text;
        let events =
            text.lines().filter_map(|line| line.strip_prefix("WatchedEvent state:SyncConnected type:"));
        events.collect::<Vec<_>>().join(", ")
    };
    assert_eq!(events("stat -w /a\ncreate /a"), "NodeCreated path:/a");
    assert_eq!(events("get -w /a\nget /a true\nset /a 1\nset /a 2"), "NodeDataChanged path:/a");
    assert_eq!(events("ls -w /a\ncreate /a/b"), "NodeChildrenChanged path:/a");
    assert_eq!(
        events("addWatch /a\nset /a/b 1\ndelete /a/b\nremovewatches /a\ndelete /a"),
        "NodeDataChanged path:/a/b, NodeDeleted path:/a/b"
    );
}

#[test]
fn an_open_shell_reconnects_to_a_server_that_has_lost_its_data() {
    let mut server = ZooKeeper::start_at("127.0.0.1", Ensemble::BuiltIn);
    let mut command = dying_with_the_test(setup::minikafka());
    command.args(["zookeeper-shell", &server.address()]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut shell = command.spawn().unwrap();
    let mut input = shell.stdin.take().unwrap();
    let mut output = BufReader::new(shell.stdout.take().unwrap()).lines().map(Result::unwrap);
    writeln!(input, "create /a").unwrap();
    assert_eq!(output.nth(1).as_deref(), Some("Created /a"));
    server.swap_data();
    writeln!(input, "ls /").unwrap();
    drop(input);
    assert_eq!(output.last().as_deref(), Some("[zookeeper]"));
    assert!(shell.wait().unwrap().success());
}
