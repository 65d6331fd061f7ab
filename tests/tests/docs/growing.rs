//! `docs/growing.md` turns the manual's single node, with its data, into a cluster that can lose any node.

use minikafka_tests::wait::wait_for;

use crate::markdown::Document;
use crate::terminal::Terminal;
use crate::{TOP, blocks_of, run};

pub(crate) const PAGE: &str = "docs/growing.md";

/// Small internal topics, whose partitions still get different leaders.
const SETTINGS: &str = "export KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=3 KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS=3 \
                        KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 KAFKA_BROKER_HEARTBEAT_INTERVAL_MS=200";
/// Each node's file, and its address for clients.
const NODES: [(&str, &str); 3] = [
    ("server.properties", "127.0.0.1:9092"),
    ("2.properties", "127.0.0.1:29092"),
    ("3.properties", "127.0.0.1:31092"),
];

/// Starts the manual's single node from the block that `edit` returns, uses it, and follows the page.
fn grown_cluster(edit: impl Fn(&str) -> String) -> Terminal {
    let running = Document::read("docs/running.md");
    let mut terminal = Terminal::open();
    terminal.run(SETTINGS, "the settings");
    terminal.run(&edit(&blocks_of(&running, "## One node")[0].text), "one node");

    let first = NODES[0].1;
    terminal.run("echo committed > payload", "the value of transactions");
    terminal.run(&format!("{} --create --topic orders --partitions 1", tool("topics", first)), "a topic");
    write_and_read(&mut terminal, first, "before");

    let page = Document::read(PAGE);
    run(&mut terminal, &page, &blocks_of(&page, TOP));
    terminal
}

fn tool(name: &str, address: &str) -> String {
    format!("minikafka kafka-{name} --bootstrap-server {address}")
}

/// Commits a transaction with one record, writes `value`, and reads both in a group. The group would read other
/// records if it had lost its offset.
fn write_and_read(terminal: &mut Terminal, address: &str, value: &str) {
    let transaction = format!(
        "minikafka kafka-producer-perf-test --topic orders --payload-file payload --num-records 1 \
         --throughput -1 --transactional-id payments --producer-props bootstrap.servers={address}"
    );
    terminal.run(&transaction, "a transaction");
    terminal.run(&format!("echo {value} | {} --topic orders", tool("console-producer", address)), "a write");

    let read = terminal.output_of(&format!(
        "{} --topic orders --group billing --from-beginning --isolation-level read_committed --max-messages 2",
        tool("console-consumer", address)
    ));
    assert_eq!(read, format!("committed {value}"));
}

/// Stops a node, checks the cluster through the next one, and starts the node again. `pid` is a shell expression.
fn works_without(terminal: &mut Terminal, index: usize, pid: &str) {
    let (file, _) = NODES[index];
    let (_, address) = NODES[(index + 1) % 3];
    let health = format!("minikafka cluster health --bootstrap-server {address} --wait 1m");
    terminal.run(&format!("{health} && kill {pid} && {{ wait {pid} || true; }}"), "a stop");

    write_and_read(terminal, address, &format!("without-{index}"));
    let topics = tool("topics", address);
    terminal.run(&format!("{topics} --create --topic new-{index}"), "a new topic");

    // Every topic counts: the old one, the internal ones and the new ones.
    let summaries = format!("{topics} --describe | grep ReplicationFactor");
    wait_for("the new topic", || terminal.output_of(&summaries).contains(&format!("new-{index}")));
    let weak = format!("{summaries} | grep -v 'ReplicationFactor: 3.*min.insync.replicas=2' || true");
    assert_eq!(terminal.output_of(&weak), "");

    terminal.run(&format!("minikafka start {file} &"), "a restart");
}

/// The process of the first node. The terminal keeps it, because the page starts that node in the foreground.
const FIRST: &str = "$docs_server";

#[test]
fn a_single_node_grows_into_a_cluster_that_can_lose_any_node() {
    let mut terminal = grown_cluster(str::to_owned);
    terminal.run("added=($(jobs -p | grep -vx $docs_server))", "the new nodes");

    for (index, pid) in [FIRST, "${added[0]}", "${added[1]}"].into_iter().enumerate() {
        works_without(&mut terminal, index, pid);
    }
}

#[test]
fn a_single_node_with_a_static_quorum_grows_into_a_cluster_that_can_lose_it() {
    let mut terminal = grown_cluster(|block| {
        assert!(block.contains("quorum.bootstrap.servers=") && block.contains(" --standalone"), "{block}");
        block.replace("quorum.bootstrap.servers=", "quorum.voters=1@").replace(" --standalone", "")
    });

    works_without(&mut terminal, 0, FIRST);
}
