//! `cargo xtask check` and `cargo xtask test`: the order of their steps, and their summary.
//!
//! A small machine is short of CPU time, and most tests wait for their nodes. So the steps overlap:
//!
//! ```text
//!   set-up ──────────────────────────────┬─ tests, each in its own process; the kits ───────┬─ result
//!   server ─┬─ test programs, clippy ────┤                                                  │
//!           └─ image ────────────────────┴─ doc tests, other systems (low priority) ────────┘
//! ```

mod load;
mod programs;
mod runner;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::thread::{self, ScopedJoinHandle};
use std::time::Instant;

use self::programs::Test;
use self::runner::{Environment, Outcome};
use crate::needs::Need;
use crate::shell::{Failed, Shell, is_ci};
use crate::{codegen, cross, docker, kits, kubernetes, light_client, linters, package, setup, tidy};

/// How much runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Formatting, lints, and the tests that need only Rust.
    Check,
    /// What can be set up on this machine, and fits the time of CI on two CPUs.
    Test,
    /// The same without what plain `cargo test` runs.
    Remaining,
    /// Also the tests beside nodes of Apache Kafka, those of a node with the feature `portable`, and the type check for Windows.
    All,
}

/// A step that is not a test. It has passed (`None`), has failed, or says why this machine cannot run it.
type Step = (&'static str, Result<Option<String>, Failed>);

/// The needs that this machine cannot meet, each with the reason.
type Unmet = BTreeMap<Need, String>;

/// The result of the builds.
struct Built {
    node: String,
    portable_node: Option<String>,
    tests: Vec<Test>,
    steps: Vec<Step>,
}

/// Runs the checks and tests. With `filters`, runs only the tests whose names contain one of them.
pub(crate) fn run(shell: &Shell, scope: Scope, filters: &[&str]) -> Result<(), Failed> {
    let started = Instant::now();
    let is_whole = filters.is_empty();
    let mut steps = Vec::new();
    if is_whole {
        tidy::sources(shell)?;
        steps.push(("rustfmt", tidy::format(shell)));
    }

    let (unmet, built) = thread::scope(|threads| {
        let unmet = threads.spawn(|| set_up(shell, scope));
        let built = if is_whole { build_whole(shell, scope) } else { build_named(shell, filters) };
        (joined(unmet), built)
    });
    let unmet = unmet?;
    let Built { node, portable_node, mut tests, steps: build_steps } = built?;
    steps.extend(build_steps);

    // The tests with processes take longest, so the others fill the end of the run. A fixed shuffle separates neighbouring tests,
    // which tend to be heavy together.
    let shuffle = BuildHasherDefault::<DefaultHasher>::default();
    tests.sort_by_cached_key(|test| {
        (!test.program.name.starts_with("tests/"), shuffle.hash_one(test.to_string()))
    });

    let node = std::env::var("MINIKAFKA_BIN").unwrap_or(node);
    let environment = Environment { node, portable_node, unmet: unmet.keys().copied().collect() };
    let outcomes = thread::scope(|threads| {
        let beside = threads.spawn(|| if is_whole { beside_the_tests(shell, scope) } else { Vec::new() });
        let mut kits = None;
        let outcomes = runner::run(shell, &tests, &environment, || {
            let test = || shell.in_background("kits", |shell| kits_and_packages(shell, &unmet));
            kits = (is_whole && scope != Scope::Check).then(|| threads.spawn(test));
        });

        steps.extend(joined(beside));
        steps.extend(kits.map(|kits| ("the test kits", joined(kits))));
        outcomes
    });
    if is_whole && !unmet.contains_key(&Need::Java) {
        steps.push(("the tables from Kafka's schemas", codegen::check(shell).map(|()| None)));
    }

    println!("\nfinished in {} s", started.elapsed().as_secs());
    conclude(scope, &tests, &outcomes, &unmet, steps)
}

/// Runs `cargo test` with these options against the release build, for the long runs.
pub(crate) fn against_release(shell: &Shell, env: &[(&str, &str)], options: &[&str]) -> Result<(), Failed> {
    let node = shell.node_under_test("release")?;
    shell.run_with(
        &[&[("MINIKAFKA_BIN", node.as_str())], env].concat(),
        "cargo",
        &[&["test"], options].concat(),
    )
}

/// Downloads ahead of a whole run. CI calls this while it compiles.
pub(crate) fn prefetch(shell: &Shell) -> Result<(), Failed> {
    setup::prefetch(shell);
    // The whole run tries again, and reports a failure.
    let _ = cross::setup(shell);
    Ok(())
}

/// Installs what the tests of this scope need.
fn set_up(shell: &Shell, scope: Scope) -> Result<Unmet, Failed> {
    if scope == Scope::Check {
        return Ok(setup::only_rust(shell));
    }

    let mut unmet = shell.in_background("set-up", |shell| Ok(setup::what_it_can(shell)))?;
    if is_ci()
        && let Some((need, why)) = unmet.first_key_value()
    {
        return Err(Failed(format!(
            "with CI=true nothing may be skipped, but {} is missing: {why}",
            need.name()
        )));
    }

    if !Need::Minikafka.is_met() {
        unmet.insert(Need::Minikafka, "the target is Apache Kafka".to_owned());
    }
    if scope != Scope::All {
        unmet.insert(Need::ApacheNode, "`cargo xtask test --all` runs them".to_owned());
    }
    if std::env::var_os("MINIKAFKA_BEFORE").is_none() {
        unmet.insert(Need::PreviousRelease, "`MINIKAFKA_BEFORE` does not name its binary".to_owned());
    }
    Ok(unmet)
}

/// Builds for a few tests after an edit, so the server is not optimized.
fn build_named(shell: &Shell, filters: &[&str]) -> Result<Built, Failed> {
    let node = shell.node_under_test("dev")?;
    let mut built =
        Built { node, portable_node: None, tests: programs::all_tests(shell)?, steps: Vec::new() };
    if filters.iter().any(|filter| filter.contains("portable")) {
        add_portable(shell, Scope::All, &mut built)?;
    }

    built.tests.retain(|test| filters.iter().any(|filter| test.to_string().contains(filter)));
    if built.tests.is_empty() {
        return Err(Failed(format!("no test has one of {filters:?} in its name")));
    }
    Ok(built)
}

/// Builds for a whole run, and runs clippy. The image is tested meanwhile, because its fixed ports must not meet those of the tests.
fn build_whole(shell: &Shell, scope: Scope) -> Result<Built, Failed> {
    let node = shell.build_node(if scope == Scope::Check { "dev" } else { "release" })?;
    let test_image = || shell.in_background("image", |shell| docker::test_if_possible(shell, &node));

    thread::scope(|threads| {
        let image = (scope != Scope::Check).then(|| threads.spawn(test_image));

        let tests = programs::all_tests(shell)?;
        let mut built = Built { node: node.clone(), portable_node: None, tests, steps: Vec::new() };
        add_portable(shell, scope, &mut built)?;
        if scope == Scope::Remaining {
            built.tests.retain(|test| !test.is_in_cargo_test());
        }

        built.steps.push(("clippy", tidy::clippy(shell)));
        built.steps.extend(image.map(|image| ("the container image", joined(image))));
        Ok(built)
    })
}

/// Adds the tests that run once more with the feature `portable`.
fn add_portable(shell: &Shell, scope: Scope, built: &mut Built) -> Result<(), Failed> {
    // Other systems have only the portable backend.
    if !cfg!(target_os = "linux") {
        return Ok(());
    }

    match scope {
        Scope::Check => {}
        // Only the lower crates are compiled again for these two.
        Scope::Test | Scope::Remaining => {
            built.tests.extend(programs::portable_tests(shell, &["log", "net"])?)
        }
        Scope::All => {
            built.tests.extend(programs::portable_process_tests(&built.tests)?);
            built.tests.extend(programs::portable_tests(shell, &["log", "net", "broker"])?);
            built.portable_node = Some(programs::build_portable_node(shell)?);
        }
    }
    Ok(())
}

/// These share the kits' working directories, so they run one after the other.
fn kits_and_packages(shell: &Shell, unmet: &Unmet) -> Result<Option<String>, Failed> {
    match kits::test(shell, unmet)? {
        Some(why) => Ok(Some(format!("{why}; the packages are not checked"))),
        None => package::check(shell).map(|()| None),
    }
}

/// The compilers get the CPU time that the tests leave. Steps that download keep their priority, or they would time out.
fn beside_the_tests(shell: &Shell, scope: Scope) -> Vec<Step> {
    let mut steps = Vec::new();
    if scope != Scope::Remaining {
        let doc_tests = |shell: &Shell| shell.at_low_priority().run("cargo", &["test", "-q", "--doc"]);
        steps.push(("doc tests", shell.in_background("doc-tests", doc_tests).map(|()| None)));
    }

    if scope != Scope::Check {
        steps.push((
            "shellcheck, actionlint, eslint, tsc and javac -Xlint",
            shell.in_background("linters", linters::run),
        ));
        steps.push(("the Helm chart", shell.in_background("chart", kubernetes::lint)));
        let light =
            shell.in_background("light-client", |shell| light_client::check(&shell.at_low_priority()));
        steps.push(("the client without default features", light.map(|()| None)));
        let checks: &[_] = if scope == Scope::All { &cross::CHECKS } else { &[cross::MACOS] };
        let types = shell.in_background("cross", |shell| match cross::setup(shell) {
            Ok(()) => cross::run(&shell.at_low_priority(), checks).map(|()| None),
            Err(Failed(why)) => Ok(Some(why)),
        });
        steps.push(("the type checks for other systems", types));
    }
    steps
}

/// Prints the failures, the totals, and a line for each group that was skipped.
fn conclude(
    scope: Scope,
    tests: &[Test],
    outcomes: &[Outcome],
    unmet: &Unmet,
    steps: Vec<Step>,
) -> Result<(), Failed> {
    let count = |expected: Outcome| outcomes.iter().filter(|outcome| **outcome == expected).count();
    let failed_tests = tests.iter().zip(outcomes).filter(|(_, outcome)| **outcome == Outcome::Failed);
    let mut failures: Vec<String> = failed_tests.map(|(test, _)| test.to_string()).collect();

    let mut skipped_groups = Vec::new();
    for (need, why) in unmet {
        let skipped = count(Outcome::Skipped(*need));
        if skipped > 0 && scope != Scope::Check {
            skipped_groups.push(format!("the tests that need {} ({skipped}): {why}", need.name()));
        }
    }
    for (name, step) in steps {
        match step {
            Ok(None) => {}
            Ok(Some(why)) if is_ci() => failures.push(format!("{name}: with CI=true it must run: {why}")),
            Ok(Some(why)) => skipped_groups.push(format!("{name}: {why}")),
            Err(Failed(why)) => failures.push(format!("{name}: {why}")),
        }
    }

    let passed = count(Outcome::Passed);
    let skipped = tests.len() - passed - count(Outcome::Failed);
    failures.iter().for_each(|failure| println!("FAILED: {failure}"));
    println!("{passed} passed, {} failed, {skipped} skipped", failures.len());
    skipped_groups.iter().for_each(|group| println!("skipped: {group}"));
    if scope == Scope::Check && skipped > 0 {
        println!("The skipped tests need more than Rust: `cargo xtask test` runs them");
    }

    if failures.is_empty() { Ok(()) } else { Err(Failed("not everything has passed".to_owned())) }
}

fn joined<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
