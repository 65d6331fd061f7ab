//! Lists the other processes of this machine or container.

use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Whether `/proc` describes processes as on Linux.
const HAS_PROC: bool = cfg!(all(target_os = "linux", not(feature = "portable")));

/// A running process.
pub(crate) struct OtherProcess {
    pub(crate) pid: i32,
    /// Its command line.
    pub(crate) args: Vec<OsString>,
}

impl OtherProcess {
    /// Resolves a path from the process's command line against its working directory. Without `/proc`, the
    /// path is returned unchanged, so both processes must have the same working directory.
    pub(crate) fn resolve(&self, path: &Path) -> PathBuf {
        if HAS_PROC { Path::new(&format!("/proc/{}/cwd", self.pid)).join(path) } else { path.to_owned() }
    }

    /// Returns the process's environment variables, or none if they are not accessible.
    pub(crate) fn environment(&self) -> Vec<(String, String)> {
        let pair = |entry: OsString| {
            let (name, value) = entry.to_str()?.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        };
        strings(self.pid, "environ").into_iter().filter_map(pair).collect()
    }
}

/// Lists the running processes, except those in nested containers.
pub(crate) fn list() -> Vec<OtherProcess> {
    if HAS_PROC { from_proc() } else { from_ps() }
}

fn from_proc() -> Vec<OtherProcess> {
    // `NSpid` lists a process's id in each nested PID namespace, so several ids mean a nested container.
    let is_in_container = |pid: &i32| {
        let status = fs::read(format!("/proc/{pid}/status")).unwrap_or_default();
        let ids = |line: &str| Some(line.strip_prefix("NSpid:")?.split_whitespace().count());
        String::from_utf8_lossy(&status).lines().find_map(ids).is_some_and(|ids| ids > 1)
    };

    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| !is_in_container(pid))
        .map(|pid| OtherProcess { pid, args: strings(pid, "cmdline") })
        .collect()
}

/// Reads the NUL-terminated strings in a file under `/proc/PID`.
fn strings(pid: i32, file: &str) -> Vec<OsString> {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let strings = bytes.strip_suffix(&[0]).unwrap_or(&bytes).split(|byte| *byte == 0);
    strings.map(|string| OsString::from_vec(string.to_vec())).collect()
}

/// Lists the processes with `ps`. It joins the arguments with spaces, so an argument that contains a space
/// gets split.
fn from_ps() -> Vec<OtherProcess> {
    let output = Command::new("ps").args(["-A", "-ww", "-o", "pid=", "-o", "args="]).output();
    let process = |line: &str| {
        let mut args = line.split_whitespace();
        Some(OtherProcess { pid: args.next()?.parse().ok()?, args: args.map(OsString::from).collect() })
    };
    String::from_utf8_lossy(&output.map(|output| output.stdout).unwrap_or_default())
        .lines()
        .filter_map(process)
        .collect()
}
