//! `cargo xtask package`: the program as an archive, and the test kits.

use std::fs;
use std::path::Path;

use crate::kits;
use crate::shell::{Failed, Shell, has};

/// Each shell, and the file of its completions.
const COMPLETIONS: [(&str, &str); 3] =
    [("bash", "minikafka.bash"), ("zsh", "minikafka.zsh"), ("fish", "minikafka.fish")];

/// Each kind of processor, by the name that Docker and the kits have for it, and by Rust's.
const PROCESSORS: [(&str, &str); 2] = [("amd64", "x86_64"), ("arm64", "aarch64")];
/// The processor of this machine.
const OWN: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

/// Writes all packages to `target/packages`. Without `processors`, Linux does so for both kinds, and macOS for its own.
pub(crate) fn run(shell: &Shell, profile: &str, processors: &[&str]) -> Result<(), Failed> {
    let is_linux = cfg!(target_os = "linux");
    let possible: Vec<_> = PROCESSORS.into_iter().filter(|(name, _)| is_linux || *name == OWN).collect();
    if let Some(name) = processors.iter().find(|name| possible.iter().all(|(known, _)| known != *name)) {
        return Err(Failed(format!("this machine cannot build for {name}")));
    }
    // macOS has no static programs: its system calls are in a library.
    let build = |name| if is_linux { compile(shell, name, profile) } else { shell.build_node(profile) };
    // It writes the completions for all.
    let own = build(OWN)?;
    for (name, rust_name) in possible {
        if processors.is_empty() || processors.contains(&name) {
            let program = if name == OWN { own.clone() } else { build(name)? };
            archive(shell, &program, rust_name, &own)?;
            kits::package(shell, &program, std::env::consts::OS, name)?;
        }
    }
    Ok(())
}

/// An archive with the program, its licence and its completions, and the checksum of the archive.
fn archive(shell: &Shell, program: &str, processor: &str, runnable: &str) -> Result<(), Failed> {
    let name = format!("minikafka-{}-{processor}-{}", env!("CARGO_PKG_VERSION"), std::env::consts::OS);
    let packages = shell.target().join("packages");
    let folder = packages.join(&name);
    let failed = |e: std::io::Error| Failed(format!("{}: {e}", folder.display()));
    fs::create_dir_all(folder.join("completions")).map_err(failed)?;
    fs::copy(program, folder.join("minikafka")).map_err(failed)?;
    fs::copy(shell.root().join("LICENSE"), folder.join("LICENSE")).map_err(failed)?;
    for (kind, file) in COMPLETIONS {
        fs::write(folder.join("completions").join(file), completions(shell, runnable, kind)?)
            .map_err(failed)?;
    }
    let archive = format!("{name}.tar.gz");
    shell.run_in(&packages, &[], "tar", &["-czf", &archive, &name])?;
    fs::remove_dir_all(&folder).map_err(failed)?;
    let sum = if has("sha256sum") { "sha256sum" } else { "shasum -a 256" };
    shell.run_in(&packages, &[], "sh", &["-c", &format!("{sum} {archive} > {archive}.sha256")])?;
    println!("{}", packages.join(archive).display());
    Ok(())
}

/// The program as the Dockerfile makes it. It needs no library.
pub(crate) fn static_program(shell: &Shell) -> Result<String, Failed> {
    compile(shell, OWN, "dist")
}

fn compile(shell: &Shell, processor: &str, profile: &str) -> Result<String, Failed> {
    let program = shell.program(&format!("static/{processor}/minikafka"));
    shell.run("sh", &["docker/compile.sh", processor, profile, &program])?;
    Ok(program)
}

/// The script for a shell. The program names itself there by its path, but the user's copy is on the `PATH`.
fn completions(shell: &Shell, program: &str, kind: &str) -> Result<String, Failed> {
    let path = Path::new(program).canonicalize().map_err(|e| Failed(format!("{program}: {e}")))?;
    let quoted = format!("'{}'", path.display().to_string().replace('\'', r"'\''"));
    let script = shell.read(program, &["completions", kind])?;
    if !script.contains(&quoted) {
        return Err(Failed(format!("the completions for {kind} do not name {quoted}")));
    }
    Ok(script.replace(&quoted, "minikafka"))
}
