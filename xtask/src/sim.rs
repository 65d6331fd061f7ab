//! `cargo xtask sim`: builds the simulation and runs it. With `--bug` or `--bugs`, it builds a copy of the
//! repository that has the deliberate bugs of `tests/sim/planted`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use planted::Bug;

use crate::shell::{Failed, Shell, files};

/// The new contents of files, by their paths from the root.
type Files = BTreeMap<String, String>;

/// The simulation is optimized, and has all debug checks.
const PROFILE: [&str; 2] = ["--profile", "sim"];

pub(crate) fn run(shell: &Shell, args: &[&str]) -> Result<(), Failed> {
    if args.iter().any(|arg| matches!(*arg, "--bug" | "--bugs")) {
        return run_with_bugs(shell, args);
    }
    shell.run("cargo", &[&["build", "-q", "-p", "minikafka-sim"][..], &PROFILE].concat())?;
    shell.run(&shell.program("sim/minikafka-sim"), args)
}

fn run_with_bugs(shell: &Shell, args: &[&str]) -> Result<(), Failed> {
    let source = shell.target().join("planted/source");
    copy(shell, &source, &edited_files(shell.root())?)?;

    // The copy has its own target directory. In a shared one, cargo would confuse its crates with the originals.
    let target = shell.program("planted/target");
    let cargo = |args: &[&str]| {
        let packages = ["-q", "-p", "minikafka-sim", "-p", "minikafka-coordinator", "--target-dir", &target];
        shell.run_in(&source, &[], "cargo", &[args, &packages, &PROFILE].concat())
    };
    // Building the tests also builds the program, with the same features that running them needs.
    cargo(&["test", "--no-run", "--test", "seeds"])?;
    shell.run(&format!("{target}/sim/minikafka-sim"), args)?;

    let is_whole_search = !args.iter().any(|arg| matches!(*arg, "--bug" | "--only"));
    if is_whole_search { cargo(&["test", "planted_bug", "--lib", "--test", "seeds"]) } else { Ok(()) }
}

/// Plants all bugs in memory, and returns the files that change. `tidy` calls this to check that the edits apply.
pub(crate) fn edited_files(root: &Path) -> Result<Files, Failed> {
    let mut files = Files::new();
    let mut edit_file = |path: &str, change: &dyn Fn(&str) -> Result<String, String>| {
        let original = || fs::read_to_string(root.join(path)).map_err(|e| format!("{path}: {e}"));
        let text = files.remove(path).map_or_else(original, Ok)?;
        files.insert(path.to_owned(), change(&text)?);
        Ok::<(), String>(())
    };

    let mut packages = BTreeSet::new();
    for bug in Bug::ALL {
        let is_active = format!("planted::is(planted::Bug::{bug:?})");
        for edit in bug.edits() {
            edit_file(edit.file, &|text| planted::apply(&edit, &is_active, text)).map_err(|why| {
                Failed(format!("cannot plant {}: {why}. Update tests/sim/planted/src/table.rs", bug.name()))
            })?;
            packages.extend(edit.file.split_once("/src/").map(|(package, _)| package));
        }
    }

    // The edited crates call `planted::is`, so they need the dependency.
    let dependency = "\n[dependencies]\nplanted = { workspace = true, features = [\"applied\"] }\n";
    for package in packages {
        let add = |text: &str| Ok(text.replacen("\n[dependencies]\n", dependency, 1));
        edit_file(&format!("{package}/Cargo.toml"), &add).map_err(Failed)?;
    }

    // An edited expression is in parentheses, whether it needs them or not.
    let lints = "[workspace.lints.rust]\n";
    edit_file("Cargo.toml", &|text| {
        Ok(text.replacen(lints, &format!("{lints}unused_parens = \"allow\"\n"), 1))
    })
    .map_err(Failed)?;

    // As a child module, a search can use the private helpers of its test file.
    for (tests, search) in planted::SEARCHES {
        let path = root.join("tests/sim/planted/searches").join(search);
        edit_file(tests, &|text| Ok(format!("{text}\n#[path = {path:?}]\nmod search;\n"))).map_err(Failed)?;
    }
    Ok(files)
}

/// Updates the copy of the repository in `dir`. Unchanged files are not written, so cargo does not rebuild them.
fn copy(shell: &Shell, dir: &Path, edited: &Files) -> Result<(), Failed> {
    for path in files(shell.root()) {
        let (original, copy) = (shell.root().join(&path), dir.join(&path));
        let failed = |error| Failed(format!("cannot copy {path}: {error}"));
        let contents = match edited.get(&path) {
            Some(text) => text.clone().into_bytes(),
            // The image has symbolic links that lead nowhere outside of a container.
            None if !original.is_file() => continue,
            None => fs::read(&original).map_err(failed)?,
        };

        if fs::read(&copy).ok().as_ref() != Some(&contents) {
            fs::create_dir_all(copy.parent().unwrap_or(dir)).map_err(failed)?;
            fs::write(&copy, contents).map_err(failed)?;
        }
    }
    Ok(())
}
