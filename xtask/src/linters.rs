//! Runs the linters of other languages than Rust: shellcheck, actionlint, eslint, `tsc` and `javac -Xlint`.

use std::fs;

use crate::needs::Need;
use crate::setup;
use crate::shell::{Failed, Shell, files, has};

/// The beginnings of the paths of shell scripts that are older than this check, and exempt.
const EXEMPT_SCRIPTS: &[&str] = &[
    "docker/assemble.sh",
    "docker/compile.sh",
    "docker/rootfs/etc/confluent/",
    "docker/rootfs/opt/bitnami/scripts/kafka/entrypoint.sh",
    "docker/tests/compose/update_run.sh",
    "docker/tests/secrets.sh",
    "crates/security/testdata/curves/",
    "crates/security/testdata/old/",
    "tests/compat/aiokafka/",
    "tests/compat/kafka-home/bin/kafka-run-class.sh",
    "tests/scripts/",
];
/// The Java programs that are not exempt.
const JAVA: &[&str] = &[
    "crates/security/testdata/origins/Make.java",
    "crates/text/testdata/properties/Record.java",
    "tests/clients/java/Handshakes.java",
    "tests/clients/java/WarmUp.java",
];

const ACTIONLINT: &str = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12";

/// The JavaScript of the page.
const DASHBOARD: &str = "crates/dashboard/web";

/// Runs all, after the set-up. If this machine cannot run some, returns the reasons.
pub(crate) fn run(shell: &Shell) -> Result<Option<String>, Failed> {
    let reasons: Vec<String> =
        [bash(shell)?, workflows(shell)?, javascript(shell)?, java(shell)?].into_iter().flatten().collect();
    Ok((!reasons.is_empty()).then(|| reasons.join("; ")))
}

fn bash(shell: &Shell) -> Result<Option<String>, Failed> {
    if !has("shellcheck")
        && let Err(Failed(why)) = setup::install(shell, &["shellcheck"])
    {
        return Ok(Some(why));
    }
    let scripts = scripts(shell);
    // The scripts read each other by their paths in the image.
    let mut args = vec!["--shell=bash", "--exclude=SC1090,SC1091"];
    args.extend(scripts.iter().map(String::as_str));
    shell.run("shellcheck", &args).map(|()| None)
}

fn workflows(shell: &Shell) -> Result<Option<String>, Failed> {
    let go = match setup::go_program(shell) {
        Ok(go) => go,
        Err(Failed(why)) => return Ok(Some(why)),
    };
    // `go run` would contact the module proxy on every run.
    let bin = shell.setup_dir().join("actionlint");
    setup::unless_stamped(&bin, &[], ACTIONLINT, || {
        shell.run_with(&[("GOBIN", &bin.display().to_string())], &go, &["install", ACTIONLINT])
    })?;
    let directory = shell.root().join(".github/workflows");
    let names = files(&directory);
    let args: Vec<&str> = names.iter().map(String::as_str).collect();
    shell.run_in(&directory, &[], &bin.join("actionlint").display().to_string(), &args).map(|()| None)
}

fn javascript(shell: &Shell) -> Result<Option<String>, Failed> {
    if let Err(Failed(why)) = setup::programs(shell, &[Need::Node]) {
        return Ok(Some(why));
    }
    let dir = shell.setup_dir().join("eslint");
    // The rules of eslint import modules, so they must lie beside them.
    setup::node_modules(
        shell,
        &dir,
        &["crates/dashboard/lint/package.json", "crates/dashboard/lint/eslint.config.js"],
    )?;
    let path = |name: &str| dir.join(name).display().to_string();
    let args = ["--max-warnings=0", "--config", &path("eslint.config.js"), DASHBOARD];
    shell.run(&path("node_modules/.bin/eslint"), &args)?;
    shell
        .run(&path("node_modules/.bin/tsc"), &["--checkJs", "--noEmit", "--project", DASHBOARD])
        .map(|()| None)
}

fn java(shell: &Shell) -> Result<Option<String>, Failed> {
    let kafka = shell.setup_dir().join("kafka-4.1.2/libs");
    if !has("javac") || !kafka.is_dir() {
        return Ok(Some("Java is not set up".to_owned()));
    }
    let jars = kafka.join("*").display().to_string();
    let classes = shell.target().join("tmp/linted").display().to_string();
    // These two are about the jars of Apache Kafka.
    let args = ["-Xlint:all,-path,-classfile", "-Werror", "-proc:none", "-cp", &jars, "-d", &classes];
    shell.run("javac", &[&args, JAVA].concat()).map(|()| None)
}

fn scripts(shell: &Shell) -> Vec<String> {
    let is_script = |path: &String| {
        let file = shell.root().join(path);
        let text = || fs::read_to_string(&file).unwrap_or_default();
        let names_shell = |line: &str| {
            (line.starts_with("#!") || line.starts_with("# shellcheck shell=")) && line.ends_with("sh")
        };
        let has_no_extension = file.extension().is_none();
        !file.is_symlink()
            && (path.ends_with(".sh") || has_no_extension && text().lines().next().is_some_and(names_shell))
    };
    let is_exempt = |path: &String| EXEMPT_SCRIPTS.iter().any(|start| path.starts_with(start));
    files(shell.root()).into_iter().filter(|path| !is_exempt(path) && is_script(path)).collect()
}
