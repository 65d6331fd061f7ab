//! Checks what the compiler does not check: file sizes, file headers, and the dependencies between crates. Also runs
//! rustfmt, clippy and rustdoc.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::cycles::Uses;
use crate::shell::{Failed, Shell, WORKSPACE, files};
use crate::{sim, version};

/// The most lines of code in a Rust file. Files that contain only tests are exempt.
const FILE_CAP: usize = 1000;
/// The most modules in one folder of a crate.
const DIR_CAP: usize = 27;
/// The most lines of code in a function. The `=>` lines of a flat match do not count.
const FUNCTION_CAP: usize = 70;
/// Each crate, and the crates of the workspace that it may use. `tests`, `sim` and `xtask` may use any crate.
const LAYERS: &[(&str, &[&str])] = &[
    ("protocol", &[]),
    ("planted", &[]),
    ("scripts", &[]),
    ("text", &[]),
    ("security", &["protocol", "text"]),
    ("metadata", &["protocol", "text"]),
    ("raft", &["protocol"]),
    ("storage", &["protocol", "text"]),
    ("net", &["protocol", "text", "security", "metadata", "raft", "storage"]),
    ("client", &["protocol", "text", "net"]),
    ("coordinator", &["protocol", "metadata", "raft", "storage", "net"]),
    ("broker", &["protocol", "security", "metadata", "raft", "storage", "net", "coordinator"]),
    ("controller", &["protocol", "metadata", "raft", "storage", "net", "zookeeper"]),
    ("zookeeper", &["text", "security", "storage", "net"]),
    (
        "tools",
        &[
            "protocol",
            "text",
            "settings",
            "security",
            "metadata",
            "storage",
            "net",
            "client",
            "zookeeper",
            "operations",
            "registry",
        ],
    ),
    ("operations", &["protocol", "client"]),
    ("registry", &["protocol", "text", "security", "net", "client"]),
    ("transfer", &["protocol", "text", "net", "settings", "client", "operations", "registry"]),
    ("dashboard", &["protocol", "metadata", "net", "client", "operations", "registry", "transfer"]),
    (
        "dev",
        &[
            "protocol",
            "metadata",
            "storage",
            "net",
            "client",
            "broker",
            "controller",
            "zookeeper",
            "operations",
            "dashboard",
            "registry",
            "transfer",
        ],
    ),
    ("settings", &["text", "security"]),
    (
        "container",
        &[
            "protocol",
            "text",
            "security",
            "metadata",
            "storage",
            "net",
            "client",
            "operations",
            "zookeeper",
            "settings",
            "transfer",
        ],
    ),
    ("explore", &["text", "dev"]),
    (
        "node",
        &[
            "protocol",
            "settings",
            "container",
            "security",
            "metadata",
            "raft",
            "storage",
            "net",
            "broker",
            "controller",
            "zookeeper",
            "client",
            "operations",
            "tools",
            "dev",
            "explore",
            "registry",
            "dashboard",
            "text",
            "transfer",
        ],
    ),
    ("kit", &["node", "client"]),
    ("xtask", &["planted"]),
];
/// Any crate may run this server in its tests.
const TEST_SERVER: &str = "zookeeper";
/// Crates that use no clock, no randomness and no async code.
const PURE: &[&str] = &["protocol", "text", "security", "metadata", "raft", "storage"];
/// Crates that a pure crate may use only in its tests.
const IMPURE: &[&str] = &["tokio", "tokio-util", "getrandom", "rand", "mio"];

/// The crates that serve both modes of the controller.
const BOTH_MODES: &[&str] =
    &["broker/src/", "controller/src/", "crates/net/src/", "crates/raft/src/", "crates/storage/src/"];
/// The only places in these crates that know ZooKeeper mode: the store, the source of metadata, and what connects them.
const ZOOKEEPER_MODE: &[&str] = &[
    "broker/src/metadata_source/zookeeper",
    "controller/src/controller/zookeeper_tests",
    "controller/src/metrics/zookeeper_session",
    "controller/src/store/zookeeper",
    "controller/src/zookeeper",
];
/// Other files with the number of lines that name this mode: mostly a module, a table or a message. The only branches
/// are the error for a topic that is being created, how a replica reports lost records, and the health check, which
/// tries the connection to ZooKeeper.
const NAMED_ELSEWHERE: &[(&str, usize)] = &[
    ("broker/src/api.rs", 2),
    ("broker/src/api/admin/describe_log_dirs/diagnosis.rs", 6),
    ("broker/src/api/api_versions.rs", 1),
    ("broker/src/api/call.rs", 1),
    ("broker/src/api/metadata.rs", 1),
    ("broker/src/api/old_versions.rs", 1),
    ("broker/src/broker.rs", 1),
    ("broker/src/metadata_cache.rs", 2),
    ("broker/src/replica/partition/effects.rs", 2),
    ("broker/src/replica/rules.rs", 1),
    ("broker/src/replica/rules/recovering.rs", 2),
    ("broker/src/replica/rules/roles.rs", 1),
    ("broker/src/replica/rules/tests.rs", 2),
    ("controller/src/controller.rs", 1),
    ("controller/src/decide/rules.rs", 1),
    ("controller/src/lib.rs", 2),
    ("controller/src/metrics.rs", 2),
];

/// Runs every check.
pub(crate) fn run(shell: &Shell) -> Result<(), Failed> {
    sources(shell)?;
    if let Some(why) = format(shell)? {
        return Err(Failed(format!("rustfmt: {why}")));
    }
    if let Some(why) = clippy(shell)? {
        return Err(Failed(format!("clippy: {why}")));
    }
    rustdoc(shell)
}

/// The checks that compile nothing. They print all their complaints before the task fails.
pub(crate) fn sources(shell: &Shell) -> Result<(), Failed> {
    let mut complaints = layers(shell)?;
    complaints.extend(built_twice(shell)?);
    complaints.extend(version::complaints(shell.root())?);
    let sources = rust_files(shell.root());
    for (path, text) in &sources {
        complaints.extend(file(path, text));
        complaints.extend(modes(path, text));
    }
    complaints.extend(cycles(&sources)?);
    complaints.extend(full_dirs(&sources));
    complaints.extend(sim::edited_files(shell.root()).err().map(|Failed(why)| why));
    for complaint in &complaints {
        eprintln!("tidy: {complaint}");
    }
    if !complaints.is_empty() {
        return Err(Failed(format!("{} complaints of tidy", complaints.len())));
    }
    Ok(())
}

/// Runs rustfmt. If this machine cannot, returns the reason.
pub(crate) fn format(shell: &Shell) -> Result<Option<String>, Failed> {
    if !shell.succeeds("cargo", &["fmt", "--version"]) {
        return Ok(Some("it is not installed".to_owned()));
    }
    shell.run("cargo", &["fmt", "--all", "--check"]).map(|()| None)
}

/// Runs clippy. If this machine cannot, returns the reason.
pub(crate) fn clippy(shell: &Shell) -> Result<Option<String>, Failed> {
    if !shell.succeeds("cargo", &["clippy", "--version"]) {
        return Ok(Some("it is not installed".to_owned()));
    }

    let everything = [WORKSPACE, &["--all-targets"]].concat();
    // Only this selection lacks the features that the tests enable. Installations and images are built with it.
    let product = ["-p", "minikafka-node"];
    let portable =
        [WORKSPACE, &["--features", "minikafka-node/portable", "--test", "log", "--test", "net"]].concat();
    for selection in [&everything[..], &product, &portable] {
        shell.run("cargo", &[&["clippy", "-q"], selection, &["--", "-D", "warnings"]].concat())?;
    }
    Ok(None)
}

fn rustdoc(shell: &Shell) -> Result<(), Failed> {
    let env = [("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links")];
    shell.run_with(
        &env,
        "cargo",
        &[&["doc", "-q", "--no-deps", "--document-private-items"], WORKSPACE].concat(),
    )
}

/// Checks the dependencies between crates, and the dependencies of the pure crates.
fn layers(shell: &Shell) -> Result<Vec<String>, Failed> {
    let text = shell.read("cargo", &["metadata", "--format-version", "1", "--no-deps"])?;
    let metadata: Value = serde_json::from_str(&text).map_err(|e| Failed(format!("cargo metadata: {e}")))?;
    let mut complaints = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let name = package["name"].as_str().unwrap_or_default().trim_start_matches("minikafka-");
        let allowed = LAYERS.iter().find(|(layer, _)| *layer == name).map(|(_, below)| *below);
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let full = dependency["name"].as_str().unwrap_or_default();
            if let (Some(used), Some(allowed)) = (full.strip_prefix("minikafka-"), allowed)
                && !allowed.contains(&used)
                && !([TEST_SERVER, "scripts"].contains(&used) && dependency["kind"] == "dev")
            {
                complaints.push(format!("{name} may not use {used}: a layer uses what is below it"));
            }
            if PURE.contains(&name) && IMPURE.contains(&full) && dependency["kind"].is_null() {
                complaints.push(format!("{name} is pure and may not use {full}"));
            }
        }
    }
    Ok(complaints)
}

/// Finds the crates that have other features in the tests than in `cargo run`. Everything above such a crate is built twice.
fn built_twice(shell: &Shell) -> Result<Vec<String>, Failed> {
    let crates_with_features = |options: &[&str]| -> Result<BTreeSet<String>, Failed> {
        let tree =
            shell.read("cargo", &[&["tree", "--prefix=none", "--format={p} [{f}]"], options].concat())?;
        Ok(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
    };
    let in_run = crates_with_features(&["--edges=no-dev"])?;
    let in_tests = crates_with_features(WORKSPACE)?;

    let complaint =
        |line| format!("{line}: the tests enable more features, so enable them in tests/Cargo.toml too");
    Ok(in_run.difference(&in_tests).map(complaint).collect())
}

/// Finds folders in which nobody would find a module by its name.
fn full_dirs(sources: &[(String, String)]) -> Vec<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for (dir, _) in sources.iter().filter_map(|(path, _)| path.rsplit_once('/')) {
        *counts.entry(dir).or_default() += 1;
    }
    let full = counts.into_iter().filter(|(_, count)| *count > DIR_CAP);
    full.map(|(dir, count)| format!("{dir}: {count} modules, more than {DIR_CAP}")).collect()
}

/// Finds cycles between the modules of each crate.
fn cycles(sources: &[(String, String)]) -> Result<Vec<String>, Failed> {
    let mut complaints = Vec::new();
    for (layer, _) in LAYERS {
        let start = match *layer {
            "kit" => "kits/rust/src/".to_owned(),
            "broker" | "controller" | "client" | "node" | "xtask" => format!("{layer}/src/"),
            _ => format!("crates/{layer}/src/"),
        };
        let inside =
            sources.iter().filter_map(|(path, text)| Some((path.strip_prefix(&start)?, text.as_str())));
        let uses = Uses::read(inside).map_err(Failed)?;
        complaints.extend(uses.cycles().into_iter().map(|cycle| format!("{layer}: {cycle}")));
    }
    Ok(complaints)
}

/// Every Rust file of the repository, with its path from the root and its text.
fn rust_files(root: &Path) -> Vec<(String, String)> {
    let paths = files(root).into_iter().filter(|path| path.ends_with(".rs"));
    paths.filter_map(|path| fs::read_to_string(root.join(&path)).ok().map(|text| (path, text))).collect()
}

/// Checks the header and the sizes of one file.
fn file(path: &str, text: &str) -> Vec<String> {
    let mut complaints = Vec::new();
    if !text.starts_with("//!") {
        complaints.push(format!("{path}: begins without `//!`: say what the file is for"));
    }
    let is_test = path.contains("/tests/") || path.ends_with("/tests.rs") || path.ends_with("_tests.rs");
    // cargo would treat a file next to the integration tests as another test. So test modules may use `mod.rs`.
    if path.ends_with("/mod.rs") && !is_test {
        complaints.push(format!("{path}: name it after the module, beside its directory"));
    }
    let lines: Vec<&str> = text.lines().collect();
    let lines_of_code = lines.iter().filter(|line| is_code(line)).count();
    if lines_of_code > FILE_CAP && !is_test {
        complaints.push(format!("{path}: {lines_of_code} lines of code, more than {FILE_CAP}"));
    }
    if !is_test {
        complaints.extend(long_functions(path, &lines));
    }
    // In two parts, so that this file does not name it.
    let of_threads =
        text.split(concat!("thread", "_local!")).skip(1).filter_map(|rest| rest.split_once("\n}"));
    if of_threads.into_iter().any(|(variables, _)| variables.to_lowercase().contains("now")) {
        complaints.push(format!("{path}: a clock of a thread: the time is an argument"));
    }
    complaints
}

/// Blank lines and comments do not count toward a limit, so that no limit is a reason to leave them out.
fn is_code(line: &str) -> bool {
    let line = line.trim_start();
    !line.is_empty() && !line.starts_with("//")
}

/// Counts the lines that name ZooKeeper mode where both modes have the same code.
fn modes(path: &str, text: &str) -> Option<String> {
    let is_shared = BOTH_MODES.iter().any(|start| path.starts_with(start));
    if !is_shared || ZOOKEEPER_MODE.iter().any(|start| path.starts_with(start)) {
        return None;
    }
    // A comment or the path of a module is no branch.
    let is_path = |line: &str| line.contains("zookeeper::") || line.ends_with("mod zookeeper;");
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//") && !is_path(line));
    let count = code.filter(|line| line.to_lowercase().contains("zookeeper")).count();
    let allowed = NAMED_ELSEWHERE.iter().find(|(file, _)| *file == path).map_or(0, |(_, count)| *count);
    (count > allowed).then(|| {
        format!("{path}: {count} lines name ZooKeeper mode, {allowed} may. The mode belongs to the stores and the sources")
    })
}

/// Finds functions that are too long. In formatted code, a function ends at the first brace in the
/// column of its first line.
fn long_functions(path: &str, lines: &[&str]) -> Vec<String> {
    let mut complaints = Vec::new();
    for (start, line) in lines.iter().enumerate() {
        // Test modules are at the end of a file.
        if line.trim() == "#[cfg(test)]" {
            break;
        }
        let code = line.trim_start();
        let args = code.split("fn ").next().unwrap_or_default();
        let is_function = code.contains("fn ")
            && args.split_whitespace().all(|w| {
                w.starts_with("pub") || ["const", "async", "unsafe", "crate)", "super)"].contains(&w)
            });
        if !is_function || code.ends_with([';', '}']) {
            continue;
        }
        let indent = &line[..line.len() - code.len()];
        let end = lines[start..].iter().position(|l| l.strip_prefix(indent) == Some("}")).unwrap_or(0);
        let body = &lines[start..=start + end];
        let counted = body.iter().filter(|line| is_code(line) && !line.contains("=>")).count();
        if counted > FUNCTION_CAP {
            complaints.push(format!(
                "{path}:{}: a function with {counted} lines of code, more than {FUNCTION_CAP}",
                start + 1
            ));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blank_lines_and_comments_do_not_count_toward_the_function_limit() {
        let function =
            |steps| format!("//! A file.\nfn f() {{\n{}}}\n", "\n    // Why.\n    step();\n".repeat(steps));

        // The signature and the closing brace are code too.
        assert_eq!(file("a.rs", &function(FUNCTION_CAP - 2)), [""; 0]);
        assert_eq!(file("a.rs", &function(FUNCTION_CAP - 1)).len(), 1);
    }
}
