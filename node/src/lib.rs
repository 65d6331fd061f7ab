//! The `minikafka` command, and a cluster that runs in the process of a test.
//!
//! ```no_run
//! use minikafka::{Cluster, steering::NodeState};
//!
//! # async fn test() -> Result<(), Box<dyn std::error::Error>> {
//! let kafka = Cluster::builder().brokers(3).start().await?;
//! println!("bootstrap.servers={}", kafka.bootstrap());
//! kafka.set_state(2, NodeState::Killed).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Only [`main`] handles signals and panics, installs a log subscriber or ends the process.

mod cli;
mod completions;
mod config_providers;
mod container;
mod controller_role;
mod dev;
mod dev_dir;
mod embedded;
mod format;
mod health;
mod keys;
mod log_dirs;
mod machine;
mod migrate;
mod names;
mod news;
mod node;
mod observe;
mod own_keys;
mod panics;
mod platform;
mod properties;
mod protection;
mod scram;
mod signals;
mod start;
mod storage_tool;
mod telemetry;
mod zookeeper;
mod zookeeper_mode;

use std::process::ExitCode;

use clap::Parser;

use crate::cli::{Cli, Command, ContainerCommand};
pub use crate::embedded::{Builder, Cluster, StartError};
use crate::names::Called;
pub use broker::refusals::Release;
pub use metadata::config::listeners::SecurityProtocol;
pub use steering;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    panics::end_the_process();
    let cli = match names::resolve(std::env::args_os().collect()) {
        Called::Minikafka(words) => Cli::parse_from(words),
        Called::Program(program, words) => return program(words),
    };
    match cli.command {
        None => dev::run(&cli.dev),
        Some(Command::Dev(options)) => dev::run(&options),
        Some(Command::Start(options)) => start::run(&options),
        Some(Command::Storage { sources, command }) => storage_tool::run(sources, &command),
        Some(Command::Migrate(options)) => migrate::run(&options),
        Some(Command::ZooKeeper(options)) => zookeeper::run(&options),
        Some(Command::Health { address }) => health::run(&address, zookeeper::image::is_wanted),
        Some(Command::Completions { shell }) => completions::print_script(shell),
        Some(Command::Complete { shell, line }) => completions::complete(shell, &line),
        Some(Command::Link { directory, program }) => names::run(&directory, program),
        Some(Command::Container { log, command: ContainerCommand::Run }) if zookeeper::image::is_wanted() => {
            zookeeper::image::run(&log, None)
        }
        Some(Command::Container { log, command }) => container::run(&log, &command),
    }
}
