//! Runs the tests of librdkafka that use a broker, with both group protocols.
//!
//! Each test file gets its own process and cluster, because a test that times out ends the whole test program.

use std::collections::BTreeMap;
use std::fs;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::Target;
use minikafka_tests::setup;

use crate::outcome::{TestOutcome, TestVerdict};
use crate::suites::{self, Suite};
use crate::{directory, in_parallel, selection};

/// The suite disables these files as its own known issues, with the same message as for tests without a broker.
const KNOWN_ISSUES: [&str; 2] = ["0028", "0047"];

/// A configuration of the cluster and the clients.
struct Scenario {
    /// The suite's name for it.
    name: &'static str,
    /// The numbers of the test files that need it; empty for all files.
    files: &'static [&'static str],
    broker: &'static [(&'static str, &'static str)],
    client: &'static str,
}

const SCENARIOS: [Scenario; 3] = [
    Scenario { name: "default", files: &[], broker: &[], client: "" },
    Scenario {
        name: "noautocreate",
        files: &["0045", "0107", "0111"],
        broker: &[("auto.create.topics.enable", "false")],
        client: "",
    },
    Scenario {
        name: "default",
        files: &["0135", "0142"],
        broker: &[
            ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            (
                "listener.name.plaintext.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b user_a=b;",
            ),
            ("connections.max.reauth.ms", "10000"),
        ],
        client: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=b\n",
    },
];

/// Runs the suite. The name of a test ends with the group protocol: `0030_offset_commit classic`.
pub(crate) fn run(suite: &Suite) -> Vec<TestOutcome> {
    let entries = fs::read_dir(suite.sources().join("tests")).expect("the tests can be listed");
    let files: BTreeMap<String, &[&str]> = entries
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter_map(|name| Some((name.get(..4)?.to_owned(), protocols(&name))))
        .collect();
    let only = selection();
    let mut runs = Vec::new();
    // The slowest tests have high numbers, so they start first. Numbers from 1000 are for manual use.
    let is_chosen = |file: &str| file.starts_with('0') && (only.is_empty() || only.contains(file));
    for (file, protocols) in files.iter().rev().filter(|(file, _)| is_chosen(file)) {
        for (at, scenario) in SCENARIOS.iter().enumerate() {
            if scenario.files.is_empty() || scenario.files.contains(&file.as_str()) {
                runs.extend(protocols.iter().map(|protocol| (file, at, *protocol)));
            }
        }
    }
    fs::create_dir_all(directory().join(suite.name)).expect("the folder of the logs can be made");
    let mut outcomes = in_parallel(&runs, |_, runs| {
        runs.flat_map(|(file, scenario, protocol)| run_file(suite, file, *scenario, protocol)).collect()
    });
    // A test fails if it fails in any scenario, and is skipped only if every scenario skips it.
    outcomes.sort_by_key(|o| (o.verdict == TestVerdict::Fail, o.verdict == TestVerdict::Pass));
    outcomes.into_iter().map(|o| (o.test.clone(), o)).collect::<BTreeMap<_, _>>().into_values().collect()
}

/// The group protocols with which a file runs. A share consumer ignores the choice, and its tests are the slowest.
fn protocols(file_name: &str) -> &'static [&'static str] {
    if file_name.contains("-share_") { &["consumer"] } else { &["classic", "consumer"] }
}

fn run_file(suite: &Suite, file: &str, at: usize, protocol: &str) -> Vec<TestOutcome> {
    let scenario = &SCENARIOS[at];
    let mut cluster = Cluster::prepared(&[Target::from_env(); 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    for id in 1..=3 {
        cluster.node(id).set("broker.rack", Some(&format!("RACK{id}")));
        suite
            .node
            .iter()
            .chain(scenario.broker)
            .for_each(|(key, value)| cluster.node(id).set(key, Some(value)));
    }
    cluster.format();
    cluster.start_all();
    let brokers = [1, 2, 3].map(|id| cluster.node(id).bootstrap()).join(",");
    let name = format!("{}/{file}-{at}-{protocol}", suite.name);
    let config = directory().join(format!("{name}.conf")).display().to_string();
    fs::write(&config, format!("bootstrap.servers={brokers}\n{}", scenario.client))
        .expect("the file can be written");
    let env = [
        ("TESTS", file),
        ("TEST_SCENARIO", scenario.name),
        ("TEST_CONSUMER_GROUP_PROTOCOL", protocol),
        ("RDKAFKA_TEST_CONF", &config),
        ("BROKERS", &brokers),
        ("LD_LIBRARY_PATH", "../src:../src-cpp"),
    ];
    // After a failure, the program aborts without flushing its summary.
    let words = ["stdbuf", "-oL", "./test-runner", "-L", "-V", setup::NEW_KAFKA];
    parse(&suites::logged(&name, &suite.sources().join("tests"), &env, &words), file, protocol)
}

/// Parses the last summary. Its rows are `| test | state | time | reason`, with color codes.
fn parse(text: &str, file: &str, protocol: &str) -> Vec<TestOutcome> {
    let Some((_, summary)) = text.rsplit_once(") SUMMARY") else {
        return vec![TestOutcome::new(
            &format!("{file} {protocol}"),
            TestVerdict::Fail,
            "the test program crashed",
        )];
    };
    let plain: String = summary.split('\x1b').filter_map(|part| Some(part.split_once('m')?.1)).collect();
    let outcome = |line: &str| {
        let cells: Vec<&str> = line.splitn(5, '|').map(str::trim).collect();
        let ["", test, state, _, why] = cells[..] else { return None };
        let verdict = match state {
            "PASSED" => TestVerdict::Pass,
            "SKIPPED" => TestVerdict::Skip,
            _ => TestVerdict::Fail,
        };
        let is_local = why.contains("negative test flags") && !KNOWN_ISSUES.contains(&file);
        (test.starts_with(file) && !is_local)
            .then(|| TestOutcome::new(&format!("{test} {protocol}"), verdict, why))
    };
    plain.lines().filter_map(outcome).collect()
}
