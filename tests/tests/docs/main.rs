//! Runs the examples of the documents against the built program, and checks their links and paths. `tests/README.md` has the rules.
//!
//! Nothing has to be listed here to be run. A test has the part of a page from its heading to that of the next test, and
//! [`the_examples_of_all_other_documentation_pages_succeed`] runs the remaining pages.

mod dev_host;
mod growing;
mod links;
mod markdown;
mod operations;
#[rustfmt::skip]
mod programs;
mod rust;
mod terminal;

use minikafka_tests::needs::Need;

use crate::markdown::{Block, Document, Kind};
use crate::terminal::Terminal;

/// The heading of a part that begins with its page.
const TOP: &str = "";
/// This part of the operations page asks the reader to start the node of another page first.
const ADD_BROKERS: &str = "## Add and remove brokers";
/// The traffic to a consumer in rack b, from a leader in rack a and from a follower in its own rack.
const FROM_THE_LEADER: &str = r#"{"reader":"consumer","from":"a","to":"b","#;
const FROM_THE_FOLLOWER: &str = r#"{"reader":"consumer","from":"b","to":"b","#;

macro_rules! parts {
    ($($test:ident: $page:literal from $heading:expr, $(needs $need:ident,)? prints $texts:expr;)+) => {
        /// The page and the first heading of each part.
        const PARTS: &[(&str, &str)] = &[$(($page, $heading)),+];

        $(part_test!($test $($need)?: part($page, $heading, &$texts));)+
    };
}

/// The reason of `#[ignore]` must be a literal, so each need has its own rule.
macro_rules! part_test {
    ($test:ident: $run:expr) => {
        #[test]
        fn $test() {
            $run;
        }
    };
    ($test:ident Curl: $run:expr) => { part_test!($test Curl "needs curl": $run); };
    ($test:ident Kcat: $run:expr) => { part_test!($test Kcat "needs kcat": $run); };
    ($test:ident Openssl: $run:expr) => { part_test!($test Openssl "needs openssl": $run); };
    ($test:ident $need:ident $reason:literal: $run:expr) => {
        #[test]
        #[ignore = $reason]
        fn $test() {
            Need::$need.require();
            $run;
        }
    };
}

// A consumer that finds nothing may still end with 0, so each part names lines that must be printed.
parts! {
    readme: "README.md" from TOP, prints ["hello"];
    running_for_development: "docs/running.md" from TOP, prints [];
    running_with_topics: "docs/running.md" from "### Topics at startup", prints ["Created topic orders."];
    running_in_ci: "docs/running.md" from "### In CI", prints ["The cluster is healthy"];
    running_one_node: "docs/running.md" from "## One node", prints [];
    running_several_nodes: "docs/running.md" from "## Several nodes", prints ["CurrentVoters:", "Topic: orders"];
    running_with_zookeeper: "docs/running.md" from "## With ZooKeeper", prints ["Topic: orders"];
    secured_cluster: "docs/secured-cluster.md" from TOP, needs Openssl, prints ["The cluster is healthy", "hello", "billing ", "notAfter="];
    standard_clients: "docs/clients.md" from TOP, needs Kcat, prints ["hello"];
    rust_client: "docs/clients.md" from "## The Rust library", prints [];
    control_api: "docs/control-api.md" from TOP, needs Curl, prints ["{\"id\":2,\"state\":\"killed\""];
    testing_your_application: "docs/testing-your-application.md" from TOP, needs Curl, prints [];
    explore: "docs/explore.md" from TOP, prints ["0 of 1 fault broke a test"];
    schema_registry: "docs/schema-registry.md" from TOP, needs Curl, prints ["{\"is_compatible\":false", "[\"orders-value\",\"pots-value\"]"];
    apply: "docs/apply.md" from TOP, prints ["0 changes planned", "Imported 1 record", "{\"partition\":"];
    tools: "docs/tools.md" from TOP, prints ["Topic: orders"];
    operations_health: "docs/operations.md" from TOP, prints ["The cluster is healthy"];
    operations: "docs/operations.md" from ADD_BROKERS, prints ["Broker 2 has no replicas. It is unregistered."];
    recovery: "docs/recovery.md" from TOP, prints ["Created topic clicks."];
    racks: "docs/racks.md" from TOP, needs Curl, prints [FROM_THE_LEADER, FROM_THE_FOLLOWER];
    tour_log: "docs/how-it-works/01-log.md" from TOP, needs Curl, prints ["baseOffset: 2", "00000000000000000003.log"];
    tour_requests: "docs/how-it-works/02-requests.md" from TOP, needs Curl, prints ["tea", "milk"];
    tour_replication: "docs/how-it-works/03-replication.md" from TOP, needs Curl, prints ["safe", "later"];
    tour_raft: "docs/how-it-works/04-raft.md" from TOP, needs Curl, prints ["LeaderEpoch:"];
    tour_controller: "docs/how-it-works/05-controller.md" from TOP, needs Curl, prints ["{\"type\":\"PARTITION_CHANGE"];
    tour_groups: "docs/how-it-works/06-groups.md" from TOP, needs Curl, prints ["\"error\":\"REBALANCE_IN_PROGRESS"];
    tour_transactions: "docs/how-it-works/07-transactions.md" from TOP, needs Curl, prints ["Processed a total of 0", "The producer has failed", "Offset:1\tplain"];
    tour_failures: "docs/how-it-works/08-failures.md" from TOP, needs Curl, prints ["Broker 3 was fenced"];
    tour_security: "docs/how-it-works/09-security.md" from TOP, needs Curl, prints ["It was refused"];
    tour_zookeeper: "docs/how-it-works/10-zookeeper.md" from TOP, needs Curl, prints ["[1, 2, 3]", "{\"version\":2,\"brokerid\":", "tea"];
    tour_racks: "docs/how-it-works/11-racks.md" from TOP, needs Curl, prints ["Partition:2\tada\tcup", "Partition:2\tada\tspoon", "Partition:0\tbob", "0 0 100", "tea", "coffee", FROM_THE_LEADER, FROM_THE_FOLLOWER, "milk", "sugar"];
}

/// Covers the pages that have no test of their own.
#[test]
fn the_examples_of_all_other_documentation_pages_succeed() {
    let has_test = |path: &str| path == growing::PAGE || PARTS.contains(&(path, TOP));
    for page in markdown::pages().iter().filter(|page| !has_test(&page.path)) {
        let blocks = blocks_of(page, TOP);
        if !blocks.is_empty() {
            run(&mut Terminal::open(), page, &blocks);
        }
    }
}

fn part(path: &str, heading: &str, beginnings: &[&str]) {
    let page = Document::read(path);
    let blocks = blocks_of(&page, heading);
    assert!(!blocks.is_empty(), "{path} has no example from {heading:?} on");

    let mut terminal = Terminal::open();
    if heading == ADD_BROKERS {
        let running = Document::read("docs/running.md");
        run(&mut terminal, &running, &blocks_of(&running, "## One node"));
    }
    run(&mut terminal, &page, &blocks);

    let printed = terminal.printed();
    for beginning in beginnings {
        let is_there = printed.lines().any(|line| line.starts_with(beginning));
        assert!(is_there, "{path}: no line begins with {beginning:?}:\n{printed}");
    }
}

/// The examples from this heading to the beginning of the next part.
fn blocks_of<'a>(page: &'a Document, heading: &str) -> Vec<&'a Block> {
    let line_of = |heading: &str| if heading == TOP { 0 } else { page.line_of(heading) };
    let start = line_of(heading);
    let starts = PARTS.iter().filter(|(path, _)| *path == page.path).map(|(_, heading)| line_of(heading));
    let end = starts.filter(|line| *line > start).min().unwrap_or(usize::MAX);
    page.examples().filter(|block| (start..end).contains(&block.line)).collect()
}

/// Runs the examples in order.
fn run(terminal: &mut Terminal, page: &Document, blocks: &[&Block]) {
    for block in blocks {
        let place = format!("{}:{}", page.path, block.line);
        match block.kind {
            Kind::Shell => terminal.run(&block.text, &place),
            Kind::Rust => rust::run(page, block, terminal.cluster(&place), &place),
        }
    }
}

#[test]
#[ignore = "needs openssl"]
fn the_secured_cluster_serves_the_renewed_certificate_and_keeps_strangers_out() {
    Need::Openssl.require();
    let page = Document::read("docs/secured-cluster.md");
    let mut terminal = Terminal::open();
    run(&mut terminal, &page, &blocks_of(&page, TOP));

    let renewed = terminal.output_of("openssl x509 -in node-1/node.pem -noout -serial");
    assert!(terminal.printed().contains(&renewed), "{}", terminal.printed());

    // Python's default context verifies this strictly.
    terminal.run("openssl verify -x509_strict -CAfile ca.pem node-{1,2,3}/node.pem", "strict verification");

    // The unit must list the exit code of a clean stop, or systemd reports a failure.
    let text = std::fs::read_to_string(minikafka_tests::setup::root().join(&page.path)).unwrap();
    let successes = text.lines().find_map(|line| line.strip_prefix("SuccessExitStatus=")).unwrap();
    terminal.run("kill $!; code=0; wait $! || code=$?", "a clean stop");
    let code = terminal.output_of("echo $code");
    assert!(successes.split(' ').any(|success| success == code), "{code} is not among {successes}");

    assert!(!terminal.paste("echo secret | run_as alice kafka-console-producer --topic payments"));
    assert!(terminal.printed().contains("TopicAuthorizationException"), "{}", terminal.printed());

    let quorum = "minikafka kafka-metadata-quorum --bootstrap-controller ${controllers[1]} \
                  --command-config tls.properties describe --status";
    let tls = "printf '%s\\n' security.protocol=SSL ssl.truststore.{type=PEM,location=ca.pem}";
    terminal.run(&format!("{tls} default.api.timeout.ms=5000 > tls.properties"), "no certificate");
    assert!(!terminal.paste(quorum));
    terminal
        .run(&format!("{tls} ssl.keystore.{{type=PEM,location=node-2/node.pem}} > tls.properties"), "a node");
    assert!(terminal.paste(quorum), "{}", terminal.printed());
}

#[test]
fn the_readme_has_at_most_120_lines() {
    assert!(Document::read("README.md").length <= 120);
}
