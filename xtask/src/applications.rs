//! `cargo xtask applications`: tests the node with applications of other projects that need transactions, such as Kafka Connect
//! and Flink. They are downloaded from Maven and PyPI into `target/test-setup/applications`.

use std::fs;
use std::path::Path;

use crate::setup::{self, pom, unless_stamped};
use crate::shell::{Failed, Shell};
use crate::test::against_release;

/// The folder of each application, the program in `tests/clients/applications` that uses it, and its Maven artifacts.
const APPLICATIONS: &[(&str, &str, &[&str])] = &[
    (
        "connect",
        "Connect.java",
        &[
            "org.apache.kafka:connect-runtime:4.1.2",
            "org.apache.kafka:connect-mirror:4.1.2",
            "org.apache.logging.log4j:log4j-slf4j-impl:2.24.3",
            "org.apache.logging.log4j:log4j-core:2.24.3",
        ],
    ),
    (
        "flink",
        "FlinkCopier.java",
        &[
            "org.apache.flink:flink-connector-kafka:3.4.0-1.20",
            "org.apache.flink:flink-connector-base:1.20.1",
            "org.apache.flink:flink-streaming-java:1.20.1",
            "org.apache.flink:flink-clients:1.20.1",
            "org.apache.logging.log4j:log4j-slf4j-impl:2.24.3",
            "org.apache.logging.log4j:log4j-core:2.24.3",
        ],
    ),
    (
        "spring",
        "SpringCopier.java",
        &[
            "org.springframework.kafka:spring-kafka:4.0.0",
            "org.apache.logging.log4j:log4j-slf4j2-impl:2.24.3",
            "org.apache.logging.log4j:log4j-core:2.24.3",
        ],
    ),
];

/// Runs the tests whose names contain one of `names`, or all of them.
pub(crate) fn run(shell: &Shell, names: &[&str]) -> Result<(), Failed> {
    setup::run(shell)?;
    for (name, source, artifacts) in APPLICATIONS {
        let dir = shell.setup_dir().join("applications").join(name);
        let pom = pom(artifacts);
        unless_stamped(&dir, &[], &pom, || {
            fs::write(dir.join("pom.xml"), &pom).map_err(|e| Failed(format!("pom.xml: {e}")))?;
            let args = ["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=libs"];
            shell.run_in(&dir, &[], "mvn", &args)
        })?;
        compile(shell, &dir, &shell.root().join("tests/clients/applications").join(source))?;
    }
    let quix = shell.setup_dir().join("applications/quix");
    setup::virtual_environment(shell, &quix, "tests/clients/applications/requirements.txt")?;

    // Other ignored tests of this program have similar names.
    let ignored = ["--test", "coordinators", "--", "--ignored"];
    let listed = shell.read("cargo", &[&["test"], &ignored[..], &["--list", "applications::"]].concat())?;
    let is_chosen = |test: &&str| names.is_empty() || names.iter().any(|name| test.contains(name));
    let tests: Vec<&str> =
        listed.lines().filter_map(|line| line.strip_suffix(": test")).filter(is_chosen).collect();
    if tests.is_empty() {
        return Err(Failed(format!("no test has one of {names:?} in its name")));
    }

    // The tests mostly wait for the end of a session.
    against_release(shell, &[], &[&ignored[..], &["--test-threads=3", "--exact"], &tests].concat())
}

fn compile(shell: &Shell, dir: &Path, source: &Path) -> Result<(), Failed> {
    let classes = dir.join("classes");
    unless_stamped(&classes, &[source], "", || {
        let libraries = format!("{}/libs/*", dir.display());
        let (out, source) = (classes.display().to_string(), source.display().to_string());
        shell.run("javac", &["-nowarn", "-Xlint:none", "-cp", &libraries, "-d", &out, &source])
    })
}
