//! `minikafka cluster`: connects as Kafka's tools do, and runs a command of the `operations` crate.

use std::io;
use std::process::ExitCode;

use operations::{CLIENT_DEFAULTS, Command, Connection};

use crate::process::signals::Signals;

/// Runs the command.
pub(crate) fn run(connection: &Connection, command: Command) -> ExitCode {
    let Connection { bootstrap_server, command_config, json } = connection;
    let moves_replicas = !matches!(command, Command::Health { .. });
    let running = async {
        let mut signals = Signals::new()?;
        let client = tools::client(bootstrap_server.as_deref(), command_config.as_deref(), &CLIENT_DEFAULTS);
        io::Result::Ok(tokio::select! {
            code = Box::pin(command.run(client.map(|client| client.admin()), *json)) => code,
            stop = signals.next() => {
                if moves_replicas {
                    eprintln!("Interrupted. Any running moves continue with their throttle. Run the command again to finish.");
                }
                stop.exit_code()
            }
        })
    };

    ExitCode::from(net::tasks::block_on(running).flatten().unwrap_or_else(|error| {
        eprintln!("minikafka cluster: {}", text::secrets::hide_arguments(error));
        2
    }))
}
