//! Checks that the client library stays a light dependency without its default features.

use std::collections::BTreeSet;

use crate::shell::{Failed, Shell};

/// The most crates that such a build may have, including the client and what runs at build time.
const MAX_CRATES: usize = 90;
/// The crates through which build scripts run a C compiler.
const C_BUILDERS: [&str; 2] = ["cc", "cmake"];
const WITHOUT_DEFAULTS: [&str; 4] = ["-q", "-p", "minikafka-client", "--no-default-features"];

pub(crate) fn check(shell: &Shell) -> Result<(), Failed> {
    let crates = crates(shell, "")?;
    if crates.len() > MAX_CRATES {
        return Err(Failed(format!("the client needs {} crates, more than {MAX_CRATES}", crates.len())));
    }
    for features in ["", "tls,patterns"] {
        let needs_c =
            |name: &String| C_BUILDERS.iter().any(|builder| name.starts_with(&format!("{builder} ")));
        if self::crates(shell, features)?.iter().any(needs_c) {
            return Err(Failed(format!("with the features [{features}], the client needs a C compiler")));
        }
    }

    // Each feature that turns off a part of another crate is checked alone. `cargo test` builds them all together.
    for features in ["", "tls", "keystores", "oauth"] {
        let lints = ["--features", features, "--", "-D", "warnings"];
        shell.run("cargo", &[&["clippy"], &WITHOUT_DEFAULTS[..], &lints].concat())?;
    }
    shell.run("cargo", &[&["test"], &WITHOUT_DEFAULTS[..], &["--lib", "without_features::"]].concat())
}

/// The names and versions of the crates in a build with only these features.
fn crates(shell: &Shell, features: &str) -> Result<BTreeSet<String>, Failed> {
    let options = ["--features", features, "--edges=normal,build", "--prefix=none"];
    let tree = shell.read("cargo", &[&["tree"], &WITHOUT_DEFAULTS[..], &options].concat())?;
    Ok(tree.lines().filter_map(|line| line.split(" (").next()).map(str::to_owned).collect())
}
