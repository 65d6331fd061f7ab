//! Implements the `-daemon` option of Kafka's start scripts, and their log files in `LOG_DIR`.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use crate::process::logging::open_log;

/// The variable with the directory for log files. The scripts of `minikafka layout` set it.
const LOG_DIR: &str = "LOG_DIR";

/// The names of a server's files in `LOG_DIR`.
#[derive(Clone, Copy)]
pub(crate) struct LogFiles {
    /// The log file, which every run appends to.
    pub(crate) log: &'static str,
    /// The standard output and error of the last start with `-daemon`.
    pub(crate) output: &'static str,
}

/// The value of `LOG_DIR`.
pub(crate) fn log_dir() -> Option<PathBuf> {
    directory_in(LOG_DIR)
}

fn directory_in(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Reruns a script in the background, and returns immediately. `command_line` starts with the script's name.
pub(crate) fn start(command_line: &[OsString], files: LogFiles) -> ExitCode {
    // Fall back to a default log directory, because `LOG_DIR` may be unset if this program was called through
    // a symlink instead of a script from `minikafka layout`.
    let home =
        || directory_in("KAFKA_HOME").or_else(|| container::health::is_here().then(|| "/opt/kafka".into()));
    let directory = log_dir().unwrap_or_else(|| home().unwrap_or_default().join("logs"));
    let path = directory.join(files.output);

    let started = match open_log(&path) {
        Ok(output) => spawn(command_line, &directory, output)
            .map_err(|error| format!("Cannot start the server: {error}")),
        Err(error) => {
            Err(format!("Cannot write {}: {error}. Set {LOG_DIR} to another directory", path.display()))
        }
    };
    started.inspect_err(|why| eprintln!("{why}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn spawn(command_line: &[OsString], log_dir: &Path, output: File) -> io::Result<()> {
    let (name, arguments) = command_line.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    output.set_len(0)?;

    // In a process group of its own, the server gets no signal from the terminal.
    Command::new(crate::process::limits::program()?)
        .arg0(name)
        .args(arguments)
        .env(LOG_DIR, log_dir)
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()
        .map(drop)
}
