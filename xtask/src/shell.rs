//! Runs commands in the repository's root. Each command is printed first, and its failure is an error.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Instant;

/// The options of cargo for all packages. With the same packages each time, the dependencies have the same features, and are
/// built once. The load generator of the benchmark is made for Linux.
pub(crate) const WORKSPACE: &[&str] = if cfg!(target_os = "linux") {
    &["--workspace"]
} else {
    &["--workspace", "--exclude", "minikafka-bench"]
};

const SLOW_COMMAND_SECONDS: u64 = 10;

/// Why a task failed.
pub(crate) struct Failed(pub(crate) String);

/// The directories for the commands.
#[derive(Clone)]
pub(crate) struct Shell {
    root: PathBuf,
    target: PathBuf,
    /// The file that gets the output in place of the terminal.
    log: Option<Arc<File>>,
    has_low_priority: bool,
}

impl Shell {
    /// Finds the repository's root and cargo's target directory from the running program.
    pub(crate) fn new() -> Shell {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask/ lies in the repository");
        let exe = std::env::current_exe().expect("the path of the running program");
        let target = exe.ancestors().nth(2).expect("the program lies two levels under the target directory");
        Shell { root: root.to_path_buf(), target: target.to_path_buf(), log: None, has_low_priority: false }
    }

    /// A shell whose commands give way to the tests. At the lowest priority, they would hardly progress on a busy machine.
    pub(crate) fn at_low_priority(&self) -> Shell {
        Shell { has_low_priority: true, ..self.clone() }
    }

    /// Runs a step whose output would mix with that of others. The output goes to a file, and is printed after a failure.
    pub(crate) fn in_background<T>(
        &self,
        name: &str,
        step: impl FnOnce(&Shell) -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        let (path, started) = (self.log_file(name), Instant::now());
        let log = File::create(&path).map_err(|e| Failed(format!("{}: {e}", path.display())))?;
        eprintln!("{name}: running; the output goes to {}", path.display());
        let result = step(&Shell { log: Some(Arc::new(log)), ..self.clone() });
        let seconds = started.elapsed().as_secs();
        match result {
            Ok(_) => eprintln!("{name}: done after {seconds} s"),
            Err(Failed(ref why)) => {
                let output = fs::read(&path).unwrap_or_default();
                eprintln!("{name}: FAILED after {seconds} s: {why}\n{}", String::from_utf8_lossy(&output));
            }
        }
        result
    }

    /// The path of a file for output. Its folder exists.
    pub(crate) fn log_file(&self, name: &str) -> PathBuf {
        let dir = self.target.join("logs");
        // If this fails, so does the creation of the file, with the reason.
        let _ = fs::create_dir_all(&dir);
        dir.join(format!("{name}.log"))
    }

    /// Builds the node with a profile, and returns its path.
    pub(crate) fn build_node(&self, profile: &str) -> Result<String, Failed> {
        // `cargo run` has the features of all default members, and these two profiles share its build. What is shipped or measured
        // has only the features of the product.
        let is_shared = matches!(profile, "dev" | "release");
        let selection = if is_shared { ["--bin", "minikafka"] } else { ["-p", "minikafka-node"] };
        self.run("cargo", &[["build", "--profile", profile].as_slice(), &selection].concat())?;

        let dir = if profile == "dev" { "debug" } else { profile };
        Ok(self.program(&format!("{dir}/minikafka")))
    }

    /// The binary in `MINIKAFKA_BIN`, or else a build with this profile.
    pub(crate) fn node_under_test(&self, profile: &str) -> Result<String, Failed> {
        std::env::var("MINIKAFKA_BIN").or_else(|_| self.build_node(profile))
    }

    /// The repository's root.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Cargo's target directory.
    pub(crate) fn target(&self) -> &Path {
        &self.target
    }

    /// The directory for everything that the tests need.
    pub(crate) fn setup_dir(&self) -> PathBuf {
        self.target.join("test-setup")
    }

    /// The path of a program that cargo built, from its path in the target directory.
    pub(crate) fn program(&self, relative: &str) -> String {
        self.target.join(relative).display().to_string()
    }

    /// Runs a command. Its output goes to the output of this process.
    pub(crate) fn run(&self, program: &str, arguments: &[&str]) -> Result<(), Failed> {
        self.run_with(&[], program, arguments)
    }

    /// Like [`Shell::run`], with additional environment variables.
    pub(crate) fn run_with(
        &self,
        env: &[(&str, &str)],
        program: &str,
        arguments: &[&str],
    ) -> Result<(), Failed> {
        self.run_in(&self.root, env, program, arguments)
    }

    /// Like [`Shell::run_with`], in another directory.
    pub(crate) fn run_in(
        &self,
        dir: &Path,
        env: &[(&str, &str)],
        program: &str,
        args: &[&str],
    ) -> Result<(), Failed> {
        self.announce(env, program, args);
        let started = Instant::now();
        let status = self
            .command(program)
            .stdout(self.output())
            .args(args)
            .envs(env.iter().copied())
            .current_dir(dir)
            .status();
        self.report_duration(started);
        to_result(program, status)
    }

    /// Runs a command without printing it. Returns its output.
    pub(crate) fn read(&self, program: &str, arguments: &[&str]) -> Result<String, Failed> {
        let output = self.command(program).args(arguments).current_dir(&self.root).output();
        match output {
            Ok(o) if o.status.success() => Ok(String::from_utf8_lossy(&o.stdout).into_owned()),
            Ok(o) => Err(Failed(format!("{program} ended with {}", o.status))),
            Err(e) => Err(Failed(format!("{program} cannot be run: {e}"))),
        }
    }

    /// Runs a command, and hands over each line of its output as it comes.
    pub(crate) fn read_lines(
        &self,
        program: &str,
        arguments: &[&str],
        mut each: impl FnMut(&str),
    ) -> Result<(), Failed> {
        self.announce(&[], program, arguments);
        let started = Instant::now();
        let mut command = self.command(program);
        command.args(arguments).current_dir(&self.root).stdout(Stdio::piped());
        let status = command.spawn().and_then(|mut child| {
            let lines = child.stdout.take().into_iter().flat_map(|output| BufReader::new(output).lines());
            lines.map_while(Result::ok).for_each(|line| each(&line));
            child.wait()
        });
        self.report_duration(started);
        to_result(program, status)
    }

    /// Prints a command.
    pub(crate) fn announce(&self, env: &[(&str, &str)], program: &str, arguments: &[&str]) {
        let set: String = env.iter().map(|(k, v)| format!("{k}={v} ")).collect();
        self.print(&format!("$ {set}{program} {}", arguments.join(" ")));
    }

    /// Prints how long a command took, unless it was quick.
    fn report_duration(&self, started: Instant) {
        let seconds = started.elapsed().as_secs();
        if seconds >= SLOW_COMMAND_SECONDS {
            self.print(&format!("done after {seconds} s"));
        }
    }

    fn print(&self, line: &str) {
        match self.log.as_deref() {
            Some(mut log) => drop(writeln!(log, "{line}")),
            None => eprintln!("{line}"),
        }
    }

    /// Whether a command succeeds. Nothing is printed.
    pub(crate) fn succeeds(&self, program: &str, arguments: &[&str]) -> bool {
        let status =
            self.command(program).args(arguments).stdout(Stdio::null()).stderr(Stdio::null()).status();
        status.is_ok_and(|status| status.success())
    }

    /// A command without the variables in which cargo describes this package. Build scripts watch them, so with them cargo
    /// would build again what the user has just built.
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(if self.has_low_priority { "nice" } else { program });
        if self.has_low_priority {
            command.args(["-n", "10", program]);
        }
        for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
                command.env_remove(name);
            }
        }
        command.stderr(self.output());
        command
    }

    fn output(&self) -> Stdio {
        self.log.as_ref().and_then(|log| log.try_clone().ok()).map_or_else(Stdio::inherit, Stdio::from)
    }
}

/// The paths of the project's files, from its root and in order.
pub(crate) fn files(root: &Path) -> Vec<String> {
    let mut found = Vec::new();
    let mut open = vec![root.to_path_buf()];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(&dir).into_iter().flatten().flatten() {
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if path.is_dir() {
                if !name.starts_with('.') && name != "target" && name != "node_modules" {
                    open.push(path);
                }
            } else {
                found.push(path.strip_prefix(root).unwrap_or(&path).display().to_string());
            }
        }
    }
    found.sort();
    found
}

/// Whether this is a run of continuous integration.
pub(crate) fn is_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true")
}

/// Whether a program is on the path, or an absolute path exists.
pub(crate) fn has(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|p| std::env::split_paths(&p).any(|dir| dir.join(program).is_file()))
}

fn to_result(program: &str, status: io::Result<ExitStatus>) -> Result<(), Failed> {
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failed(format!("{program} ended with {status}"))),
        Err(e) => Err(Failed(format!("{program} cannot be run: {e}"))),
    }
}
