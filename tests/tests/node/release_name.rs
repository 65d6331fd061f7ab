//! The binary shows the name under which the changelog lists it.

use std::fs;
use std::process::Command;

use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::setup;

fn newest_release() -> String {
    let changelog = fs::read_to_string(setup::root().join("CHANGELOG.md")).expect("it exists");
    let heading = changelog.lines().find_map(|line| line.strip_prefix("## ")).expect("it has a release");
    // A remark may follow the version.
    heading.split([' ', ',', ':']).next().unwrap_or_default().to_owned()
}

fn first_line(option: &str) -> String {
    let output = Command::new(setup::minikafka()).arg(option).output().expect("the binary runs");
    String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned()
}

#[test]
fn help_names_the_release() {
    Need::Minikafka.require();
    assert_eq!(first_line("--help"), format!("minikafka release {}", newest_release()));
}

#[test]
fn version_is_that_of_the_package_and_the_changelog() {
    Need::Minikafka.require();
    assert_eq!(first_line("--version"), format!("minikafka {}", newest_release()));
    assert_eq!(env!("CARGO_PKG_VERSION"), newest_release());
}

#[test]
fn ready_json_and_first_log_line_name_the_release() {
    Need::Minikafka.require();
    let dev = Dev::start(&[]);
    assert_eq!(dev.ready["release"], newest_release());
    assert_eq!(dev.ready["version"], newest_release());

    let node = Node::fresh(Target::from_env(), &[]);
    for log in [&dev.output, node.output()] {
        let (_, first) = log.wait(0, WAIT_TIMEOUT, |line| Some(line.to_owned())).unwrap();
        assert!(first.contains(&format!("minikafka release {} ", newest_release())), "{first}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn dashboard_names_the_release() {
    Need::Minikafka.require();
    let dev = Dev::start(&[]);
    Browser::open(&format!("http://{}/", dev.bootstrap()), (1200, 900)).wait_for(&newest_release());
}
