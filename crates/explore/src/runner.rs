//! Runs the command once with a plan, and collects the logs of its clusters.
//!
//! Invariant: when a run returns, its processes have ended and its directory is deleted.

mod platform;
mod process;

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, thread};

use dev::exchange::{Entry, LOG_EXTENSION, PLAN_FILE, Plan, VARIABLE, WHOLE_COMMAND_FILE};
use serde::Deserialize;

use self::process::{Process, wait_until};
use crate::options::Options;
use crate::outcome::{Run, last_lines};

/// How long a cluster may take to write its log and delete its data.
const CLUSTER_EXIT: Duration = Duration::from_secs(10);
/// Tells the kits where to report the running test, if `--cluster` has started the cluster.
const URL_VARIABLE: &str = "MINIKAFKA_EXPLORE_URL";

/// The line that a cluster prints when it is ready.
#[derive(Deserialize)]
struct Ready {
    bootstrap: String,
    url: String,
}

pub(crate) struct Runner<'a> {
    options: &'a Options,
    is_interrupted: &'a AtomicBool,
    began: Instant,
    program: PathBuf,
    pub(crate) runs: usize,
    /// The longest time in any run in which no test began or ended.
    pub(crate) longest_silence: Duration,
    /// Whether the tests that share a cluster count as the whole command.
    pub(crate) is_whole_command: bool,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(options: &'a Options, is_interrupted: &'a AtomicBool) -> io::Result<Self> {
        platform::adopt_orphans();
        let (began, program) = (Instant::now(), env::current_exe()?);
        Ok(Self {
            options,
            is_interrupted,
            began,
            program,
            runs: 0,
            longest_silence: Duration::ZERO,
            is_whole_command: options.whole_command,
        })
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.options.budget.saturating_sub(self.began.elapsed())
    }

    /// Why the exploration must end. The last run may then have been cut short.
    pub(crate) fn why_stopped(&self) -> Option<&'static str> {
        let interrupted =
            self.is_interrupted.load(Ordering::Relaxed).then_some("the exploration was interrupted");
        interrupted.or((self.began.elapsed() >= self.options.budget).then_some("the time budget ran out"))
    }

    /// The command counts as hung if its clusters log nothing for `timeout`.
    pub(crate) fn run(&mut self, plan: &Plan, timeout: Duration) -> io::Result<Run> {
        self.runs += 1;
        let dir = RunDir::create(plan, self.is_whole_command).map_err(|error| {
            io::Error::other(format!("cannot write to {}: {error}", env::temp_dir().display()))
        })?;
        let mut command = Command::new(&self.options.command[0]);
        // A cluster that is already running would not know the plan.
        command.args(&self.options.command[1..]).stdin(Stdio::null()).env_remove("MINIKAFKA_URL");
        command.env(VARIABLE, dir.0.path());
        command.env(
            "MINIKAFKA_BIN",
            env::var_os("MINIKAFKA_BIN").unwrap_or_else(|| self.program.clone().into()),
        );
        let cluster = self
            .options
            .cluster
            .as_ref()
            .map(|options| self.start_cluster(options, dir.0.path()))
            .transpose()?;
        if let Some((_, Ready { bootstrap, url })) = &cluster {
            command.env("KAFKA_BOOTSTRAP_SERVERS", bootstrap).env(URL_VARIABLE, url);
        }
        let mut process = Process::spawn(command)?;
        let failure = match self.wait(&mut process, &dir, timeout)? {
            Some(status) => (!status.success()).then(|| format!("failed ({status})")),
            None => Some(format!("hung for {} s", timeout.as_secs())),
        };

        // A test that fails only because the exploration ends has not failed with its fault.
        let sizes = self.why_stopped().map(|_| dir.log_sizes());

        // What a hung command prints while it is being stopped is caused by the signal, not by a fault.
        // A run without faults keeps that output, because it can show the user where the command hangs.
        let output_before_signal = (!plan.is_empty() && !process.has_exited()).then(|| process.output());
        let whole_output = process.finish(Duration::ZERO);
        let output = output_before_signal.unwrap_or(whole_output);
        drop(cluster.map(|(cluster, _)| cluster.finish(CLUSTER_EXIT)));

        let size =
            |path: &PathBuf| sizes.as_ref().map_or(u64::MAX, |sizes| sizes.get(path).copied().unwrap_or(0));
        let logs = dir.logs().map(|path| read_log(&path, size(&path)));
        Ok(Run::new(logs.collect::<io::Result<_>>()?, failure, output))
    }

    fn wait(
        &mut self,
        process: &mut Process,
        dir: &RunDir,
        timeout: Duration,
    ) -> io::Result<Option<ExitStatus>> {
        let (mut logged, mut last_change) = (0, Instant::now());
        while self.why_stopped().is_none() && last_change.elapsed() < timeout {
            let has_exited = wait_until(Duration::from_millis(200), || process.has_exited());
            self.longest_silence = self.longest_silence.max(last_change.elapsed());
            if has_exited {
                break;
            }
            // A test that waits for the end of its daemon would take a zombie for a running process.
            process.reap(None);
            let bytes: u64 = dir.log_sizes().values().sum();
            if bytes != logged {
                (logged, last_change) = (bytes, Instant::now());
            }
        }
        process.status()
    }

    /// Starts the cluster of `--cluster`, with the kits' defaults.
    fn start_cluster(&self, options: &str, dir: &Path) -> io::Result<(Process, Ready)> {
        let mut command = Command::new(&self.program);
        command.args(["dev", "--ready-json", "--until-stdin-closes"]).args(options.split_whitespace());
        let has = |name: &&str| options.split([' ', '=']).any(|word| word == *name);
        for (default, replaced_by) in [
            ("--brokers=3", &["--brokers", "--from", "listeners"][..]),
            ("--host=127.0.0.1", &["--host", "listeners"]),
            ("--port=0", &["--port"]),
            ("--metrics=off", &["--metrics"]),
        ] {
            command.args((!replaced_by.iter().any(has)).then_some(default));
        }
        // These are meant for the application, but would configure the brokers.
        command
            .env_clear()
            .envs(env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"KAFKA_")));
        command.env(VARIABLE, dir).stdin(Stdio::piped());
        let mut cluster = Process::spawn(command)?;
        while !cluster.has_exited() && self.why_stopped().is_none() {
            if let Some(ready) = cluster.output().lines().find_map(|line| serde_json::from_str(line).ok()) {
                return Ok((cluster, ready));
            }
            thread::sleep(process::EXIT_POLL_INTERVAL);
        }
        let log = last_lines(&cluster.finish(CLUSTER_EXIT));
        Err(io::Error::other(format!("the cluster did not start: {}", self.why_stopped().unwrap_or(&log))))
    }
}

/// The directory of one run. Its name is new each time, which also keeps `go test` from using cached results.
struct RunDir(tempfile::TempDir);

impl RunDir {
    fn create(plan: &Plan, is_whole_command: bool) -> io::Result<Self> {
        let mut builder = tempfile::Builder::new();
        let dir =
            Self(builder.prefix("minikafka-explore-").permissions(Permissions::from_mode(0o700)).tempdir()?);
        fs::write(dir.0.path().join(PLAN_FILE), serde_json::to_vec(plan)?)?;
        if is_whole_command {
            File::create(dir.0.path().join(WHOLE_COMMAND_FILE))?;
        }
        Ok(dir)
    }

    fn log_sizes(&self) -> BTreeMap<PathBuf, u64> {
        self.logs().filter_map(|path| Some((path.clone(), path.metadata().ok()?.len()))).collect()
    }

    fn logs(&self) -> impl Iterator<Item = PathBuf> {
        let paths = fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.path());
        paths.filter(|path| path.extension().is_some_and(|extension| extension == LOG_EXTENSION))
    }
}

fn read_log(path: &Path, max_bytes: u64) -> io::Result<Vec<Entry>> {
    let file = File::open(path)?;
    wait_until(CLUSTER_EXIT, || file.try_lock().is_ok());
    let mut entries = Vec::new();
    for line in BufReader::new(file.take(max_bytes)).split(b'\n') {
        match serde_json::from_slice(&line?) {
            Ok(entry) => entries.push(entry),
            // The cluster was killed while it wrote this line.
            Err(error) if error.is_eof() => {}
            Err(error) => {
                return Err(io::Error::other(format!(
                    "cannot read a cluster's log; is it another version of minikafka? {error}"
                )));
            }
        }
    }
    Ok(entries)
}
