//! Project tasks: `cargo xtask check`, `cargo xtask test`, and the others of [`USAGE`].
//!
//! A task prints every command before it runs it. If a command fails, the task ends with exit code 1.

mod applications;
mod codegen;
mod compat;
mod cross;
mod cycles;
mod docker;
mod fuzz;
mod kits;
mod kubernetes;
mod light_client;
mod linters;
#[allow(dead_code, unreachable_pub, reason = "the tests use the rest")]
mod needs;
mod notices;
mod package;
mod setup;
mod shell;
mod sim;
mod test;
mod tidy;
mod version;

use std::process::ExitCode;
use std::time::Instant;

use shell::{Failed, Shell};

const USAGE: &str = "\
cargo xtask setup                     download what the tests need into target/test-setup (only missing parts)
cargo xtask setup --prefetch          the same as far as possible without installing a Debian package
cargo xtask tidy                      formatting, lints, sizes, layers, and the links of rustdoc
cargo xtask codegen                   generate the protocol's tables and structs from Apache Kafka's schemas
cargo xtask run [ARGUMENTS]           the same as `cargo run`
cargo xtask check [NAME...]           tidy without rustdoc, and every test that needs only Rust; with names, only those tests
cargo xtask test [NAME...]            the same, and all that can be set up here: other clients, Kafka's tools, the image
cargo xtask test --remaining          the same without what `cargo test` runs
cargo xtask test --all                also the tests beside nodes of Apache Kafka, the portable node, and the types for Windows
cargo xtask package [--profile P] [amd64] [arm64]
                                      write the static program and the test kits to target/packages; default: dist, both
cargo xtask package --program FILE    the same with an existing binary for this machine
cargo xtask package --check           check that the license notices match Cargo.lock, and that each package has its license
cargo xtask version [VERSION]         print the version, or set it everywhere
cargo xtask version --check [TAG]     check that all files agree on it, and that TAG is the tag of this release
cargo xtask notices                   regenerate the license notices after a change of dependencies (needs cargo-deny)
cargo xtask kits test|verify|measure [KIT...]
                                      test the kits; install their packages into new projects; time 200 tests
cargo xtask kits versions [KIT...]    test them against the oldest and newest libraries that the manual names
cargo xtask docker-test [--quick]     build the container image and test it, with compose files and test libraries
cargo xtask docker-test --persistence only test that the compose files keep their data
cargo xtask docker-test --arm64       compile its program for arm64, and run it in an emulator
cargo xtask kubernetes-test [NAME...] test the Helm chart on a one-node Kubernetes (needs root and micromamba)
cargo xtask kubernetes-test --lint    only lint and render the chart, as `test` does
cargo xtask applications [NAME...]   run Kafka Connect, Flink, Spring and others against nodes that are killed (half an hour)
cargo xtask compat [NAME...] [--write] [--saved]
                                      run test suites of other projects; --write updates the table of results, --saved reuses the last run
cargo xtask cross                     check the types of the program for macOS, and of the client library for Windows
cargo xtask fuzz [--target T] [--seconds N]   run libFuzzer on the targets of tests/fuzz/; default: 60 s for each target
cargo xtask fuzz --merge [--target T]  write the smallest inputs with full coverage to tests/fuzz/corpus
cargo xtask sim [--seeds N] [--first S] [--bugs] ...   simulate clusters from seeds: `cargo xtask sim help`
cargo xtask soak kill [--rounds N] [--first-round M] [--damage-every K]
                                      kill -9 under load, rounds M to N (0 to 1000); damage to files in one of K (5)
cargo xtask soak age [--mode kraft|zookeeper|dev] [--minutes N] [--memory MIB] [--cpus N] [--rest SECONDS]
                                      equal waves of short-lived clients; fails unless what the brokers use levels off
cargo xtask soak overload [--minutes N] [--seed N]
                                      large batches and leaked connections in 128 MiB and 1,024 files
cargo xtask soak sizes --baseline PROGRAM [--memory MIB] [--only TEXT]
                                      the largest work in a small container; fails if the baseline does more (needs root)
cargo xtask soak network [--mode kraft|zookeeper|ensemble] [--minutes N] [--only kafka] ...
                                      delay, loss and short outages between the nodes; fails on any failover (needs root)
cargo xtask soak chaos [--rounds N] [--first-round M] [--mode kraft|zookeeper] [--beside apache | --faults process|disk|power|unsynced|dev]
                                      a mix of process, disk and power faults under load: rounds M to N (0 to 200);
                                      with `--faults process`, nodes are killed, frozen, disconnected or damaged;
                                      with `--faults disk`, disks run full or fail, and an operator steps in (needs root);
                                      with `--beside apache`, one of the nodes is Apache Kafka;
                                      with `--faults dev`, the cluster is `dev`, and its API causes the faults;
                                      with `--faults power`, nodes on ext4 and xfs loop devices lose power (needs root);
                                      `--faults unsynced` does that with syncs turned off
cargo xtask failover [OPTIONS]        measure how long partitions are down when nodes die, hang, return or restart
cargo xtask bench [WHAT] [OPTIONS]    compare the speed with the floor and Apache Kafka: `cargo xtask bench --help`
cargo xtask profile CELL [OPTIONS]    draw a flame graph of the node during a cell of the benchmark";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let shell = Shell::new();
    let started = Instant::now();
    let result = match args.as_slice() {
        ["setup"] => setup::run(&shell),
        ["setup", "--prefetch"] => shell.in_background("prefetch", test::prefetch),
        ["tidy"] => tidy::run(&shell),
        ["codegen"] => codegen::run(&shell),
        ["run", args @ ..] => shell.build_node("dev").and_then(|node| shell.run(&node, args)),
        ["check", filters @ ..] if are_names(filters) => test::run(&shell, test::Scope::Check, filters),
        ["test"] => test::run(&shell, test::Scope::Test, &[]),
        ["test", "--remaining"] => test::run(&shell, test::Scope::Remaining, &[]),
        ["test", "--all"] => test::run(&shell, test::Scope::All, &[]),
        ["test", filters @ ..] if are_names(filters) => test::run(&shell, test::Scope::All, filters),
        ["version"] => version::print(shell.root()),
        ["version", "--check", tag @ ..] if tag.len() <= 1 => {
            version::check(shell.root(), tag.first().copied())
        }
        ["version", number] => version::set(shell.root(), number),
        ["notices"] => notices::generate(&shell),
        ["package", "--check"] => package::check(&shell),
        ["package", "--program", program] => package::existing(&shell, program),
        ["package", "--profile", profile, processors @ ..] => package::run(&shell, profile, processors),
        ["package", processors @ ..] if are_names(processors) => package::run(&shell, "dist", processors),
        ["kits", task, names @ ..] => kits::command(&shell, task, names),
        ["docker-test"] => docker::run(&shell, docker::Extent::Full),
        ["docker-test", "--quick"] => docker::run(&shell, docker::Extent::Quick),
        ["docker-test", "--persistence"] => docker::test_persistence(&shell),
        ["docker-test", "--arm64"] => docker::arm64::test(&shell),
        ["kubernetes-test", "--lint"] => {
            kubernetes::lint(&shell).and_then(|skipped| skipped.map(Failed).map_or(Ok(()), Err))
        }
        ["kubernetes-test", names @ ..] if are_names(names) => kubernetes::test(&shell, names),
        ["applications", names @ ..] => applications::run(&shell, names),
        ["compat", options @ ..] => compat::run(&shell, options),
        ["cross"] => cross::run(&shell, &cross::CHECKS),
        ["fuzz", options @ ..] => match fuzz_options(options) {
            Some(options) => fuzz::run(&shell, &options),
            None => return usage(),
        },
        ["sim", args @ ..] => sim::run(&shell, args),
        ["soak", "kill", options @ ..] => match soak_options(options) {
            Some(env) => soak_kill(&shell, &env),
            None => return usage(),
        },
        ["soak", "age" | "network" | "overload" | "sizes", ..] => soak(&shell, &args[1..]),
        ["soak", "chaos", options @ ..] => match chaos_options(options) {
            Some((faults, mode, env)) => soak_chaos(&shell, faults, mode, &env),
            None => return usage(),
        },
        ["failover", ..] => failover(&shell, &args),
        ["bench", args @ ..] => bench(&shell, args),
        ["profile", args @ ..] => profile(&shell, args),
        _ => return usage(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failed(why)) => {
            eprintln!("xtask: {why} (after {} s)", started.elapsed().as_secs());
            ExitCode::FAILURE
        }
    }
}

fn are_names(args: &[&str]) -> bool {
    !args.iter().any(|word| word.starts_with('-'))
}

fn usage() -> ExitCode {
    eprintln!("{USAGE}");
    ExitCode::from(2)
}

fn fuzz_options<'a>(mut args: &[&'a str]) -> Option<fuzz::Options<'a>> {
    let mut options = fuzz::Options { target: None, seconds: "60", merge: false };
    loop {
        args = match args {
            [] => return Some(options),
            ["--merge", rest @ ..] => {
                options.merge = true;
                rest
            }
            ["--target", name, rest @ ..] => {
                options.target = Some(name);
                rest
            }
            ["--seconds", seconds, rest @ ..] if seconds.parse::<u32>().is_ok() => {
                options.seconds = seconds;
                rest
            }
            _ => return None,
        };
    }
}

/// Builds the node and runs a soak, whose light load needs no optimized generator.
fn soak(shell: &Shell, args: &[&str]) -> Result<(), Failed> {
    let node = shell.node_under_test("release")?;
    shell.run("cargo", &["build", "--example", "soak"])?;
    shell.run_with(&[("MINIKAFKA_BIN", &node)], &shell.program("debug/examples/soak"), args)
}

/// Converts the options of a soak to the environment variables of its test.
fn soak_options<'a>(args: &[&'a str]) -> Option<Vec<(&'static str, &'a str)>> {
    let mut env = vec![("MINIKAFKA_KILL_ROUNDS", "1000")];
    for pair in args.chunks(2) {
        let [option, value] = *pair else { return None };
        value.parse::<u32>().ok()?;
        let name = match option {
            "--rounds" => "MINIKAFKA_KILL_ROUNDS",
            "--first-round" => "MINIKAFKA_KILL_FIRST",
            "--damage-every" => "MINIKAFKA_KILL_DAMAGE_EVERY",
            _ => return None,
        };
        env.push((name, value));
    }
    Some(env)
}

/// A run can start at any round, because the rounds share only the data.
fn soak_kill(shell: &Shell, env: &[(&str, &str)]) -> Result<(), Failed> {
    test::against_release(shell, env, &["--test", "disk", "--", "--include-ignored", "--nocapture", "kill::"])
}

/// Environment variables with their values.
type Variables<'a> = Vec<(&'a str, &'a str)>;

/// Converts the options of a soak to the kind of faults, the mode, and the environment variables of its test.
fn chaos_options<'a>(args: &[&'a str]) -> Option<(&'a str, &'a str, Variables<'a>)> {
    let (mut faults, mut mode, mut env) = ("", "kraft", vec![("MINIKAFKA_CHAOS_ROUNDS", "200")]);
    for pair in args.chunks(2) {
        match *pair {
            ["--mode", chosen @ ("kraft" | "zookeeper")] => mode = chosen,
            ["--faults", chosen @ ("process" | "disk" | "power" | "unsynced" | "dev")] => faults = chosen,
            ["--beside", "apache"] => env.push(("MINIKAFKA_CHAOS_BESIDE_APACHE", "1")),
            ["--rounds", number] if number.parse::<u32>().is_ok() => {
                env.push(("MINIKAFKA_CHAOS_ROUNDS", number));
            }
            ["--first-round", number] if number.parse::<u32>().is_ok() => {
                env.push(("MINIKAFKA_CHAOS_FIRST", number));
            }
            _ => return None,
        }
    }
    Some((faults, mode, env))
}

/// The number of a round decides its faults, so a single round can be repeated.
fn soak_chaos(shell: &Shell, faults: &str, mode: &str, env: &[(&str, &str)]) -> Result<(), Failed> {
    if matches!(faults, "" | "disk" | "power" | "unsynced") {
        setup::programs(shell, &[needs::Need::LoopDevices])?;
    }

    let (program, tests) = match faults {
        "dev" => ("dev", format!("chaos::{mode}::")),
        "power" => ("cluster", format!("power_loss::{mode}::power_loss_of_all")),
        "unsynced" => ("cluster", format!("power_loss::{mode}::power_loss_without_syncs")),
        "" => ("cluster", format!("chaos::{mode}::faults_under_load")),
        _ => ("cluster", format!("chaos::{mode}::{faults}_")),
    };
    test::against_release(shell, env, &["--test", program, "--", "--include-ignored", "--nocapture", &tests])
}

/// Builds the node and runs the failover measurement.
fn failover(shell: &Shell, args: &[&str]) -> Result<(), Failed> {
    let node = shell.node_under_test("dist")?;
    shell.run("cargo", &["build", "--release", "-p", "minikafka-tests", "--example", "soak"])?;
    shell.run_with(&[("MINIKAFKA_BIN", &node)], &shell.program("release/examples/soak"), args)
}

/// Builds the node and the benchmark, and runs the benchmark.
fn bench(shell: &Shell, args: &[&str]) -> Result<(), Failed> {
    if args.contains(&"client") || args.contains(&"publish") {
        build_rdkafka_bench(shell)?;
    }
    let node = shell.node_under_test("dist")?;
    shell.run("cargo", &["build", "--profile", "dist", "-p", "minikafka-bench"])?;
    shell.run_with(&[("MINIKAFKA_BIN", &node)], &shell.program("dist/minikafka-bench"), args)
}

/// Builds the program that the client library is compared with.
fn build_rdkafka_bench(shell: &Shell) -> Result<(), Failed> {
    let manifest = shell.root().join("tests/clients/rdkafka/Cargo.toml").display().to_string();
    let target = shell.program("rdkafka");
    let program: [&str; 6] =
        ["--bin", "rdkafka-bench", "--manifest-path", &manifest, "--target-dir", &target];
    shell.run("cargo", &[&["build", "--release", "--locked"][..], &program].concat())
}

/// Like [`bench()`], but the node has frame pointers for perf. It is built in a separate directory.
fn profile(shell: &Shell, args: &[&str]) -> Result<(), Failed> {
    let node = ["build", "--profile", "profiling", "-p", "minikafka-node"];
    shell.run_with(&[("RUSTFLAGS", "-Cforce-frame-pointers=yes")], "cargo", &node)?;
    shell.run("cargo", &["build", "--profile", "dist", "-p", "minikafka-bench"])?;
    let program = shell.program("profiling/minikafka");
    let args: Vec<&str> = ["profile"].iter().chain(args).copied().collect();
    shell.run_with(&[("MINIKAFKA_BIN", &program)], &shell.program("dist/minikafka-bench"), &args)
}
