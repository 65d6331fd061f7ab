//! Runs the tasks of the test kits. Each kit has them in its `tasks.sh`, which `kits/README.md` describes.

use std::collections::BTreeMap;

use crate::needs::Need;
use crate::setup;
use crate::shell::{Failed, Shell, has};

/// Each kit, and the tool chain that it needs besides Rust.
const KITS: [(&str, Option<Need>); 5] = [
    ("python", Some(Need::Python)),
    ("java", Some(Need::Java)),
    ("node", Some(Need::Node)),
    ("go", Some(Need::Go)),
    ("rust", None),
];

/// The versions of other libraries that `cargo xtask kits versions` tests.
const VERSIONS: &str = include_str!("../../kits/versions.txt");

/// A row of [`VERSIONS`].
struct Supported {
    kit: &'static str,
    library: &'static str,
    versions: &'static str,
    /// The words of the kit's page that promise these versions.
    claim: &'static str,
}

/// The linters and tests of the kits, with the release build. Returns why some could not run.
pub(crate) fn test(shell: &Shell, unmet: &BTreeMap<Need, String>) -> Result<Option<String>, Failed> {
    if let Err(Failed(why)) = install_patch(shell) {
        return Ok(Some(why));
    }
    let (node, mut reasons) = (shell.program("release/minikafka"), Vec::new());
    for (kit, need) in KITS {
        match need.and_then(|need| unmet.get(&need)) {
            Some(why) => reasons.push(format!("{kit}: {why}")),
            None => run(shell, kit, &node, &[&["setup"], &["lint"], &["test"]])?,
        }
    }
    Ok((!reasons.is_empty()).then(|| reasons.join("; ")))
}

/// `cargo xtask kits TASK [KIT...]`.
pub(crate) fn command(shell: &Shell, task: &str, names: &[&str]) -> Result<(), Failed> {
    if let Some(name) = names.iter().find(|name| KITS.iter().all(|(kit, _)| kit != *name)) {
        return Err(Failed(format!("{name} is none of the kits {:?}", KITS.map(|(kit, _)| kit))));
    }
    let packages = shell.program("packages");
    let (node, tasks): (_, &[&[&str]]) = match task {
        "test" => (shell.node_under_test("release")?, &[&["setup"], &["lint"], &["test"]]),
        "measure" => (shell.node_under_test("dist")?, &[&["setup"], &["measure"]]),
        "versions" => (shell.node_under_test("release")?, &[&["setup"]]),
        "verify" => (String::new(), &[&["setup"], &["verify", &packages]]),
        _ => return Err(Failed(format!("{task} is none of test, verify, versions and measure"))),
    };
    let chosen = KITS.iter().filter(|(kit, _)| names.is_empty() || names.contains(kit));
    setup::programs(shell, &chosen.clone().filter_map(|(_, need)| *need).collect::<Vec<_>>())?;
    install_patch(shell)?;
    chosen.clone().try_for_each(|(kit, _)| run(shell, kit, &node, tasks))?;
    if task == "versions" {
        test_versions(shell, &chosen.map(|(kit, _)| *kit).collect::<Vec<_>>(), &node)?;
    }
    Ok(())
}

fn supported() -> impl Iterator<Item = Supported> {
    VERSIONS.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let [kit, library, versions, claim] =
            cells.try_into().expect("four cells in each row of the versions");
        Supported { kit, library, versions, claim }
    })
}

/// Goes on after a failure, so that one run shows which claims hold.
fn test_versions(shell: &Shell, kits: &[&str], node: &str) -> Result<(), Failed> {
    let mut failures = Vec::new();
    for Supported { kit, library, versions, claim } in supported().filter(|row| kits.contains(&row.kit)) {
        for version in versions.split_whitespace() {
            if run(shell, kit, node, &[&["against", library, version]]).is_err() {
                failures.push(format!("{library} {version} fails, but docs/kits/{kit}.md says \"{claim}\""));
            }
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(Failed(failures.join("\n"))) }
}

/// Writes the packages of these kits to `out`, with a program for this system and `processor`.
pub(crate) fn package(
    shell: &Shell,
    names: &[&str],
    out: &str,
    processor: &str,
    program: &str,
) -> Result<(), Failed> {
    let needs = KITS.iter().filter(|(kit, _)| names.contains(kit)).filter_map(|(_, need)| *need);
    setup::programs(shell, &needs.collect::<Vec<_>>())?;
    let package = ["package", out, std::env::consts::OS, processor, program];
    names.iter().try_for_each(|kit| run(shell, kit, "", &[&["setup"], &package]))
}

/// The kits' tests use `patch` to add a bug to each example.
fn install_patch(shell: &Shell) -> Result<(), Failed> {
    if has("patch") { Ok(()) } else { setup::install(shell, &["patch"]) }
}

/// Runs tasks of one kit. `node` is the program for its tests, or empty.
fn run(shell: &Shell, kit: &str, node: &str, tasks: &[&[&str]]) -> Result<(), Failed> {
    let (script, work) = (format!("kits/{kit}/tasks.sh"), shell.program(&format!("kits/{kit}")));
    let go = (kit == "go").then(|| setup::go_program(shell)).transpose()?;
    let mut env = vec![("KIT_WORK", work.as_str())];
    env.extend(go.as_deref().map(|go| ("GO", go)));
    env.extend((!node.is_empty()).then_some(("MINIKAFKA_BIN", node)));
    tasks.iter().try_for_each(|task| shell.run_with(&env, "bash", &[&[script.as_str()], *task].concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_that_the_manual_names_is_tested() {
        for Supported { kit, versions, claim, .. } in supported() {
            let page = format!("{}/../docs/kits/{kit}.md", env!("CARGO_MANIFEST_DIR"));
            assert!(
                std::fs::read_to_string(&page).unwrap().contains(claim),
                "{page} no longer says: {claim}"
            );

            let named =
                claim.split(|c: char| !c.is_ascii_digit() && c != '.').filter(|word| !word.is_empty());
            for number in named {
                let mut tested = versions.split_whitespace().map(|version| format!("{version}."));
                assert!(
                    tested.any(|one| one.starts_with(&format!("{number}."))),
                    "{claim}: {number} is not tested"
                );
            }
        }
    }
}
