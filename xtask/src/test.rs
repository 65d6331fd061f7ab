//! `cargo xtask check` and `cargo xtask test`: the order of their steps, and their last lines.
//!
//! Processor time is what a small machine lacks, and most tests wait for their nodes. So the steps overlap:
//!
//! ```text
//!   set-up ───────────────────────────┬─ tests, each in its own process; the kits ────┬─ result
//!   release build ─┬─ test programs ──┤                                               │
//!                  └─ image ──────────┴─ doc tests, other systems (low priority) ─────┘
//! ```

mod load;
mod programs;
mod runner;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::thread::{self, ScopedJoinHandle};
use std::time::Instant;

pub(crate) use self::programs::Builder;
use self::programs::Test;
use self::runner::Outcome;
use crate::needs::Need;
use crate::shell::{Failed, Shell, is_ci};
use crate::{codegen, cross, docker, kits, kubernetes, linters, package, setup, tidy};

/// How much runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Format, lints, and the tests that need only Rust, with a node that is not optimised.
    Check,
    /// What can be set up on this machine, and fits the time of CI on two processors.
    Test,
    /// Also the tests beside nodes of Apache Kafka, those of a node with the feature `portable`, and the type check for Windows.
    All,
}

impl Scope {
    fn builder(self, shell: &Shell) -> Result<Builder<'_>, Failed> {
        if self == Self::Check { Builder::incremental(shell) } else { Builder::new(shell) }
    }
}

/// The groups that did not run, and why not.
type LeftOut = BTreeMap<String, String>;

/// Runs the checks and tests. With `filters`, runs only the tests whose names contain one of them.
pub(crate) fn run(shell: &Shell, scope: Scope, filters: &[&str]) -> Result<(), Failed> {
    let started = Instant::now();
    let is_whole = filters.is_empty();
    let mut steps = Vec::new();
    if is_whole {
        tidy::sources(shell)?;
        steps.push(("rustfmt", tidy::format(shell)));
    }
    let (unmet, tests) = thread::scope(|threads| {
        let unmet = threads.spawn(|| match scope {
            Scope::Check => Ok(setup::only_rust(shell)),
            Scope::Test | Scope::All => shell.in_background("set-up", |shell| Ok(setup::what_it_can(shell))),
        });
        let tests = build(shell, scope, is_whole, &mut steps);
        (joined(unmet), tests)
    });
    let (mut unmet, mut tests) = (unmet?, tests?);
    if let Some((need, why)) = unmet.iter().next().filter(|_| scope != Scope::Check && is_ci()) {
        return Err(Failed(format!(
            "with CI=true nothing may be left out, but {} is missing: {why}",
            need.name()
        )));
    }
    if scope == Scope::Test {
        unmet.insert(Need::ApacheNode, "`cargo xtask test --all` runs them".to_owned());
    }
    tests.retain(|test| is_whole || filters.iter().any(|filter| test.to_string().contains(filter)));
    if tests.is_empty() {
        return Err(Failed(format!("no test has one of {filters:?} in its name")));
    }
    // The tests with processes take longest, so the others fill the end of the run. A fixed shuffle parts neighbours, which
    // tend to be heavy together.
    let shuffle = BuildHasherDefault::<DefaultHasher>::default();
    tests.sort_by_cached_key(|test| {
        (!test.program.name.starts_with("tests/"), shuffle.hash_one(test.to_string()))
    });
    let (outcomes, beside) = thread::scope(|threads| {
        let steps = threads.spawn(|| if is_whole { beside_the_tests(shell, scope) } else { Vec::new() });
        let mut kits = None;
        let outcomes = runner::run(shell, &tests, &unmet.keys().copied().collect::<Vec<_>>(), || {
            let test = || shell.in_background("kits", |shell| kits_and_packages(shell, &unmet));
            kits = (is_whole && scope != Scope::Check).then(|| threads.spawn(test));
        });
        let kits = kits.map(|kits| ("the test kits", joined(kits)));
        (outcomes, joined(steps).into_iter().chain(kits).collect::<Vec<_>>())
    });
    steps.extend(beside);
    if is_whole && !unmet.contains_key(&Need::Java) {
        steps.push(("the tables from Kafka's schemas", codegen::check(shell).map(|()| None)));
    }
    println!("\nfinished in {} s", started.elapsed().as_secs());
    conclude(scope, &tests, &outcomes, &unmet, steps)
}

/// A step that is no test. It has passed (`None`), has failed, or says why this machine cannot run it.
type Step = (&'static str, Result<Option<String>, Failed>);

/// These share the kits' working directories, so they run one after the other.
fn kits_and_packages(shell: &Shell, unmet: &BTreeMap<Need, String>) -> Result<Option<String>, Failed> {
    match kits::test(shell, unmet)? {
        Some(why) => Ok(Some(format!("{why}; the packages are not checked"))),
        None => package::check(shell).map(|()| None),
    }
}

/// Builds the node and the tests.
fn build(shell: &Shell, scope: Scope, is_whole: bool, steps: &mut Vec<Step>) -> Result<Vec<Test>, Failed> {
    let mut builder = scope.builder(shell)?;
    let tests = match scope {
        Scope::Check => builder.tests_with_unoptimised_node()?,
        Scope::Test | Scope::All => build_for_release(shell, &mut builder, scope, is_whole, steps)?,
    };
    let lints = match (builder.has_warned, builder.has_clippy) {
        (true, _) => Err(Failed("the build has printed warnings".to_owned())),
        (false, has_clippy) => Ok((!has_clippy).then(|| "it is not installed".to_owned())),
    };
    steps.push(("clippy", lints));
    Ok(tests)
}

/// The tests of the release build. The image is tested while they are built: its fixed ports must not meet theirs.
fn build_for_release(
    shell: &Shell,
    builder: &mut Builder<'_>,
    scope: Scope,
    has_image: bool,
    steps: &mut Vec<Step>,
) -> Result<Vec<Test>, Failed> {
    // Other systems have only the portable way.
    let has_portable = cfg!(target_os = "linux");
    let portable = match scope {
        _ if !has_portable => Vec::new(),
        Scope::All => builder.portable()?,
        Scope::Check | Scope::Test => builder.portable_without_node()?,
    };
    let node = shell.build_node("release")?;
    let mut tests = thread::scope(|threads| {
        let image = has_image.then(|| {
            threads.spawn(|| shell.in_background("image", |shell| docker::test_if_possible(shell, &node)))
        });
        let tests = builder.tests();
        steps.extend(image.map(|image| ("the container image", joined(image))));
        tests
    })?;
    if has_portable && scope == Scope::All {
        tests.extend(programs::with_portable_node(shell, &tests)?);
    }
    tests.extend(portable);
    Ok(tests)
}

/// The compilers get the CPU time that the tests leave. Steps that download keep their priority, or they would time out.
fn beside_the_tests(shell: &Shell, scope: Scope) -> Vec<Step> {
    let doc_tests =
        |shell: &Shell| scope.builder(&shell.at_low_priority())?.cargo_test(&[], &["-q", "--doc"]);
    let mut steps = vec![("doc tests", shell.in_background("doc-tests", doc_tests).map(|()| None))];
    if scope != Scope::Check {
        steps.push((
            "shellcheck, actionlint, eslint, tsc and javac -Xlint",
            shell.in_background("linters", linters::run),
        ));
        steps.push(("the Helm chart", shell.in_background("chart", kubernetes::lint)));
        let checks: &[_] = if scope == Scope::All { &cross::CHECKS } else { &[cross::MACOS] };
        let types = shell.in_background("cross", |shell| match cross::setup(shell) {
            Ok(()) => cross::run(&shell.at_low_priority(), checks).map(|()| None),
            Err(Failed(why)) => Ok(Some(why)),
        });
        steps.push(("the type checks for other systems", types));
    }
    steps
}

/// Prints the failures, the sums, and a line for each group that was left out.
fn conclude(
    scope: Scope,
    tests: &[Test],
    outcomes: &[Outcome],
    unmet: &BTreeMap<Need, String>,
    steps: Vec<Step>,
) -> Result<(), Failed> {
    let count = |wanted: Outcome| outcomes.iter().filter(|outcome| **outcome == wanted).count();
    let (mut failures, mut left_out) = (Vec::new(), LeftOut::new());
    for (test, _) in tests.iter().zip(outcomes).filter(|(_, outcome)| **outcome == Outcome::Failed) {
        failures.push(test.to_string());
    }
    let is_told = |need: Need| scope != Scope::Check && count(Outcome::LeftOut(need)) > 0;
    for (need, why) in unmet.iter().filter(|(need, _)| is_told(**need)) {
        let group = format!("the tests that need {} ({})", need.name(), count(Outcome::LeftOut(*need)));
        left_out.insert(group, why.clone());
    }
    for (name, step) in steps {
        match step {
            Ok(None) => {}
            Ok(Some(why)) if is_ci() => failures.push(format!("{name}: with CI=true it must run: {why}")),
            Ok(Some(why)) => drop(left_out.insert(name.to_owned(), why)),
            Err(Failed(why)) => failures.push(format!("{name}: {why}")),
        }
    }
    failures.iter().for_each(|failure| println!("FAILED: {failure}"));
    let (passed, failed) = (count(Outcome::Passed), count(Outcome::Failed));
    println!("{passed} passed, {} failed, {} skipped", failures.len(), tests.len() - passed - failed);
    left_out.iter().for_each(|(group, why)| println!("left out: {group}: {why}"));
    if scope == Scope::Check && passed + failed < tests.len() {
        println!("The skipped tests need more than Rust: `cargo xtask test` runs them");
    }
    if failures.is_empty() { Ok(()) } else { Err(Failed("not everything has passed".to_owned())) }
}

fn joined<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
