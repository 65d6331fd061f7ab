//! `cargo xtask cross`: checks the types of the program for macOS, and those of the client library for Windows.
//!
//! Nothing is linked. So the check needs only Rust's standard library for each system: no SDK, and no C compiler.

use std::fs;
use std::path::{Path, PathBuf};

use crate::setup::unless_stamped;
use crate::shell::{Failed, Shell, has};

/// A system, and the package that is checked for it.
type Check = (&'static str, &'static str);
pub(crate) const MACOS: Check = ("aarch64-apple-darwin", "minikafka-node");
pub(crate) const CHECKS: [Check; 2] = [MACOS, ("x86_64-pc-windows-msvc", "minikafka-client")];
/// A standard library fits only its own compiler. conda-forge has the libraries of both systems in this version.
const CONDA_RUST: &str = "1.96.0";

/// Gets the standard libraries, from rustup or else from conda-forge.
pub(crate) fn setup(shell: &Shell) -> Result<(), Failed> {
    if has_targets(shell)? || (!conda_dir(shell).exists() && add_targets(shell)?) {
        return Ok(());
    }
    let version = shell.read("rustc", &["-vV"])?;
    let host = version.lines().find_map(|line| line.strip_prefix("host: ")).unwrap_or_default();
    let libraries = CHECKS.iter().map(|(target, _)| *target).chain([host]);
    let mut packages: Vec<_> = libraries.map(|target| format!("rust-std-{target}={CONDA_RUST}")).collect();
    packages.push(format!("rust={CONDA_RUST}"));
    if !conda_dir(shell).exists() && !has("micromamba") {
        return Err(Failed(
            "rustup cannot add the targets for macOS and Windows, and there is no micromamba".into(),
        ));
    }
    unless_stamped(&conda_dir(shell), &[], &packages.join(" "), || {
        let prefix = conda_dir(shell).join("rust").display().to_string();
        // The dependencies are a C compiler and its libraries. That of this machine does the same.
        let mut args = vec!["create", "-q", "-y", "--no-deps", "-c", "conda-forge", "-p", &prefix];
        args.extend(packages.iter().map(String::as_str));
        shell.run("micromamba", &args)
    })
}

/// A warning in a crate of the workspace is an error.
pub(crate) fn run(shell: &Shell, checks: &[Check]) -> Result<(), Failed> {
    setup(shell)?;
    let conda_rustc = conda_dir(shell).join("rust/bin/rustc").display().to_string();
    let mut env = vec![("RUSTFLAGS", "-Dwarnings"), ("CARGO_INCREMENTAL", "0")];
    // The usual compiler shares macros and build scripts with the tests. The other one needs its own folder.
    let mut target_dir = shell.target().display().to_string();
    if !has_targets(shell)? {
        env.push(("RUSTC", &conda_rustc));
        target_dir = shell.program("cross");
    }
    for (target, package) in checks {
        let settings = without_c(shell, target)?;
        let mut args = vec!["check", "-q", "--release", "-p", package];
        args.extend(["--target", target, "--target-dir", &target_dir]);
        args.extend(settings.iter().flat_map(|setting| ["--config", setting]));
        shell.run_with(&env, "cargo", &args)?;
    }
    Ok(())
}

fn conda_dir(shell: &Shell) -> PathBuf {
    shell.setup_dir().join("cross")
}

/// Whether the usual compiler has the standard libraries.
fn has_targets(shell: &Shell) -> Result<bool, Failed> {
    let root = shell.read("rustc", &["--print", "sysroot"])?;
    Ok(CHECKS.iter().all(|(target, _)| Path::new(root.trim()).join("lib/rustlib").join(target).is_dir()))
}

/// Asks rustup for the standard libraries. Returns whether they are there now.
fn add_targets(shell: &Shell) -> Result<bool, Failed> {
    // A machine that does not reach rustup's server should find that out soon.
    let env = [("RUSTUP_MAX_RETRIES", "0")];
    let add = |(target, _): &(&str, &str)| shell.run_with(&env, "rustup", &["target", "add", target]).is_ok();
    Ok(has("rustup") && CHECKS.iter().all(add) && has_targets(shell)?)
}

/// Settings of cargo that take the place of the build scripts of aws-lc, lz4 and zstd. These crates bring their Rust
/// declarations with them. A build script is known by the `links` of its package, and that of aws-lc has the version in it.
fn without_c(shell: &Shell, target: &str) -> Result<Vec<String>, Failed> {
    let lock = fs::read_to_string(shell.root().join("Cargo.lock"));
    let lock = lock.map_err(|e| Failed(format!("Cargo.lock: {e}")))?;
    let version = |package: &str| {
        let after = lock.split_once(&format!("name = \"{package}\"\nversion = \""));
        let version = after.and_then(|(_, rest)| rest.split('"').next());
        version.map(|v| v.replace('.', "_")).ok_or_else(|| Failed(format!("Cargo.lock has no {package}")))
    };
    Ok(vec![
        format!(
            "target.{target}.aws_lc_{}.rustc-cfg=['universal','aws_lc_has_native_private_seed']",
            version("aws-lc-sys")?
        ),
        format!("target.{target}.aws_lc_rs_{}_sys.rustc-cfg=[]", version("aws-lc-rs")?),
        format!("target.{target}.lz4.rustc-cfg=[]"),
        format!("target.{target}.zstd.rustc-cfg=[]"),
    ])
}
