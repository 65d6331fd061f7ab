//! Builds the container image and tests it: `cargo xtask docker-test`.
//!
//! A container engine is needed. On Debian as root, this task installs and starts one.

pub(crate) mod arm64;
mod client;
mod commands;
mod compose;
mod containers;
mod engine;
mod image;
mod modules;
mod outage;
mod persistence;
mod promises;
mod recipe;
mod tags;

use std::time::Instant;

use self::engine::Docker;
use crate::needs::Need;
use crate::shell::{Failed, Shell, has};
use crate::{package, setup};

/// How much to test.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Extent {
    /// The image itself, one test library, and a few compose files: some minutes at most.
    Quick,
    /// Everything.
    Full,
}

/// Builds the image and tests it. `MINIKAFKA_BIN` names a ready program.
pub(crate) fn run(shell: &Shell, extent: Extent) -> Result<(), Failed> {
    let docker = prepare(shell)?;
    let program = match (std::env::var("MINIKAFKA_BIN"), extent) {
        (Ok(program), _) => program,
        (_, Extent::Full) => package::static_program(shell)?,
        (_, Extent::Quick) => shell.build_node("release")?,
    };
    test(&docker, &program, extent)
}

/// Tests only that the shipped compose files keep their data.
pub(crate) fn test_persistence(shell: &Shell) -> Result<(), Failed> {
    let docker = prepare(shell)?;
    image::build(&docker, &shell.node_under_test("release")?, Extent::Full)?;
    persistence::test(&docker, Extent::Full)
}

/// The quick test. If this machine cannot run it, returns the reason.
pub(crate) fn test_if_possible(shell: &Shell, program: &str) -> Result<Option<String>, Failed> {
    match prepare(shell) {
        Ok(docker) => test(&docker, program, Extent::Quick).map(|()| None),
        Err(Failed(why)) => Ok(Some(why)),
    }
}

/// Gets the engine, the clients and the base image.
fn prepare(shell: &Shell) -> Result<Docker<'_>, Failed> {
    if !cfg!(target_os = "linux") {
        return Err(Failed(
            "the test puts the program of this system into the image, so it needs Linux".to_owned(),
        ));
    }
    let docker = Docker::start(shell).map_err(|Failed(why)| Failed(format!("no container engine: {why}")))?;
    setup::programs(shell, &[Need::Kcat, Need::Python])?;
    if !has("openssl") {
        setup::install(shell, &["openssl"])?;
    }
    modules::python_environment(shell)?;
    image::debian(&docker)?;
    Ok(docker)
}

fn test(docker: &Docker<'_>, program: &str, extent: Extent) -> Result<(), Failed> {
    let began = Instant::now();
    image::build(docker, program, extent)?;
    let built = began.elapsed().as_secs();
    containers::test(docker, extent)?;
    if extent == Extent::Full {
        commands::test(docker)?;
        containers::test_bare(docker)?;
    }
    compose::test(docker, extent)?;
    recipe::test(docker)?;
    persistence::test(docker, extent)?;
    if extent == Extent::Full {
        outage::test(docker)?;
        tags::test(docker)?;
    }
    if extent == Extent::Full {
        setup::programs(docker.shell, &[Need::Java, Need::Node])?;
    }
    modules::test(docker.shell, extent)?;
    eprintln!(
        "The container image works (built in {built} s, tested in {} s)",
        began.elapsed().as_secs() - built
    );
    Ok(())
}
