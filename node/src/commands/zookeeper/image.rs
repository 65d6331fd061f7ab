//! A container in the place of an image for ZooKeeper: `zkServer.sh` and `zkCli.sh`.
//!
//! `zkServer.sh` reads the variables of these images by itself, so the server and the question for its status agree on the port.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use rustix::fs::{Access, access};

use super::variables::{Pairs, Translation, Volumes, is_for_zookeeper, translate};
use super::{ServerError, end, serve};
use crate::commands::container::{wait, zookeeper_shell};
use crate::config::properties;
use crate::process::logging::LogOptions;
use crate::process::{logging, platform};

/// The longest time for an answer, and for a start in the background.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Run a ZooKeeper server configured by the container's environment, or check its status
#[derive(Debug, Parser)]
#[command(name = "zkServer.sh")]
struct ZkServer {
    action: Action,
    /// The configuration file; default: the mounted file, or environment variables
    #[arg(value_name = "zoo.cfg")]
    file: Option<PathBuf>,
    #[command(flatten)]
    log: LogOptions,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Action {
    /// Run the server
    StartForeground,
    /// Run the server in the background
    Start,
    /// Exit with 0 if the server responds
    Status,
    /// Exit with 0 if this container is configured as ZooKeeper rather than as a broker
    IsWanted,
}

/// Runs `zkServer.sh`.
pub(crate) fn zk_server(words: Vec<OsString>) -> ExitCode {
    let ZkServer { action, file, log } = ZkServer::parse_from(words);
    let status = match action {
        Action::StartForeground => return run(&log, file),
        Action::IsWanted => return if is_wanted() { ExitCode::SUCCESS } else { ExitCode::FAILURE },
        Action::Start => start_in_background(file),
        Action::Status => status(file),
    };
    match status {
        Ok(lines) => {
            println!("{lines}");
            ExitCode::SUCCESS
        }
        Err(e) => {
            println!("Error contacting service. It is probably not running. {e}");
            ExitCode::FAILURE
        }
    }
}

/// Runs `zkCli.sh [-server HOST:PORT] [COMMAND]`.
pub(crate) fn zk_cli(mut words: Vec<OsString>) -> ExitCode {
    if words.get(1).is_some_and(|word| word == "-server") {
        words.remove(1);
    } else {
        words.insert(words.len().min(1), "localhost:2181".into());
    }
    zookeeper_shell::run(words)
}

/// Whether this container is meant for ZooKeeper, and not for a broker.
pub(crate) fn is_wanted() -> bool {
    is_for_zookeeper(&properties::process_environment().collect(), &places(&platform::mounts()))
}

/// Runs the server of this container.
pub(crate) fn run(log: &LogOptions, file: Option<PathBuf>) -> ExitCode {
    logging::init(log);
    end(translated(file).and_then(|Translation { properties, without_effect }| {
        if !without_effect.is_empty() {
            tracing::warn!("Variables that have no effect here: {}", without_effect.join(", "));
        }
        for key in ["dataDir", "dataLogDir"] {
            let Some(folder) = properties.get(key) else { continue };
            tracing::info!("This container runs ZooKeeper, with {key}={folder}");
            check_writable(Path::new(folder))?;
        }
        let admin_port = super::admin::port(&properties).map_err(ServerError::Refused)?;
        serve(properties, admin_port)
    }))
}

fn places(mounts: &str) -> Vec<&str> {
    mounts.lines().filter_map(|line| line.split(' ').nth(4)).collect()
}

fn translated(file: Option<PathBuf>) -> Result<Translation, ServerError> {
    let (variables, mounts): (Pairs, _) = (properties::process_environment().collect(), platform::mounts());
    let mounts = places(&mounts);
    let of_wurstmeister = mounts.iter().filter(|place| place.starts_with("/opt/zookeeper-"));
    let folders = ["/conf", "/opt/bitnami/zookeeper/conf"].into_iter();
    let folders = folders.chain(of_wurstmeister.map(|place| place.trim_end_matches("/zoo.cfg")));
    let file =
        file.or_else(|| folders.map(|folder| Path::new(folder).join("zoo.cfg")).find(|file| file.exists()));
    let file = file.map(|file| properties::load(Some(&file), std::iter::empty(), &[])).transpose()?;
    let has_files = |folder: &str, start: &str| {
        let mut files = fs::read_dir(Path::new(folder).join("version-2")).into_iter().flatten().flatten();
        files.any(|file| file.file_name().to_string_lossy().starts_with(start))
    };
    translate(&variables, file, &Volumes { mounts, has_files: &has_files }).map_err(ServerError::Refused)
}

/// The old images run as other users, and a folder of the host often belongs to root.
fn check_writable(folder: &Path) -> Result<(), ServerError> {
    let files = folder.join("version-2");
    let Some(existing) = files.ancestors().find(|path| path.exists()) else { return Ok(()) };
    access(existing, Access::WRITE_OK).map_err(|e| {
        let user = rustix::process::geteuid().as_raw();
        ServerError::Refused(format!(
            "The directory {} is not writable: {e}. Make the container's user the owner of the volume \
             (chown -R {user}), or run the container as root (in a compose file `user: root`)",
            existing.display()
        ))
    })
}

/// The lines about a server that answers.
fn status(file: Option<PathBuf>) -> Result<String, ServerError> {
    let config = zookeeper::Config::new(translated(file)?.properties)?;
    let (host, port) = config.address();
    let host = if ["", "0.0.0.0", "::"].contains(&host) { "localhost" } else { host };
    let mut stream = wait::connect(host, port, RESPONSE_TIMEOUT)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    stream.write_all(b"srvr")?;
    let mut answer = String::new();
    stream.take(1 << 16).read_to_string(&mut answer)?;
    let mode = answer.lines().find(|line| line.starts_with("Mode: "));
    let mode = mode.ok_or_else(|| io::Error::other(answer.trim().to_owned()))?;
    Ok(format!("Client port found: {port}. Client address: {host}. Client SSL: false.\n{mode}"))
}

fn start_in_background(file: Option<PathBuf>) -> Result<String, ServerError> {
    let mut command = Command::new(crate::process::limits::program()?);
    let mut server =
        command.args(["zkServer", "start-foreground"]).args(&file).stdin(Stdio::null()).spawn()?;
    let began = Instant::now();
    loop {
        match status(file.clone()) {
            Ok(_) => return Ok("Starting zookeeper ... STARTED".to_owned()),
            Err(e) if server.try_wait()?.is_some() || began.elapsed() > RESPONSE_TIMEOUT => return Err(e),
            Err(_) => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}
