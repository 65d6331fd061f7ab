//! Builds the test programs, and asks them for their tests.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::shell::{Failed, Shell, WORKSPACE};

/// Tests are built with `--release`, to reuse the node's dependencies. These settings make the workspace's own crates a debug build.
const DEBUG_BUILD: &str = "opt-level = 0, debug-assertions = true, overflow-checks = true";
/// The fastest first build, which takes about three fifths of the time of [`INCREMENTAL`]. A panic still names its line.
const FROM_SCRATCH: &str = "codegen-units = 4";
/// The fastest rebuild after an edit.
const INCREMENTAL: &str = "codegen-units = 256, incremental = true, debug = 'line-tables-only'";
/// The test programs that are built once more with the feature `portable`.
const PORTABLE_PROGRAMS: [&str; 3] = ["log", "net", "broker"];
/// The beginnings of the process tests that run once more with that feature.
const PORTABLE_TESTS: &[&str] = &[
    "tests/client_library producer::",
    "tests/client_library fetching::",
    "tests/disk kill::",
    "tests/cluster replication::kraft::",
];

/// A program that cargo built from tests.
#[derive(Clone)]
pub(crate) struct Program {
    /// The folder of its package, such as `broker`. For an integration test, a slash and its name follow.
    pub(crate) name: String,
    pub(crate) executable: PathBuf,
    /// The folder of its package, where cargo would run it.
    pub(super) dir: PathBuf,
}

/// One test.
#[derive(Clone)]
pub(super) struct Test {
    pub(super) program: Program,
    /// The name that the program knows.
    pub(super) name: String,
    /// The node under test, if it is not the release build.
    pub(super) node: Option<PathBuf>,
    /// Whether the test runs for the feature `portable`.
    is_portable: bool,
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let feature = if self.is_portable { " (portable)" } else { "" };
        write!(f, "{} {}{feature}", self.program.name, self.name)
    }
}

/// Builds with one set of options, so that no crate is compiled again for another task.
///
/// The compiler is clippy: a run of its own would read every crate once more.
pub(crate) struct Builder<'a> {
    shell: &'a Shell,
    /// The cargo configuration file with the profile overrides.
    overrides: String,
    /// Without clippy, the tests still run.
    pub(super) has_clippy: bool,
    /// Whether the compiler has printed a warning. It does so again for a crate that has not changed.
    pub(super) has_warned: bool,
}

impl<'a> Builder<'a> {
    pub(crate) fn new(shell: &'a Shell) -> Result<Self, Failed> {
        Self::with_settings(shell, "tests", FROM_SCRATCH)
    }

    /// A builder for the commands that are repeated after each edit.
    pub(crate) fn incremental(shell: &'a Shell) -> Result<Self, Failed> {
        Self::with_settings(shell, "incremental", INCREMENTAL)
    }

    /// Cargo has no override for all members of a workspace, so this writes one for each.
    fn with_settings(shell: &'a Shell, name: &str, settings: &str) -> Result<Self, Failed> {
        let metadata = shell.read("cargo", &["metadata", "--no-deps", "--format-version=1"])?;
        let metadata: Value =
            serde_json::from_str(&metadata).map_err(|e| Failed(format!("cargo metadata: {e}")))?;
        let mut text = "[profile.release.package]\n".to_owned();
        for package in metadata["packages"].as_array().into_iter().flatten() {
            text += &format!("{} = {{ {DEBUG_BUILD}, {settings} }}\n", package["name"]);
        }
        let overrides = shell.program(&format!("profile-{name}.toml"));
        fs::write(&overrides, text).map_err(|e| Failed(format!("{overrides}: {e}")))?;
        let has_clippy = shell.succeeds("cargo", &["clippy", "--version"]);
        Ok(Self { shell, overrides, has_clippy, has_warned: false })
    }

    /// Runs `cargo test` with these words and more variables.
    pub(crate) fn cargo_test(&self, env: &[(&str, &str)], words: &[&str]) -> Result<(), Failed> {
        self.shell.run_with(
            &[&self.env(), env].concat(),
            "cargo",
            &[&["test", "--release", "--config", &self.overrides], WORKSPACE, words].concat(),
        )
    }

    /// Builds the tests that have the feature `portable`, and the node with it.
    pub(super) fn portable(&mut self) -> Result<Vec<Test>, Failed> {
        let mut words = vec!["--features", "minikafka-node/portable"];
        words.extend(PORTABLE_PROGRAMS.iter().flat_map(|name| ["--test", name]));
        let node = portable_node(self.shell);
        let tests = list(self.shell, &self.compile_with_node(&words, &node)?)?;
        Ok(tests
            .into_iter()
            .map(|test| Test { node: Some(node.clone()), is_portable: true, ..test })
            .collect())
    }

    /// Builds only the tests of the log and the network with that feature. The crates above them are not compiled again.
    pub(super) fn portable_without_node(&mut self) -> Result<Vec<Test>, Failed> {
        let words = ["build", "--features", "minikafka-node/portable", "--test", "log", "--test", "net"];
        let programs = self.compile(&words)?;
        Ok(list(self.shell, &programs)?.into_iter().map(|test| Test { is_portable: true, ..test }).collect())
    }

    /// Builds all tests and examples, and a node for them that is not optimised. After a small change, that takes seconds.
    pub(super) fn tests_with_unoptimised_node(&mut self) -> Result<Vec<Test>, Failed> {
        let node = unoptimised_node(self.shell);
        let tests = list(self.shell, &self.compile_with_node(&["--tests", "--examples"], &node)?)?;
        Ok(tests.into_iter().map(|test| Test { node: Some(node.clone()), ..test }).collect())
    }

    /// Builds only the node of [`Self::tests_with_unoptimised_node`], and returns its path.
    pub(crate) fn unoptimised_node(&mut self) -> Result<String, Failed> {
        let node = unoptimised_node(self.shell);
        // With any test, the dependencies have the features that they have for all tests. So nothing is compiled twice.
        self.compile_with_node(&["--test", "protocol"], &node)?;
        Ok(node.display().to_string())
    }

    /// Builds the node beside these targets. Cargo writes it to `release/minikafka`, where people expect the release build.
    fn compile_with_node(&mut self, targets: &[&str], node: &Path) -> Result<Vec<Program>, Failed> {
        let release = PathBuf::from(self.shell.program("release/minikafka"));
        let saved = release.with_extension("saved");
        let was_there = fs::rename(&release, &saved).is_ok();
        let programs = self.compile(&[&["build", "--bin", "minikafka"], targets].concat());
        // Cargo makes hard links, and a rename between two links of one file would leave both.
        let _ = fs::remove_file(node);
        let moved = fs::rename(&release, node);
        let restored = if was_there { fs::rename(&saved, &release) } else { Ok(()) };
        let programs = programs?;
        moved.and(restored).map_err(|e| Failed(format!("{}: {e}", node.display())))?;
        Ok(programs)
    }

    /// Builds all tests and examples, and checks that the release build of the node is still in place for them.
    pub(super) fn tests(&mut self) -> Result<Vec<Test>, Failed> {
        let node = self.shell.program("release/minikafka");
        let modified = || fs::metadata(&node).and_then(|file| file.modified()).ok();
        let before = modified();
        let programs = self.compile(&["test", "--no-run"])?;
        if modified() != before {
            return Err(Failed(format!(
                "building the tests has replaced {node}. Cargo does that if `node` has integration tests, so keep them elsewhere"
            )));
        }
        list(self.shell, &programs)
    }

    /// Builds the test programs that this command of cargo selects.
    pub(crate) fn compile(&mut self, command: &[&str]) -> Result<Vec<Program>, Failed> {
        let words =
            [command, &["--release", "--config", &self.overrides], WORKSPACE, &["--message-format=json"]]
                .concat();
        let mut programs = Vec::new();
        self.shell.read_lines(&self.env(), "cargo", &words, |line| {
            let message: Value = serde_json::from_str(line).unwrap_or_default();
            if let Some(text) = message["message"]["rendered"].as_str() {
                self.has_warned = true;
                eprint!("{text}");
            }
            programs.extend(program(&message));
        })?;
        programs.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(programs)
    }

    fn env(&self) -> Vec<(&'static str, &'static str)> {
        self.has_clippy.then_some(("RUSTC_WORKSPACE_WRAPPER", "clippy-driver")).into_iter().collect()
    }
}

/// The process tests of produce, fetch, recovery and replication once more, for the node with the feature `portable`.
pub(super) fn with_portable_node(shell: &Shell, tests: &[Test]) -> Result<Vec<Test>, Failed> {
    let mut again = Vec::new();
    for beginning in PORTABLE_TESTS {
        let chosen = tests.iter().filter(|test| test.to_string().starts_with(beginning));
        let before = again.len();
        again.extend(chosen.map(|test| Test {
            node: Some(portable_node(shell)),
            is_portable: true,
            ..test.clone()
        }));
        if again.len() == before {
            return Err(Failed(format!("no test begins with {beginning:?}: mend `PORTABLE_TESTS`")));
        }
    }
    Ok(again)
}

fn portable_node(shell: &Shell) -> PathBuf {
    shell.target().join("release/minikafka-portable")
}

fn unoptimised_node(shell: &Shell) -> PathBuf {
    shell.target().join("release/minikafka-unoptimised")
}

/// The test program that a message of cargo announces.
fn program(message: &Value) -> Option<Program> {
    if message["profile"]["test"] != true {
        return None;
    }
    let dir = Path::new(message["manifest_path"].as_str()?).parent()?;
    let mut name = dir.file_name()?.to_str()?.to_owned();
    if message["target"]["kind"][0] == "test" {
        name = format!("{name}/{}", message["target"]["name"].as_str()?);
    }
    Some(Program { name, executable: message["executable"].as_str()?.into(), dir: dir.to_path_buf() })
}

/// The tests of these programs, without those that are marked `#[ignore]`.
fn list(shell: &Shell, programs: &[Program]) -> Result<Vec<Test>, Failed> {
    let mut tests = Vec::new();
    for program in programs {
        let executable = program.executable.display().to_string();
        let all = shell.read(&executable, &["--list", "--format=terse"])?;
        let ignored = shell.read(&executable, &["--list", "--format=terse", "--ignored"])?;
        let wanted = all.lines().filter(|line| !ignored.lines().any(|other| other == *line));
        let test = |name: &str| Test {
            program: program.clone(),
            name: name.to_owned(),
            node: None,
            is_portable: false,
        };
        tests.extend(wanted.filter_map(|line| line.strip_suffix(": test")).map(test));
    }
    Ok(tests)
}
