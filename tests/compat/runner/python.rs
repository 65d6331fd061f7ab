//! The suites that run with pytest.

use std::path::{Path, PathBuf};

use minikafka_tests::setup;

use crate::outcome::{self, TestOutcome};
use crate::suites::{Suite, logged};
use crate::{directory, ours};

/// The test files of aiokafka that need a broker.
const AIOKAFKA_FILES: [&str; 11] = [
    "admin",
    "client",
    "conn",
    "consumer",
    "coordinator",
    "fetcher",
    "pep492",
    "producer",
    "sasl",
    "transactional_consumer",
    "transactional_producer",
];

/// The suite starts nodes itself, with scripts that have the names of Kafka's scripts.
pub(crate) fn kafka_python(suite: &Suite) -> Vec<TestOutcome> {
    let sources = suite.sources();
    // The source package does not contain these files.
    copy(&ours("kafka-python"), &sources);
    let words = ["test/integration"];
    pytest(suite, &sources, &[&sources], &[("KAFKA_VERSION", setup::NEW_KAFKA)], &words)
}

/// The suite starts a node through the docker client. Our own module replaces that client.
pub(crate) fn aiokafka(suite: &Suite) -> Vec<TestOutcome> {
    let checkout = checkout(suite);
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let dir = temporary.path();
    for part in ["tests", "pyproject.toml", "gen-ssl-certs.sh"] {
        copy(&checkout.join(part), &dir.join(part));
    }
    let path = format!("{}:{}", ours("aiokafka/bin").display(), std::env::var("PATH").unwrap_or_default());
    let image = format!("--docker-image=minikafka:2.13_{}", setup::KAFKA);
    let files = AIOKAFKA_FILES.map(|file| format!("tests/test_{file}.py"));
    let mut words = vec!["--timeout=60", &image, "--no-pull", "-k", "not gssapi"];
    words.extend(files.iter().map(String::as_str));
    pytest(suite, dir, &[&ours("aiokafka")], &[("PATH", &path)], &words)
}

/// The suite uses the node in its environment variable.
pub(crate) fn confluent(suite: &Suite) -> Vec<TestOutcome> {
    let checkout = checkout(suite);
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let dir = temporary.path();
    copy(&checkout.join("tests"), &dir.join("tests"));
    let mut node = suite.node();
    let folders = ["admin", "consumer", "producer"].map(|folder| format!("tests/integration/{folder}"));
    let mut words = vec!["--timeout=90", "--asyncio-mode=auto"];
    words.extend(folders.iter().map(String::as_str));
    let env = [("BROKERS", "localhost:9092")];
    let outcomes = pytest(suite, dir, &[&ours("confluent"), dir], &env, &words);
    node.stop();
    outcomes
}

/// Runs pytest in `dir` with our plugin, which writes the outcome of each test.
fn pytest(
    suite: &Suite,
    dir: &Path,
    modules: &[&Path],
    env: &[(&str, &str)],
    arguments: &[&str],
) -> Vec<TestOutcome> {
    let python = setup::fetched("compat/python/bin/python").display().to_string();
    let report = directory().join(format!("{}.pytest.jsonl", suite.name));
    let _ = std::fs::remove_file(&report);
    let report_text = report.display().to_string();
    let mut modules: Vec<String> = modules.iter().map(|path| path.display().to_string()).collect();
    modules.push(ours("report").display().to_string());
    let modules = modules.join(":");
    let mut all = vec![("PYTHONPATH", modules.as_str()), ("MINIKAFKA_REPORT", &report_text)];
    all.extend(env);
    let mut words =
        vec![python.as_str(), "-m", "pytest", "-v", "-p", "minikafka_report", "-p", "no:cacheprovider"];
    words.extend(arguments);
    logged(suite.name, dir, &all, &words);
    outcome::read(&report)
}

fn checkout(suite: &Suite) -> PathBuf {
    let named = suite.checkout.and_then(std::env::var_os);
    PathBuf::from(named.unwrap_or_else(|| panic!("{} needs a checkout", suite.name)))
}

/// Copies a file, or the content of a folder into another folder, which is created if it does not exist.
fn copy(from: &Path, to: &Path) {
    if !from.is_dir() {
        std::fs::copy(from, to).unwrap_or_else(|e| panic!("{}: {e}", from.display()));
        return;
    }
    std::fs::create_dir_all(to).unwrap_or_else(|e| panic!("{}: {e}", to.display()));
    for entry in std::fs::read_dir(from).unwrap_or_else(|e| panic!("{}: {e}", from.display())) {
        let entry = entry.expect("a folder can be listed");
        copy(&entry.path(), &to.join(entry.file_name()));
    }
}
