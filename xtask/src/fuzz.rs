//! `cargo xtask fuzz`: runs libFuzzer on the targets of `tests/fuzz/`, one after the other, with the stable tool chain.
//!
//! Compiler flags that every release channel has turn on the coverage. The crate `libfuzzer-sys` contains libFuzzer,
//! and `c++` compiles it. The results are in `target/fuzz-data`: `corpus/TARGET` grows from run to run, `crashes` has
//! the inputs that broke an invariant, and `logs` has the output of libFuzzer. The seeds are in `tests/fuzz/corpus`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::shell::{Failed, Shell};

/// The instrumentation that libFuzzer needs: coverage counters, comparisons, and a table of code addresses.
const COVERAGE: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
     -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
     -Cllvm-args=-sanitizer-coverage-trace-compares";
/// With an explicit target, cargo does not use the flags for build scripts.
const TRIPLE: &str = "x86_64-unknown-linux-gnu";
/// The largest seed that `--merge` keeps, and the most bytes of all seeds of a target.
const MAX_SEED: u64 = 8 * 1024;
const MAX_SEEDS: u64 = 40 * 1024;

/// The options of the command line.
pub(crate) struct Options<'a> {
    /// The target to run; `None` for all.
    pub(crate) target: Option<&'a str>,
    /// Seconds for each target.
    pub(crate) seconds: &'a str,
    /// Do not search. Instead, write the smallest inputs with the coverage of the whole corpus to `tests/fuzz/corpus`.
    pub(crate) merge: bool,
}

/// Runs all targets. Fails at the end if an input broke one of them.
pub(crate) fn run(shell: &Shell, options: &Options<'_>) -> Result<(), Failed> {
    let fuzzer = build(shell)?;
    let mut broken = Vec::new();
    for (name, max_len) in targets(&fuzzer)? {
        if options.target.is_some_and(|expected| expected != name) {
            continue;
        }
        let place = TargetFiles::new(shell, &name)?;
        if options.merge {
            place.merge(&fuzzer)?;
        } else if !place.search(&fuzzer, options.seconds, &max_len)? {
            broken.push(name);
        }
    }
    match broken.is_empty() {
        true => Ok(()),
        false => Err(Failed(format!("broken: {}; see target/fuzz-data/crashes and logs", broken.join(", ")))),
    }
}

/// Builds the program. Returns its path.
fn build(shell: &Shell) -> Result<PathBuf, Failed> {
    let args = [
        "build",
        "-q",
        "-p",
        "minikafka-fuzz",
        "--profile",
        "fuzz",
        "--features",
        "libfuzzer",
        "--target",
        TRIPLE,
    ];
    shell.run_with(&[("RUSTFLAGS", COVERAGE)], "cargo", &args)?;
    Ok(shell.target().join(TRIPLE).join("fuzz/minikafka-fuzz"))
}

/// The name and the longest input of each target.
fn targets(fuzzer: &Path) -> Result<Vec<(String, String)>, Failed> {
    let output = Command::new(fuzzer).arg("list").output();
    let output = output.map_err(|e| Failed(format!("{}: {e}", fuzzer.display())))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    Ok(pairs.map(|(name, max_len)| (name.to_owned(), max_len.to_owned())).collect())
}

/// The files of one target.
struct TargetFiles {
    name: String,
    seeds: PathBuf,
    corpus: PathBuf,
    crashes: PathBuf,
    log: PathBuf,
}

impl TargetFiles {
    fn new(shell: &Shell, name: &str) -> Result<Self, Failed> {
        let root = shell.target().join("fuzz-data");
        let place = TargetFiles {
            name: name.to_owned(),
            seeds: shell.root().join("tests/fuzz/corpus").join(name),
            corpus: root.join("corpus").join(name),
            crashes: root.join("crashes"),
            log: root.join("logs").join(format!("{name}.log")),
        };
        for dir in [&place.seeds, &place.corpus, &place.crashes, &root.join("logs")] {
            fs::create_dir_all(dir).map_err(|e| Failed(format!("{}: {e}", dir.display())))?;
        }
        Ok(place)
    }

    /// Searches for an input that breaks the target. Returns false if there is one.
    fn search(&self, fuzzer: &Path, seconds: &str, max_len: &str) -> Result<bool, Failed> {
        let log = fs::File::create(&self.log).map_err(|e| Failed(format!("{}: {e}", self.log.display())))?;
        let status = Command::new(fuzzer)
            .env("MINIKAFKA_FUZZ_TARGET", &self.name)
            .arg(&self.corpus)
            .arg(&self.seeds)
            .arg(format!("-max_total_time={seconds}"))
            .arg(format!("-max_len={max_len}"))
            .arg(format!("-artifact_prefix={}/{}-", self.crashes.display(), self.name))
            .args(["-timeout=30", "-rss_limit_mb=1024", "-print_final_stats=1", "-use_value_profile=1"])
            // This turns off the weighting of inputs. With so many coverage points, it would cost more
            // time than running the inputs.
            .arg("-entropic=0")
            .stdout(Stdio::null())
            .stderr(log)
            .status()
            .map_err(|e| Failed(format!("{}: {e}", fuzzer.display())))?;
        let text = fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let fact = |name: &str| {
            let line = text.lines().rev().find(|line| line.contains(name)).unwrap_or_default();
            line.split_whitespace().skip_while(|word| !word.contains(name)).nth(1).unwrap_or("?").to_owned()
        };
        println!(
            "{:12} {:>12} runs, {:>6} places reached, corpus {}, {}",
            self.name,
            fact("number_of_executed_units"),
            fact("cov:"),
            fact("corp:"),
            if status.success() { "no crash" } else { "BROKEN" }
        );
        Ok(status.success())
    }

    /// Replaces the seeds by the smallest ones of the inputs that together have full coverage.
    fn merge(&self, fuzzer: &Path) -> Result<(), Failed> {
        let failed = |e: std::io::Error| Failed(format!("{}: {e}", self.seeds.display()));
        let merged = self.corpus.with_extension("merged");
        let _ = fs::remove_dir_all(&merged);
        fs::create_dir_all(&merged).map_err(failed)?;
        let status = Command::new(fuzzer)
            .env("MINIKAFKA_FUZZ_TARGET", &self.name)
            .args(["-merge=1", "-timeout=30"])
            .args([&merged, &self.corpus, &self.seeds])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .map_err(failed)?;
        if !status.success() {
            return Err(Failed(format!("merging the corpus of {} failed", self.name)));
        }
        let mut found: Vec<(u64, PathBuf)> = fs::read_dir(&merged)
            .map_err(failed)?
            .flatten()
            .filter_map(|entry| Some((entry.metadata().ok()?.len(), entry.path())))
            .collect();
        found.sort();
        let mut left = MAX_SEEDS;
        for (len, path) in found {
            if len > MAX_SEED.min(left) {
                break;
            }
            left -= len;
            let name = path.file_name().unwrap_or_default().to_owned();
            fs::copy(&path, self.seeds.join(name)).map_err(failed)?;
        }
        fs::remove_dir_all(&merged).map_err(failed)
    }
}
