//! `minikafka container`: formats and starts a node with the configuration that the `container` crate derives
//! from the environment.

pub(crate) mod packaged;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use container::files::{self, read};
use container::translate::ContainerFiles;
use container::{Environment, Pairs, configure, jobs, read_files, topics, translated, zookeeper_users};
use metadata::config::StaticConfig;
use metadata::config::node::{Mode, NodeConfig};
use zookeeper::client::SetAcl;

use crate::cli::{Cli, Command, ContainerCommand, FormatOptions, StorageCommand};
use crate::commands::format;
use crate::commands::start::{self, StartError};
use crate::listener_security;
use crate::process::logging::{self, LogOptions};

/// Runs one step of the container's startup.
pub(crate) fn run(log: &LogOptions, command: &ContainerCommand) -> ExitCode {
    crate::process::heap::manage();
    logging::init(log);
    step(command).unwrap_or_else(|error| {
        tracing::error!(target: "minikafka", "{error}");
        ExitCode::FAILURE
    })
}

fn step(command: &ContainerCommand) -> Result<ExitCode, Box<dyn Error>> {
    let environment = Environment::of_process()?;
    let variables = &environment.variables;
    match command {
        ContainerCommand::Configure { file } => configure(file, &environment)?,
        ContainerCommand::Format { file } => {
            format_if_new(file, &config(read(file)?)?, variables, &read_files(&environment)?)?;
        }
        ContainerCommand::CreateTopics { file } => topics::create(&config(read(file)?)?, variables)?,
        ContainerCommand::JavaOptions => println!("{}", environment.java_options()),
        ContainerCommand::Run => return run_node(environment),
        ContainerCommand::Provision { file, brokers, topics, users, move_data } => {
            jobs::provision(file, *brokers, topics.as_deref(), users.as_deref(), move_data.pace())?;
        }
        ContainerCommand::CheckDrained { file, brokers, move_data } => {
            jobs::check_drained(file, *brokers, move_data.pace())?
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs all steps in one process.
fn run_node(environment: Environment) -> Result<ExitCode, Box<dyn Error>> {
    container::export_java_options(&environment)?;
    logging::log_release();

    let container_files = read_files(&environment)?;
    let properties = translated(&environment, &container_files)?.properties;
    let config = config(properties.clone())?;
    format_if_new(Path::new("the environment"), &config, &environment.variables, &container_files)?;
    topics::create_in_background(config, environment.variables);
    Ok(start::run_translated(properties))
}

/// Formats any new log directories in KRaft mode. In ZooKeeper mode, the broker initializes its directories
/// itself at startup. `file` is used only in messages.
fn format_if_new(
    file: &Path,
    config: &NodeConfig,
    variables: &Pairs,
    container_files: &ContainerFiles,
) -> Result<(), Box<dyn Error>> {
    let directories: Vec<PathBuf> = format::directories(config).into_iter().map(PathBuf::from).collect();
    let users = container::format::prepare(config, &directories, variables, container_files)?;

    // ZooKeeper mode has no bootstrap records, so any initial SCRAM users are written to ZooKeeper instead.
    if config.mode != Mode::KRaft {
        return Ok(zookeeper_users::add(variables, &users, |credentials| {
            set_passwords(config, variables, credentials)
        })?);
    }
    if container::format::is_skipped(&directories, variables) {
        return Ok(());
    }

    // Build a `storage format` command line, so that its arguments are parsed and validated as usual.
    let command = ["minikafka", "storage", "format", "--config", &file.to_string_lossy()].map(str::to_owned);
    let arguments =
        container::format::arguments(config, variables, &users, format::id_on_disk(&directories)?);
    let parsed = Cli::try_parse_from(command.into_iter().chain(arguments))?;
    if let Some(Command::Storage { command: StorageCommand::Format(options), .. }) = parsed.command {
        let print_line = |line: &str| tracing::info!(target: "minikafka", "{line}");
        format::by_options(config, &options, print_line)?;
    }
    Ok(())
}

/// Writes SCRAM credentials to ZooKeeper, connecting with the broker's own ZooKeeper security settings.
fn set_passwords(config: &NodeConfig, variables: &Pairs, credentials: &[[&str; 3]]) -> Result<(), String> {
    let java_options = variables.get("KAFKA_OPTS").map_or("", String::as_str);
    let security = listener_security::zookeeper::read(&config.properties, java_options, SetAcl::IfLoggedIn)?;
    let address = config.properties.original("zookeeper.connect").unwrap_or_default().trim();
    tools::set_scram_passwords(address, security, credentials)
}

/// Returns `options` with the cluster id that is already on disk, if they use `--ignore-formatted` and a
/// properties file that the container image wrote.
///
/// Startup scripts often generate a new id on each run, which would otherwise be rejected as a mismatch. They
/// work with Apache Kafka 3.3, which did not check the id of a directory that it skipped.
pub(crate) fn with_id_on_disk(config: &NodeConfig, options: &FormatOptions) -> FormatOptions {
    let mut options = options.clone();
    if options.ignore_formatted && files::is_of_image(&options.config) {
        let directories: Vec<PathBuf> = format::directories(config).into_iter().map(PathBuf::from).collect();
        if let Ok(Some(id)) = format::id_on_disk(&directories)
            && id != options.cluster_id
        {
            eprintln!(
                "The cluster id {} is ignored: the log directories are already formatted with {id}.",
                options.cluster_id
            );
            options.cluster_id = id;
        }
    }
    options
}

/// Validates the properties.
fn config(mut properties: Pairs) -> Result<NodeConfig, StartError> {
    start::prepare(&mut properties, None)?;
    Ok(NodeConfig::new(StaticConfig::new(properties)?)?)
}
