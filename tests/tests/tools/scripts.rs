//! Shell scripts of the kinds that operators of Kafka have (`tests/scripts`) run unchanged when `PATH` finds our tools first. They
//! print what they print with Apache Kafka's tools.
//!
//! With `MINIKAFKA_RECORD=1`, Apache Kafka's tools run, and the test records their output in `NAME.out`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::compare::command_lines;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Target, java};
use minikafka_tests::setup;

const SETTINGS: &[(&str, &str)] = &[
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

fn link_our_tools(bin: &Path) {
    let linked = Command::new(setup::minikafka()).arg("link").arg(bin).status();
    assert!(linked.expect("minikafka runs").success());
}

fn write_apache_kafkas_tools(bin: &Path) {
    for (name, class) in command_lines::classes() {
        let text = format!("#!/bin/sh\nexec '{}' {class} \"$@\"\n", java(setup::KAFKA).join("' '"));
        for path in [bin.join(name), bin.join(format!("{name}.sh"))] {
            fs::write(&path, &text).expect("a file can be written");
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("it is ours");
        }
    }
}

fn scripts() -> Vec<PathBuf> {
    let entries = fs::read_dir(setup::root().join("tests/scripts")).expect("the folder of the scripts");
    let paths = entries.flatten().map(|entry| entry.path());
    let mut scripts: Vec<PathBuf> =
        paths.filter(|path| path.extension().is_some_and(|end| end == "sh")).collect();
    scripts.sort();
    scripts
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn scripts_written_for_apache_kafka_tools_run_unchanged() {
    // The scripts are written for the commands of GNU.
    Need::Linux.require();
    let records = std::env::var_os("MINIKAFKA_RECORD").is_some();
    let dir = tempfile::tempdir().expect("a temporary directory");
    if records {
        write_apache_kafkas_tools(dir.path())
    } else {
        link_our_tools(dir.path())
    }
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap_or_default());
    let cluster = Cluster::start(Target::from_env(), &[Role::Combined; 3], Mode::KRAFT, SETTINGS);
    let brokers: Vec<String> = cluster.brokers().into_iter().map(|id| cluster.node(id).bootstrap()).collect();
    for script in scripts() {
        let mut command = Command::new(&script);
        command.env("PATH", &path).env("BROKERS", brokers.join(","));
        let output = command.env("LC_ALL", "C.UTF-8").current_dir(dir.path()).output().expect("bash runs");
        let [printed, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        assert!(output.status.success(), "{}: {}\n{printed}{errors}", script.display(), output.status);
        let recorded = script.with_extension("out");
        if records {
            fs::write(&recorded, &*printed).expect("the output can be written");
        }
        let expected = fs::read_to_string(recorded).expect("the recorded output");
        assert_eq!(printed, expected, "{}\n{errors}", script.display());
    }
}
