//! `cargo xtask package`: the program as an archive, and the test kits. Every package with the program has its license notices.

use std::env::consts::{ARCH, OS};
use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::shell::{Failed, Shell, files, has, is_ci};
use crate::{kits, notices};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Each shell, and the file of its completions.
const COMPLETIONS: [(&str, &str); 3] =
    [("bash", "minikafka.bash"), ("zsh", "minikafka.zsh"), ("fish", "minikafka.fish")];

/// Each kind of processor, by the name that Docker and the kits have for it, and by Rust's.
const PROCESSORS: [(&str, &str); 2] = [("amd64", "x86_64"), ("arm64", "aarch64")];
/// The processor of this machine.
pub(crate) const OWN: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

/// Writes all packages to `target/packages`. Without `processors`, Linux does so for both kinds, and macOS for its own.
pub(crate) fn run(shell: &Shell, profile: &str, processors: &[&str]) -> Result<(), Failed> {
    let is_linux = cfg!(target_os = "linux");
    let possible: Vec<_> = PROCESSORS.into_iter().filter(|(name, _)| is_linux || *name == OWN).collect();
    if let Some(name) = processors.iter().find(|name| possible.iter().all(|(known, _)| known != *name)) {
        return Err(Failed(format!("this machine cannot build for {name}")));
    }
    notices::check(shell)?;
    // macOS has no static programs: its system calls are in a library.
    let build =
        |name| if is_linux { compile(shell, name, profile) } else { compile_for_macos(shell, profile) };
    // It writes the completions and the layout for all.
    let own = build(OWN)?;
    for (name, rust_name) in possible {
        if processors.is_empty() || processors.contains(&name) {
            let program = if name == OWN { own.clone() } else { build(name)? };
            all_packages(shell, &program, (name, rust_name), &own)?;
            if is_linux {
                match glibc_source(shell, name, rust_name) {
                    Err(Failed(why)) if !is_ci() => {
                        eprintln!(
                            "warning: add the source of glibc before you distribute these packages: {why}"
                        );
                    }
                    result => result?,
                }
            }
        }
    }
    Ok(())
}

/// Writes all packages with an existing program. The origin of its glibc is unknown, so that source is not included.
pub(crate) fn existing(shell: &Shell, program: &str) -> Result<(), Failed> {
    let path =
        fs::canonicalize(program).map_err(|e| Failed(format!("{program}: {e}")))?.display().to_string();
    notices::check(shell)?;
    all_packages(shell, &path, (OWN, ARCH), &path)
}

/// Checks the notices and the packages. A small system program stands in for minikafka, which takes long to compress.
pub(crate) fn check(shell: &Shell) -> Result<(), Failed> {
    notices::check(shell)?;
    let out = shell.program("tmp/packages");
    shell.run("rm", &["-rf", &out])?;
    binary_packages(shell, &out, "/usr/bin/env", (OWN, ARCH), None)?;
    kits::package(shell, &["go"], &out, OWN, "/usr/bin/env")?;
    check_kit_licenses(shell, &out)?;
    check_license_files(shell)?;

    let pom = format!("{out}/maven/minikafka/minikafka/{VERSION}/minikafka-{VERSION}.pom");
    let text = fs::read_to_string(&pom).map_err(|e| Failed(format!("{pom}: {e}")))?;
    for platform in ["linux-amd64", "linux-arm64", "macos-amd64", "macos-arm64"] {
        let jar = format!(
            "{out}/maven/minikafka/minikafka-program/{VERSION}/minikafka-program-{VERSION}-{platform}.jar"
        );
        if text.contains(&format!("<classifier>{platform}</classifier>")) != fs::metadata(jar).is_ok() {
            return Err(Failed(format!("{pom} must select a binary for {platform} only if it is packaged")));
        }
    }
    Ok(())
}

/// Checks the kits' packages that do not contain the program.
fn check_kit_licenses(shell: &Shell, out: &str) -> Result<(), Failed> {
    let maven = format!("maven/minikafka/minikafka/{VERSION}/minikafka-{VERSION}");
    for (file, lister, required) in [
        (format!("minikafka-{VERSION}.tgz"), "tar", ["LICENSE", "README.md"].as_slice()),
        (format!("minikafka-go-{VERSION}.tar.gz"), "tar", &["LICENSE"]),
        (format!("{maven}.jar"), "jar", &["LICENSE"]),
        (format!("{maven}-sources.jar"), "jar", &["LICENSE"]),
        (format!("{maven}-javadoc.jar"), "jar", &["META-INF/LICENSE"]),
    ] {
        let listing = shell.read(lister, &["-tf", &format!("{out}/{file}")])?;
        notices::check_listing(
            &file,
            &listing,
            &required.iter().map(|&name| name.into()).collect::<Vec<_>>(),
        )?;
    }
    Ok(())
}

/// Each crate that can be published needs a link to the license, because cargo packs only the crate's own directory.
/// The Node kit has a copy, because npm does not pack links.
fn check_license_files(shell: &Shell) -> Result<(), Failed> {
    let metadata = shell.read("cargo", &["metadata", "--no-deps", "--format-version", "1"])?;
    let metadata: Value =
        serde_json::from_str(&metadata).map_err(|e| Failed(format!("cargo metadata: {e}")))?;
    let license = fs::read(shell.root().join("LICENSE")).map_err(|e| Failed(format!("LICENSE: {e}")))?;
    let crates = metadata["packages"].as_array().into_iter().flatten();
    let public = crates.filter(|package| package["publish"] != json!([]));
    let manifests = public.filter_map(|package| package["manifest_path"].as_str());
    let paths = manifests.map(|manifest| Path::new(manifest).with_file_name("LICENSE"));
    for path in paths.chain([shell.root().join("kits/node/LICENSE")]) {
        if !fs::read(&path).is_ok_and(|text| text == license) {
            return Err(Failed(format!("{} must match the repository's LICENSE", path.display())));
        }
    }
    Ok(())
}

fn all_packages(shell: &Shell, program: &str, processor: (&str, &str), runnable: &str) -> Result<(), Failed> {
    let out = shell.program("packages");
    binary_packages(shell, &out, program, processor, Some(runnable))?;
    kits::package(shell, &["go", "rust"], &out, processor.0, program)
}

/// Writes the packages that contain the program, and checks that each has the notices.
fn binary_packages(
    shell: &Shell,
    out: &str,
    program: &str,
    (name, rust_name): (&str, &str),
    runnable: Option<&str>,
) -> Result<(), Failed> {
    archive(shell, Path::new(out), program, rust_name, runnable)?;
    kits::package(shell, &["python", "java", "node"], out, name, program)?;
    let wheel_name = if (OS, name) == ("macos", "arm64") { name } else { rust_name };
    let written = files(Path::new(out));
    for (suffix, lister) in [
        (format!("{rust_name}-{OS}.tar.gz"), "tar"),
        (format!("{}-{VERSION}.tgz", name.replace("amd64", "x64")), "tar"),
        (format!("{wheel_name}.whl"), "jar"),
        (format!("{OS}-{name}.jar"), "jar"),
    ] {
        let file = written.iter().find(|file| file.contains(VERSION) && file.ends_with(&suffix));
        let file = file.ok_or_else(|| Failed(format!("{out} has no package *{suffix}")))?;
        let listing = shell.read(lister, &["-tf", &format!("{out}/{file}")])?;
        notices::check_listing(file, &listing, &notices::required(shell))?;
    }
    Ok(())
}

/// Downloads the source of the glibc that `compile` links. The LGPL requires distributing it with a static binary.
fn glibc_source(shell: &Shell, name: &str, rust_name: &str) -> Result<(), Failed> {
    let library = shell.read(&format!("{rust_name}-linux-gnu-gcc"), &["-print-file-name=libc.a"])?;
    let library = fs::canonicalize(library.trim()).map_err(|e| Failed(format!("libc.a: {e}")))?;
    let owner = shell.read("dpkg-query", &["--search", &library.display().to_string()])?;
    let package = owner.split(": ").next().unwrap_or_default();
    shell.run(
        "bash",
        &["docker/sources.sh", &shell.program(&format!("packages/sources/binary-{name}")), package],
    )
}

/// An archive with the program and its licenses, and the checksum of the archive. `runnable` is a build for this
/// machine, which adds the completions and the layout of Kafka's download.
fn archive(
    shell: &Shell,
    packages: &Path,
    program: &str,
    processor: &str,
    runnable: Option<&str>,
) -> Result<(), Failed> {
    let name = format!("minikafka-{VERSION}-{processor}-{OS}");
    let dir = packages.join(&name);
    let failed = |e: std::io::Error| Failed(format!("{}: {e}", dir.display()));
    fs::create_dir_all(dir.join("completions")).map_err(failed)?;
    fs::copy(program, dir.join("minikafka")).map_err(failed)?;
    shell.run("cp", &["-R", "LICENSE", "notices", &dir.display().to_string()])?;
    if let Some(runnable) = runnable {
        for (kind, file) in COMPLETIONS {
            let script = completions(shell, runnable, kind)?;
            fs::write(dir.join("completions").join(file), script).map_err(failed)?;
        }
        shell.read(runnable, &["layout", &dir.display().to_string(), "--program", "minikafka"])?;
    }

    let archive = format!("{name}.tar.gz");
    shell.run_in(packages, &[], "tar", &["-czf", &archive, &name])?;
    fs::remove_dir_all(&dir).map_err(failed)?;
    let sum = if has("sha256sum") { "sha256sum" } else { "shasum -a 256" };
    shell.run_in(packages, &[], "sh", &["-c", &format!("{sum} {archive} > {archive}.sha256")])?;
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

/// By default, the wheel's tag names Rust's oldest macOS, whereas the C code would require the version of the installed SDK.
fn compile_for_macos(shell: &Shell, profile: &str) -> Result<String, Failed> {
    let setting = shell.read("rustc", &["--print=deployment-target"])?;
    let version = setting.trim().rsplit('=').next().unwrap_or_default();
    let build = ["build", "--profile", profile, "-p", "minikafka-node"];
    shell.run_with(&[("MACOSX_DEPLOYMENT_TARGET", version)], "cargo", &build)?;
    Ok(shell.program(&format!("{}/minikafka", if profile == "dev" { "debug" } else { profile })))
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
