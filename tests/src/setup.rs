//! Builds the binary under test, and finds everything that `cargo xtask test` downloads.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use serde_json::Value;

use crate::needs::Need;

/// The version of Apache Kafka that the tests use for the tools and in mixed clusters.
pub const KAFKA: &str = "4.1.2";
/// The last version of Apache Kafka that can use ZooKeeper.
pub const KAFKA_WITH_ZOOKEEPER: &str = "3.9.2";
/// The classes of Apache ZooKeeper in Debian's package.
pub const ZOOKEEPER: &str = "/usr/share/java/zookeeper.jar";
/// The newest version of Apache Kafka: its Java client, and the node whose answers are recorded.
pub const NEW_KAFKA: &str = "4.4.0";
/// The version of the old Java client.
pub const OLD_KAFKA: &str = "2.8.2";

/// The root of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the repository").to_path_buf()
}

/// Cargo's target directory.
pub fn target() -> PathBuf {
    profile_dir().parent().expect("programs lie under the target directory").to_path_buf()
}

/// The directory of the profile that this program was built with, such as `target/debug`.
fn profile_dir() -> PathBuf {
    let exe = std::env::current_exe().expect("the path of the running program");
    let dir = exe.ancestors().find(|dir| dir.join("build").is_dir());
    dir.expect("programs lie under the target directory").to_path_buf()
}

/// A file or directory that `cargo xtask test` prepares. If it is missing, panics with the command to run.
pub fn fetched(relative: &str) -> PathBuf {
    match relative.split(['/', '-']).next() {
        Some("kafka") => Need::Java.require(),
        Some("python") => Need::Python.require(),
        Some("node") => Need::Node.require(),
        Some("go") => Need::Go.require(),
        Some("rdkafka") => Need::Rdkafka.require(),
        Some("avro") => Need::AvroExample.require(),
        // Longer commands set up the rest, and leave nothing out.
        _ => {}
    }
    let path = target().join("test-setup").join(relative);
    assert!(path.exists(), "{} is missing: run `cargo xtask setup` once", path.display());
    path
}

/// The binary under test: the one in `MINIKAFKA_BIN`, or else a build of the current sources.
pub fn minikafka() -> PathBuf {
    if let Some(path) = std::env::var_os("MINIKAFKA_BIN").map(PathBuf::from) {
        assert!(path.exists(), "MINIKAFKA_BIN is {}, which does not exist", path.display());
        return path;
    }

    // A failure is kept too, or every test would repeat the build.
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    BUILT
        .get_or_init(|| build(["--bin", "minikafka"]))
        .clone()
        .unwrap_or_else(|why| panic!("the server does not build: {why}"))
}

/// A build of one of the workspace's example programs.
pub fn example(name: &str) -> PathBuf {
    build(["--example", name]).unwrap_or_else(|why| panic!("the example {name} does not build: {why}"))
}

/// Builds a program as `cargo run` does, with the profile of this program. Cargo builds a binary only for the tests of its own
/// package, so a file that is already in the target directory may be from older sources.
fn build(selection: [&str; 2]) -> Result<PathBuf, String> {
    let profile_dir = profile_dir();
    let profile = profile_dir.file_name().filter(|name| *name != "debug").unwrap_or("dev".as_ref());
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--quiet", "--message-format=json-render-diagnostics"]).args(selection);
    cargo.arg("--profile").arg(profile).arg("--target-dir").arg(target()).current_dir(root());

    // Build scripts watch the variables that describe a package. With those of this test, their crates would be built again.
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }

    let output = cargo.output().map_err(|e| format!("cargo cannot be run: {e}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }

    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let mut executables =
        messages.flatten().filter_map(|message| message["executable"].as_str().map(PathBuf::from));
    executables.next().ok_or_else(|| "cargo did not report an executable".to_owned())
}

/// The binary in `MINIKAFKA_BEFORE`: an older build, for comparisons.
pub fn before() -> PathBuf {
    std::env::var_os("MINIKAFKA_BEFORE").map(PathBuf::from).expect("MINIKAFKA_BEFORE names a binary")
}

/// A test program in `tests/clients`.
pub fn client(relative: &str) -> PathBuf {
    root().join("tests/clients").join(relative)
}

/// The class path of Apache Kafka `version`. The jars come first, as they did for [`class_archive`].
pub fn class_path(version: &str) -> String {
    let home = fetched(&format!("kafka-{version}"));
    format!("{0}/libs/*:{0}/classes", home.display())
}

/// The archive of classes with which a JVM starts faster. Only the versions with a node have one.
pub fn class_archive(version: &str) -> Option<PathBuf> {
    Some(fetched(&format!("kafka-{version}")).join("archive/classes.jsa")).filter(|path| path.exists())
}
