//! The `minikafka` command, and a cluster that runs in the process of a test.
//!
//! This crate is internal to minikafka, and has no stable API. Tests use `minikafka-kit`.
//!
//! Only [`main`] handles signals and panics, installs a log subscriber or ends the process.
//!
//! | modules | purpose |
//! |---|---|
//! | `cli`, `commands` | the command line, and a module for each command |
//! | `config` | certificate reloading, and warnings about misspelled ones |
//! | `declared` | applies the file of `dev --apply` or `MINIKAFKA_APPLY` at startup |
//! | `node` | starts and stops the broker and the controller of a node |
//! | `log_dirs`, `listener_security` | opens a node's log directories, and reads its TLS and SASL properties |
//! | `observe` | metrics and health over HTTP |
//! | `process` | signals, panics, logging and limits of the process |
//! | `embedded` | the cluster in the process of a test |

mod cli;
mod commands;
mod config;
#[cfg(test)]
mod configuration_page;
mod declared;
mod embedded;
mod listener_security;
mod log_dirs;
mod node;
mod observe;
mod process;
#[cfg(feature = "simulation")]
#[doc(hidden)]
pub mod simulation;

use std::process::ExitCode;

use crate::cli::{Cli, Command, ContainerCommand};
use crate::commands::aliases::Invocation;
pub use crate::embedded::{Builder, Cluster, StartError};
pub use broker::injection::Release;
pub use dev::exchange::VARIABLE as EXPLORE_VARIABLE;
pub use dev::{LinkState, NodeState, Span, Steer};
pub use metadata::config::listeners::SecurityProtocol;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    process::panics::exit_on_panic();
    process::name_service::use_only_built_in_sources();
    net::tls::java_options::adopt();
    let cli = match commands::aliases::resolve(std::env::args_os().collect()) {
        Invocation::Minikafka(args) => Cli::read(&args),
        Invocation::Program(program, args) => return program(args),
        Invocation::Daemon(args, files) => return commands::daemon::start(&args, files),
    };

    match cli.command {
        None => commands::dev::run(&cli.dev),
        Some(Command::Dev(options)) => commands::dev::run(&options),
        Some(Command::Start(options)) => {
            commands::start::run(&commands::container::packaged::allow_zookeeper_mode(options))
        }
        Some(Command::Explore(options)) => commands::explore::run(options),
        Some(Command::Storage { sources, command }) => commands::storage::run(sources, &command),
        Some(Command::Migrate(options)) => commands::migrate::run(&options),
        Some(Command::ZooKeeper(options)) => commands::zookeeper::run(&options),
        Some(Command::SchemaRegistry(options)) => commands::schema_registry::run(&options),
        Some(Command::Dashboard(options)) => commands::dashboard::run(*options),
        Some(Command::Cluster { connection, command }) => commands::cluster::run(&connection, command),
        Some(Command::Apply { file, dry_run, connection }) => {
            commands::transfer::apply(&connection, &file, dry_run)
        }
        Some(Command::Export { options, connection }) => commands::transfer::export(&connection, &options),
        Some(Command::Import { options, connection }) => commands::transfer::import(&connection, &options),
        Some(Command::Health { address }) => commands::health::run(address.as_deref()),
        Some(Command::Completions { shell }) => commands::completions::print_script(shell),
        Some(Command::Complete { shell, line }) => commands::completions::complete(shell, &line),
        Some(Command::Layout(options)) => commands::layout::run(&options),
        Some(Command::Link { directory, program }) => commands::aliases::run(&directory, program),
        // The container's environment decides whether `container run` starts ZooKeeper, the registry or a
        // node.
        Some(Command::Container { log, command: ContainerCommand::Run })
            if container::zookeeper::is_requested() =>
        {
            commands::zookeeper::image::run(&log, None)
        }
        Some(Command::Container { log, command: ContainerCommand::Run })
            if container::is_for_schema_registry() =>
        {
            commands::schema_registry::run(&cli::SchemaRegistryOptions {
                file: None,
                overrides: Vec::new(),
                log,
            })
        }
        Some(Command::Container { log, command }) => commands::container::run(&log, &command),
    }
}
