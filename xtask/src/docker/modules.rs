//! Runs the Kafka modules of Testcontainers as their registries have them, with our image as a substitute.
//!
//! The helper containers of the libraries come from a registry. They only remove what a killed test leaves, so they are
//! switched off.

use std::path::Path;

use super::Extent;
use super::image::IMAGE;
use crate::setup::{go_program, pom, unless_stamped, virtual_environment};
use crate::shell::{Failed, Shell};

/// The engine runs on this machine. The library for Java would start another helper to find that out if this machine looks
/// like a container.
const ENVIRONMENT: [(&str, &str); 2] =
    [("TESTCONTAINERS_RYUK_DISABLED", "true"), ("TESTCONTAINERS_HOST_OVERRIDE", "localhost")];

/// The library for Python looks once a second whether a node is ready, unless this says something else.
const PYTHON: [(&str, &str); 1] = [("TC_POOLING_INTERVAL", "0.1")];

/// The releases of Testcontainers for Node.js.
const NODE: [&str; 2] = ["11.14.0", "12.2.0"];

/// The releases of Testcontainers for Java: the artifact of its module.
const JAVA: [(&str, &str); 2] = [
    ("1.21.4", "org.testcontainers:kafka:1.21.4"),
    ("2.0.5", "org.testcontainers:testcontainers-kafka:2.0.5"),
];

/// Runs the modules. Each prints how long its containers took.
pub(super) fn test(shell: &Shell, extent: Extent) -> Result<(), Failed> {
    python(shell)?;
    if extent == Extent::Full {
        JAVA.iter().try_for_each(|(version, artifact)| java(shell, version, artifact))?;
        NODE.iter().try_for_each(|version| node(shell, version))?;
        go(shell)?;
    }
    Ok(())
}

/// Installs the library for Python, and returns the interpreter that has it.
pub(super) fn python_environment(shell: &Shell) -> Result<String, Failed> {
    let dir = shell.setup_dir().join("testcontainers/python");
    virtual_environment(shell, &dir, "docker/tests/python/requirements.txt")?;
    Ok(dir.join("bin/python").display().to_string())
}

fn python(shell: &Shell) -> Result<(), Failed> {
    let python = python_environment(shell)?;
    let environment = [&ENVIRONMENT[..], &PYTHON].concat();
    shell.run_with(&environment, &python, &["docker/tests/python/module.py", IMAGE])
}

fn java(shell: &Shell, version: &str, artifact: &str) -> Result<(), Failed> {
    let dir = shell.setup_dir().join("testcontainers").join(format!("java-{version}"));
    let source = shell.root().join("docker/tests/java/Module.java");
    let pom = pom(&[artifact, "org.apache.kafka:kafka-clients:4.1.2", "org.slf4j:slf4j-simple:2.0.17"]);
    let class_path = format!("{0}/libs/*:{0}", dir.display());
    unless_stamped(&dir, &[&source], &pom, || {
        std::fs::write(dir.join("pom.xml"), &pom).map_err(|e| Failed(format!("pom.xml: {e}")))?;
        shell.run_in(
            &dir,
            &[],
            "mvn",
            &["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=libs"],
        )?;
        let (out, source) = (dir.display().to_string(), source.display().to_string());
        shell.run("javac", &["-cp", &class_path, "-d", &out, &source])
    })?;
    let quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn";
    shell.run_with(&ENVIRONMENT, "java", &[quiet, "-cp", &class_path, "Module", IMAGE])
}

fn node(shell: &Shell, version: &str) -> Result<(), Failed> {
    let dir = shell.setup_dir().join("testcontainers").join(format!("node-{version}"));
    let sources = shell.root().join("docker/tests/node");
    let files = [sources.join("package.json"), sources.join("module.js")];
    let inputs: Vec<&Path> = files.iter().map(|file| file.as_path()).collect();
    unless_stamped(&dir, &inputs, version, || {
        let copy = format!("{}/.", sources.display());
        shell.run("cp", &["-r", &copy, &dir.display().to_string()])?;
        let module = format!("@testcontainers/kafka@{version}");
        let args = ["install", "--no-audit", "--no-fund", "--no-package-lock", "--ignore-scripts", &module];
        shell.run_in(&dir, &[], "npm", &args)
    })?;
    shell.run_in(&dir, &ENVIRONMENT, "node", &["module.js", IMAGE])
}

fn go(shell: &Shell) -> Result<(), Failed> {
    let sources = shell.root().join("docker/tests/go");
    shell.run_in(&sources, &ENVIRONMENT, &go_program(shell)?, &["run", "-buildvcs=false", ".", IMAGE])
}
