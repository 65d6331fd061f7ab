//! Tests the Helm chart. This module installs the programs and builds the images; the tests are in `docker/tests/kubernetes`.

use std::{env, fs};

use crate::needs::Need;
use crate::package::OWN;
use crate::setup;
use crate::shell::{Failed, Shell, has};

const TESTS: &str = "docker/tests/kubernetes";
/// The commit that the test upgrades from. If `MINIKAFKA_BEFORE` names a binary, its image contains that instead.
const PREVIOUS_RELEASE: &str = "f728888b";
/// The Go program that enforces NetworkPolicies.
const KUBE_ROUTER: &str = "github.com/cloudnativelabs/kube-router/v2/cmd/kube-router@v2.1.0";
const HELM: &str = "kubernetes-helm=4";
const FROM_CONDA_FORGE: &[&str] =
    &["kubernetes-server=1.34", "kubernetes-client=1.34", HELM, "etcd", "coredns", "prometheus"];
/// Programs, and the Debian package of each.
const FROM_DEBIAN: &[(&str, &str)] = &[
    ("containerd", "containerd"),
    ("/usr/lib/cni/bridge", "containernetworking-plugins"),
    ("iptables", "iptables"),
    ("ipset", "ipset"),
    ("update-ca-certificates", "ca-certificates"),
    ("bash-static", "bash-static"),
    ("/usr/share/doc/busybox-static/copyright", "busybox-static"),
];

/// Lints and renders the chart, and lints its tests. If this machine cannot, returns the reason.
pub(crate) fn lint(shell: &Shell) -> Result<Option<String>, Failed> {
    let path = match has("helm") {
        true => Ok(env::var("PATH").unwrap_or_default()),
        false => from_conda_forge(shell, "helm", &[HELM]),
    };
    let (path, python) = match path.and_then(|path| Ok((path, python(shell)?))) {
        Ok(both) => both,
        Err(Failed(why)) => return Ok(Some(why)),
    };
    for task in [["check", "-q"], ["format", "--diff"]] {
        let options = ["--no-cache", "--config", "kits/python/pyproject.toml", TESTS];
        shell.run(&python, &[&["-m", "ruff"][..], &task, &options].concat())?;
    }
    shell.run(&python, &["-m", "mypy", "--strict", "--cache-dir", &shell.program("tmp/mypy"), TESTS])?;
    shell.run_with(&[("PATH", &path)], &python, &["-B", &format!("{TESTS}/render.py")]).map(|()| None)
}

/// Starts a one-node Kubernetes, and runs the named scenarios, or all.
pub(crate) fn test(shell: &Shell, names: &[&str]) -> Result<(), Failed> {
    setup::programs(shell, &[Need::Root, Need::Openssl, Need::Kcat, Need::Python, Need::ZooKeeper])?;
    setup::meet(shell, Need::Root)?;
    for (_, package) in FROM_DEBIAN.iter().filter(|(program, _)| !has(program)) {
        setup::install(shell, &[package])?;
    }
    let (path, python) = (from_conda_forge(shell, "kubernetes", FROM_CONDA_FORGE)?, python(shell)?);
    let path = format!("{}:{path}", kube_router(shell)?);
    let dir = shell.program("kubernetes");
    images(shell, &dir)?;
    let command = [dir.as_str(), &python, "-uB", &format!("{TESTS}/scenarios.py")];
    let variables = [("PATH", &*path), ("PREVIOUS_RELEASE", PREVIOUS_RELEASE)];
    shell.run_with(&variables, &format!("{TESTS}/cluster.sh"), &[&command, names].concat())
}

/// Writes the images `minikafka:previous`, `minikafka:current` and `minikafka:pause` to `dir`.
fn images(shell: &Shell, dir: &str) -> Result<(), Failed> {
    let script = format!("{TESTS}/image.sh");
    let sources = format!("{dir}/{PREVIOUS_RELEASE}");
    fs::create_dir_all(&sources).map_err(|e| Failed(format!("{sources}: {e}")))?;
    shell.run("sh", &["-c", &format!("git archive {PREVIOUS_RELEASE} | tar -x -C \"$0\""), &sources])?;
    let before = env::var("MINIKAFKA_BEFORE").or_else(|_| {
        // Link it statically, as in that release's image, so that it needs no library of this machine.
        let program = format!("{sources}/target/minikafka");
        let build = ["docker/compile.sh", OWN, "release", &program];
        shell.run_in(sources.as_ref(), &[("CARGO_TARGET_DIR", "target")], "sh", &build)?;
        Ok(program)
    })?;
    shell.run(&script, &[dir, "previous", &sources, &before])?;

    let current = shell.node_under_test("release")?;
    shell.run(&script, &[dir, "current", ".", &current])?;
    shell.run(&script, &[dir, "pause"])
}

/// Builds `kube-router`, and returns its directory.
fn kube_router(shell: &Shell) -> Result<String, Failed> {
    let dir = shell.setup_dir().join("kube-router");
    let bin = dir.display().to_string();
    setup::unless_stamped(&dir, &[], KUBE_ROUTER, || {
        shell.run_with(&[("GOBIN", &bin)], &setup::go_program(shell)?, &["install", KUBE_ROUTER])
    })?;
    Ok(bin)
}

/// Installs packages, and returns a `PATH` that starts with their programs.
fn from_conda_forge(shell: &Shell, name: &str, packages: &[&str]) -> Result<String, Failed> {
    let dir = shell.setup_dir().join(name);
    let prefix = dir.join("prefix").display().to_string();
    setup::unless_stamped(&dir, &[], &packages.join(" "), || {
        if !has("micromamba") {
            return Err(Failed(format!("micromamba is needed to install {name} from conda-forge")));
        }
        shell.run("micromamba", &[&["create", "-qy", "-p", &prefix, "-c", "conda-forge"], packages].concat())
    })?;
    Ok(format!("{prefix}/bin:{}", env::var("PATH").unwrap_or_default()))
}

fn python(shell: &Shell) -> Result<String, Failed> {
    let dir = shell.setup_dir().join("chart-python");
    setup::virtual_environment(shell, &dir, &format!("{TESTS}/requirements.txt"))?;
    Ok(dir.join("bin/python").display().to_string())
}
