//! Apache Kafka's own integration tests, from Maven. The classes of `tests/compat/apache-kafka`
//! come first in the class path.
//!
//! Each version has a folder with the jars (`libs`) and our classes, compiled against them (`classes`).

use std::fs;
use std::path::{Path, PathBuf};

use crate::setup::{pom, unless_stamped};
use crate::shell::{Failed, Shell};

/// The version of most tests. Its integration tests of the clients and of Kafka Streams are not published.
pub(super) const NEWEST: &str = "4.4.0";
/// The versions whose tests are run. `classes.txt` says which test class comes from which version.
const VERSIONS: [&str; 2] = [NEWEST, "4.3.1"];
/// Artifacts that are needed together with their tests.
const TESTED: [&str; 10] = [
    "kafka_2.13",
    "kafka-tools",
    "kafka-clients",
    "kafka-server-common",
    "kafka-server",
    "kafka-storage",
    "kafka-group-coordinator",
    "kafka-metadata",
    "kafka-raft",
    "kafka-streams",
];
const OTHERS: [&str; 9] = [
    "junit:junit:4.13.2",
    "org.junit.platform:junit-platform-launcher:1.13.1",
    "org.junit.jupiter:junit-jupiter:5.13.1",
    "org.mockito:mockito-core:5.24.0",
    "org.mockito:mockito-junit-jupiter:5.24.0",
    "org.hamcrest:hamcrest:3.0",
    "org.bouncycastle:bcpkix-jdk18on:1.80",
    "org.apache.logging.log4j:log4j-slf4j-impl:2.24.3",
    "org.apache.logging.log4j:log4j-core:2.24.3",
];

/// Updates the tests of every version in `dir`.
pub(crate) fn fetch(shell: &Shell, dir: &Path) -> Result<(), Failed> {
    VERSIONS.iter().try_for_each(|version| {
        let home = dir.join(version);
        jars(shell, &home.join("jars"), version)?;
        classes(shell, &home)
    })
}

fn jars(shell: &Shell, dir: &Path, version: &str) -> Result<(), Failed> {
    let mut artifacts: Vec<String> = OTHERS.iter().map(|&other| other.to_owned()).collect();
    for name in TESTED {
        artifacts.push(format!("org.apache.kafka:{name}:{version}"));
        artifacts.push(format!("org.apache.kafka:{name}:{version}:test"));
    }
    for name in ["kafka-test-common-runtime", "kafka-test-common-internal-api", "kafka-streams-test-utils"] {
        artifacts.push(format!("org.apache.kafka:{name}:{version}"));
    }
    if version == NEWEST {
        for name in [
            "clients",
            "group-coordinator",
            "server",
            "server-common",
            "metadata",
            "raft",
            "storage",
            "streams",
        ] {
            artifacts.push(format!("org.apache.kafka:kafka-{name}:{version}:test-fixtures"));
        }
        artifacts.push("no.nav.security:mock-oauth2-server:2.2.1".to_owned());
    } else {
        for name in ["kafka-clients-integration-tests", "kafka-streams-integration-tests"] {
            artifacts.push(format!("org.apache.kafka:{name}:{version}:test"));
        }
    }
    let artifacts: Vec<&str> = artifacts.iter().map(String::as_str).collect();
    let pom = pom(&artifacts);
    unless_stamped(dir, &[], &pom, || {
        fs::write(dir.join("pom.xml"), &pom).map_err(|e| Failed(format!("pom.xml: {e}")))?;
        shell.run_in(dir, &[], "mvn", &["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=libs"])
    })
}

/// Compiles our classes, and the class that `Absent.java` generates for this version.
fn classes(shell: &Shell, home: &Path) -> Result<(), Failed> {
    let ours = shell.root().join("tests/compat/apache-kafka");
    let mut sources = vec![ours.join("META-INF/services/org.junit.jupiter.api.extension.Extension")];
    for directory in ["shim", "kafka/server", "org/apache/kafka/security/minikdc"] {
        sources.extend(java_files(&ours.join(directory))?);
    }
    // Java compiles the classes beside a source file on demand, so beside ours it would not see Kafka's.
    let absent = ours.join("generator/Absent.java");
    let inputs: Vec<&Path> = sources.iter().chain([&absent]).map(PathBuf::as_path).collect();
    let class_path = format!("{}/jars/libs/*", home.display());
    let dir = home.join("classes");
    unless_stamped(&dir, &inputs, "", || {
        let text = shell.read("java", &["-cp", &class_path, &absent.display().to_string()])?;
        let generated = dir.join("AbsentBroker.java");
        fs::write(&generated, text).map_err(|e| Failed(format!("{}: {e}", generated.display())))?;
        let out = dir.display().to_string();
        let mut args = vec!["-nowarn", "-proc:none", "-Xlint:none", "-d", &out, "-cp", &class_path];
        let files: Vec<String> =
            sources[1..].iter().chain([&generated]).map(|path| path.display().to_string()).collect();
        args.extend(files.iter().map(String::as_str));
        shell.run("javac", &args)?;
        shell.run("cp", &["-r", &ours.join("META-INF").display().to_string(), &out])
    })
}

fn java_files(dir: &Path) -> Result<Vec<PathBuf>, Failed> {
    let entries = fs::read_dir(dir).map_err(|e| Failed(format!("{}: {e}", dir.display())))?;
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    Ok(paths)
}
