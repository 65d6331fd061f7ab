//! Builds the test programs, and asks them for their tests.
//!
//! They are the programs that plain `cargo test` builds, with the same profile and features, so the two share one build.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::shell::{Failed, Shell, WORKSPACE};

const PORTABLE_FEATURE: [&str; 2] = ["--features", "minikafka-node/portable"];
/// The prefixes of the process tests that run once more against a server with that feature.
const PORTABLE_TESTS: &[&str] = &[
    "tests/client_library producer::",
    "tests/client_library fetching::",
    "tests/disk kill::",
    "tests/cluster replication::kraft::",
];
/// The only package that is not a default member of the workspace.
const BENCHMARK: &str = "bench";

/// A program that cargo built from tests.
#[derive(Clone)]
pub(super) struct Program {
    /// The directory name of its package, such as `broker`. For an integration test, a slash and its name follow.
    pub(super) name: String,
    pub(super) executable: PathBuf,
    /// The directory of its package, where cargo would run it.
    pub(super) dir: PathBuf,
}

/// One test.
#[derive(Clone)]
pub(super) struct Test {
    pub(super) program: Program,
    /// The name that the program knows.
    pub(super) name: String,
    /// What the test needs besides Rust, according to its `#[ignore = "needs ..."]`.
    pub(super) needs: Option<String>,
    /// Whether the test runs for the feature `portable`.
    pub(super) is_portable: bool,
}

impl Test {
    /// Whether plain `cargo test` runs this test.
    pub(super) fn is_in_cargo_test(&self) -> bool {
        self.needs.is_none() && !self.is_portable && !self.program.dir.ends_with(BENCHMARK)
    }
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let feature = if self.is_portable { " (portable)" } else { "" };
        write!(f, "{} {}{feature}", self.program.name, self.name)
    }
}

/// Builds all tests and examples.
pub(super) fn all_tests(shell: &Shell) -> Result<Vec<Test>, Failed> {
    list(shell, &compile(shell, &[])?)
}

/// Builds these test programs once more, with the feature `portable`.
pub(super) fn portable_tests(shell: &Shell, programs: &[&str]) -> Result<Vec<Test>, Failed> {
    let mut args = PORTABLE_FEATURE.to_vec();
    args.extend(programs.iter().flat_map(|name| ["--test", name]));

    let tests = list(shell, &compile(shell, &args)?)?;
    Ok(tests.into_iter().map(|test| Test { is_portable: true, ..test }).collect())
}

/// Copies of the process tests of produce, fetch, recovery and replication, for the server of [`build_portable_node`].
pub(super) fn portable_process_tests(tests: &[Test]) -> Result<Vec<Test>, Failed> {
    let mut copies = Vec::new();
    for prefix in PORTABLE_TESTS {
        let before = copies.len();
        let chosen = tests.iter().filter(|test| test.to_string().starts_with(prefix));
        copies.extend(chosen.map(|test| Test { is_portable: true, ..test.clone() }));

        if copies.len() == before {
            return Err(Failed(format!("no test begins with {prefix:?}: correct `PORTABLE_TESTS`")));
        }
    }
    Ok(copies)
}

/// Builds the server with the feature `portable`, and returns its path. In the usual target directory, it would replace the
/// usual server.
pub(super) fn build_portable_node(shell: &Shell) -> Result<String, Failed> {
    let dir = shell.program("portable");
    let build = ["build", "-p", "minikafka-node", "--target-dir", &dir];
    shell.run("cargo", &[&build[..], &PORTABLE_FEATURE].concat())?;
    Ok(format!("{dir}/debug/minikafka"))
}

/// Builds the test programs that these options of `cargo test` select.
fn compile(shell: &Shell, options: &[&str]) -> Result<Vec<Program>, Failed> {
    let args =
        [&["test", "--no-run", "--message-format=json-render-diagnostics"], WORKSPACE, options].concat();
    let mut programs = Vec::new();
    shell.read_lines("cargo", &args, |line| {
        programs.extend(program(&serde_json::from_str(line).unwrap_or_default()));
    })?;

    programs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(programs)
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

/// The tests of these programs. Those that are ignored for another reason than a need, such as measurements, are left out.
fn list(shell: &Shell, programs: &[Program]) -> Result<Vec<Test>, Failed> {
    let mut tests = Vec::new();
    for program in programs {
        let reasons = reasons_to_ignore(shell, program)?;
        for name in names(shell, program, &[])? {
            let needs = match reasons.get(&name).map(|reason| reason.strip_prefix("needs ")) {
                None => None,
                Some(Some(needs)) => Some(needs.to_owned()),
                Some(None) => continue,
            };
            tests.push(Test { program: program.clone(), name, needs, is_portable: false });
        }
    }
    Ok(tests)
}

fn names(shell: &Shell, program: &Program, options: &[&str]) -> Result<Vec<String>, Failed> {
    let args = [&["--list", "--format=terse"], options].concat();
    let output = shell.read(&program.executable.display().to_string(), &args)?;
    Ok(output.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}

/// The reason of each ignored test. libtest does not list reasons, but prints one when it is asked to run the test.
fn reasons_to_ignore(shell: &Shell, program: &Program) -> Result<BTreeMap<String, String>, Failed> {
    let ignored = names(shell, program, &["--ignored"])?;
    if ignored.is_empty() {
        return Ok(BTreeMap::new());
    }

    let mut args = vec!["--exact", "--color=never"];
    args.extend(ignored.iter().map(String::as_str));
    let output = shell.read(&program.executable.display().to_string(), &args)?;
    let reasons: BTreeMap<String, String> = output.lines().filter_map(name_and_reason).collect();

    // Otherwise a test could drop out of every run without notice.
    match ignored.iter().find(|name| !reasons.contains_key(*name)) {
        Some(name) => Err(Failed(format!("{} {name} is ignored without a reason", program.name))),
        None => Ok(reasons),
    }
}

fn name_and_reason(line: &str) -> Option<(String, String)> {
    let (name, reason) = line.strip_prefix("test ")?.split_once(" ... ignored, ")?;
    Some((name.to_owned(), reason.to_owned()))
}
