//! `zkServer.sh`, `zkCli.sh` and `zookeeper-shell`.
//!
//! `zkServer.sh` reads the container's variables itself, so that the server and the status check agree on the
//! port.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use container::zookeeper::{
    Translation, check_writable, is_requested, start_in_background, status, translated,
};

use super::{ServerError, end, serve};
use crate::process::logging::{self, LogOptions};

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
pub(crate) fn zk_server(args: Vec<OsString>) -> ExitCode {
    let ZkServer { action, file, log } = ZkServer::parse_from(args);
    let status = match action {
        Action::StartForeground => return run(&log, file),
        Action::IsWanted => return if is_requested() { ExitCode::SUCCESS } else { ExitCode::FAILURE },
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
pub(crate) fn zk_cli(mut args: Vec<OsString>) -> ExitCode {
    if args.get(1).is_some_and(|arg| arg == "-server") {
        args.remove(1);
    } else {
        args.insert(args.len().min(1), "localhost:2181".into());
    }
    zookeeper_shell(args)
}

/// Runs `zookeeper-shell`. The first argument is the program's name.
pub(crate) fn zookeeper_shell(args: Vec<OsString>) -> ExitCode {
    let args: Vec<String> = args.iter().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
    tools::zookeeper_shell(&args)
}

/// Runs the server of this container.
pub(crate) fn run(log: &LogOptions, file: Option<PathBuf>) -> ExitCode {
    crate::process::heap::manage();
    logging::init(log);
    logging::log_release();
    end(translated(file).map_err(ServerError::from).and_then(|Translation { properties, without_effect }| {
        if !without_effect.is_empty() {
            tracing::warn!("Variables that have no effect here: {}", without_effect.join(", "));
        }
        for key in ["dataDir", "dataLogDir"] {
            let Some(dir) = properties.get(key) else { continue };
            tracing::info!("This container runs ZooKeeper, with {key}={dir}");
            check_writable(Path::new(dir))?;
        }
        let admin_port = super::admin::port(&properties).map_err(ServerError::Rejected)?;
        serve(properties, admin_port)
    }))
}
