//! Runs the test suites of other projects. Each language's package client downloads them, and
//! `tests/compat/runner` runs them.
//!
//! Their code stays in `target/test-setup/compat`. Some suites are in no registry. They run from a checkout whose path
//! is in an environment variable; `tests/compat/README.md` lists these variables.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::setup::{self, go_program, unless_stamped};
use crate::shell::{Failed, Shell};

mod apache_kafka;

const KAFKA_PYTHON: &str = "kafka-python==3.0.13";
/// The suites that are Go modules, each with the arguments of `go test` that select its tests.
const GO_SUITES: [(&str, &str, &[&str]); 3] = [
    ("kafka-go", "github.com/segmentio/kafka-go@v0.4.51", &["./..."]),
    ("franz-go", "github.com/twmb/franz-go@v1.22.2", &["./pkg/kgo"]),
    ("sarama", "github.com/IBM/sarama@v1.61.1", &["-tags=functional", "."]),
];
const TOXIPROXY: &str = "github.com/Shopify/toxiproxy/v2/cmd/server@v2.12.0";

/// Downloads the suites and runs them. Without names, it runs all suites.
pub(crate) fn run(shell: &Shell, args: &[&str]) -> Result<(), Failed> {
    let (flags, suites): (Vec<&str>, Vec<&str>) = args.iter().partition(|word| word.starts_with("--"));
    if let Some(unknown) = flags.iter().find(|flag| !["--write", "--saved"].contains(flag)) {
        return Err(Failed(format!("{unknown} is no option of compat")));
    }
    let wants = |suite: &str| suites.is_empty() || suites.contains(&suite);
    setup::run(shell)?;
    if wants("kafka-python") || wants("aiokafka") || wants("confluent") {
        let dir = suite_dir(shell, "python");
        setup::virtual_environment(shell, &dir, "tests/compat/python-requirements.txt")?;
    }
    if wants("kafka-python") {
        kafka_python(shell)?;
    }
    for (name, module, arguments) in GO_SUITES.into_iter().filter(|(name, ..)| wants(name)) {
        go_suite(shell, name, module, arguments)?;
    }
    if wants("sarama") {
        let (dir, go) = (suite_dir(shell, "toxiproxy"), go_program(shell)?);
        unless_stamped(&dir, &[], TOXIPROXY, || {
            shell.run_in(&dir, &[("GOBIN", &dir.display().to_string())], &go, &["install", TOXIPROXY])
        })?;
    }
    if wants("librdkafka") {
        librdkafka(shell)?;
    }
    if wants("rdkafka") {
        rdkafka(shell)?;
    }
    if ["kafka", "kafka-admin", "kafka-security", "kafka-streams"].into_iter().any(wants) {
        apache_kafka::fetch(shell, &suite_dir(shell, "kafka"))?;
    }

    let node = shell.node_under_test("release")?;
    let mut args = vec!["run", "-q", "--example", "compat", "--"];
    args.extend(suites);
    args.extend(flags);
    shell.run_with(&[("MINIKAFKA_BIN", &node)], "cargo", &args)
}

fn suite_dir(shell: &Shell, name: &str) -> PathBuf {
    shell.setup_dir().join("compat").join(name)
}

/// The source package of kafka-python contains its tests.
fn kafka_python(shell: &Shell) -> Result<(), Failed> {
    let dir = suite_dir(shell, "kafka-python");
    let python = suite_dir(shell, "python").join("bin/python").display().to_string();
    unless_stamped(&dir, &[], KAFKA_PYTHON, || {
        let args =
            ["-m", "pip", "download", "-q", "--no-binary", ":all:", "--no-deps", "-d", ".", KAFKA_PYTHON];
        shell.run_in(&dir, &[], &python, &args)?;
        let archive = only(&dir, ".tar.gz")?;
        shell.run_in(&dir, &[], "tar", &["xzf", &archive, "--strip-components=1"])
    })
}

/// The sources of a Go module contain its tests. They are compiled here, because the test run has no network.
fn go_suite(shell: &Shell, name: &str, module: &str, arguments: &[&str]) -> Result<(), Failed> {
    let dir = suite_dir(shell, name);
    let (go, env) = (go_program(shell)?, [("GOFLAGS", "-mod=mod")]);
    unless_stamped(&dir, &[], module, || {
        let text = shell.read(&go, &["mod", "download", "-json", module])?;
        let module: Value =
            serde_json::from_str(&text).map_err(|e| Failed(format!("go mod download: {e}")))?;
        copy_writable(shell, Path::new(module["Dir"].as_str().unwrap_or_default()), &dir)
    })?;
    shell.run_in(
        &dir,
        &env,
        &go,
        &[&["test", "-exec=true", "-vet=off", "-gcflags=-N -l"], arguments].concat(),
    )
}

/// The sources of a crate that cargo has already, because our rdkafka test client uses it.
fn crate_sources(shell: &Shell, name: &str) -> Result<PathBuf, Failed> {
    let manifest = shell.root().join("tests/clients/rdkafka/Cargo.toml").display().to_string();
    let args = ["metadata", "--format-version", "1", "--locked", "--manifest-path", &manifest];
    let text = shell.read("cargo", &args)?;
    let metadata: Value = serde_json::from_str(&text).map_err(|e| Failed(format!("cargo metadata: {e}")))?;
    let mut packages = metadata["packages"].as_array().into_iter().flatten();
    let package = packages.find(|package| package["name"] == name);
    let path = package.and_then(|package| package["manifest_path"].as_str());
    let path = path.and_then(|path| Path::new(path).parent());
    path.map(Path::to_path_buf).ok_or_else(|| Failed(format!("cargo does not know where {name} is")))
}

/// The crate rdkafka-sys contains all of librdkafka, with its tests.
fn librdkafka(shell: &Shell) -> Result<(), Failed> {
    let sources = crate_sources(shell, "rdkafka-sys")?.join("librdkafka");
    let dir = suite_dir(shell, "librdkafka");
    // Without RapidJSON, the suite skips the tests that read statistics. Debian's has an error in an unused template.
    let build = "./configure --disable-optimization --disable-debug-symbols --disable-curl --disable-gssapi \
                 --CXXFLAGS=-Wno-template-body && make -j2 libs && make -j2 -C tests build && make -C tests/java";
    unless_stamped(&dir, &[], &format!("{} {build}", sources.display()), || {
        copy_writable(shell, &sources, &dir)?;
        setup::install(shell, &["g++", "libssl-dev", "libzstd-dev", "rapidjson-dev", "zlib1g-dev"])?;
        let kafka = shell.setup_dir().join(format!("kafka-{}", apache_kafka::NEWEST)).display().to_string();
        shell.run_in(&dir, &[("KAFKA_PATH", &kafka)], "sh", &["-c", build])
    })
}

/// The crate sources of rdkafka contain its tests. Our module replaces the one that starts a container.
fn rdkafka(shell: &Shell) -> Result<(), Failed> {
    let sources = crate_sources(shell, "rdkafka")?;
    let dir = suite_dir(shell, "rdkafka");
    let ours = shell.root().join("tests/compat/rdkafka/containers.rs");
    unless_stamped(&dir, &[&ours], &sources.display().to_string(), || {
        copy_writable(shell, &sources, &dir)?;
        shell.run_in(&dir, &[], "cp", &[&ours.display().to_string(), "tests/utils"])?;
        // Otherwise cargo takes the copy for a member of our workspace.
        shell.run_in(&dir, &[], "sh", &["-c", "printf '\\n[workspace]\\n' >> Cargo.toml"])
    })?;
    let target = suite_dir(shell, "rdkafka-target").display().to_string();
    let env = [("CARGO_TARGET_DIR", target.as_str()), ("CARGO_PROFILE_DEV_DEBUG", "0")];
    shell.run_in(&dir, &env, "cargo", &["test", "-q", "--tests", "--no-run"])
}

fn copy_writable(shell: &Shell, from: &Path, to: &Path) -> Result<(), Failed> {
    let (from, to) = (format!("{}/.", from.display()), to.display().to_string());
    shell.run("cp", &["-r", &from, &to])?;
    shell.run("chmod", &["-R", "u+w", &to])
}

/// The only file in `dir` whose name ends with `end`.
fn only(dir: &Path, end: &str) -> Result<String, Failed> {
    let entries = fs::read_dir(dir).map_err(|e| Failed(format!("{}: {e}", dir.display())))?;
    let names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut names = names.filter(|name| name.ends_with(end));
    names.next().ok_or_else(|| Failed(format!("no {end} in {}", dir.display())))
}
