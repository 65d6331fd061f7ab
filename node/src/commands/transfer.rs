//! `minikafka apply`, `export` and `import`: connects as Kafka's tools do, and runs a command of the `transfer` crate.

use std::error::Error;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;
use std::pin::Pin;
use std::process::ExitCode;
use std::sync::Arc;

use registry::{Request, Response, Schemas, Transport};
use tokio::runtime::Builder;
use tokio_util::sync::CancellationToken;
use transfer::apply::{Declaration, Mode};
use transfer::{Cluster, RegistryAccess};

use super::dashboard::{REGISTRY_PREFIXES, REGISTRY_URL, registry_of};
use crate::cli::TransferConnection;
use crate::declared::printable;
use crate::process::signals::Signals;

const OUTPUT_BYTES: usize = 256 << 10;
/// The exit code of a process that a broken pipe has ended.
const BROKEN_PIPE: u8 = 141;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

pub(crate) fn apply(connection: &TransferConnection, file: &Path, is_dry_run: bool) -> ExitCode {
    run("apply", async {
        let file = Declaration::read(file)?;
        let mode = if is_dry_run { Mode::DryRun } else { Mode::Command };
        for warning in transfer::apply::run(&connect(connection)?, &file, mode, &mut print).await? {
            print(&format!("Not applied: {warning}"));
        }
        Ok(())
    })
}

pub(crate) fn export(connection: &TransferConnection, options: &transfer::export::Options) -> ExitCode {
    run("export", async {
        // A bar would be drawn between the records.
        let shows_progress = !io::stdout().is_terminal();
        let mut out = BufWriter::with_capacity(OUTPUT_BYTES, Stdout);
        transfer::export::run(&connect(connection)?, options, &mut out, shows_progress).await?;
        Ok(())
    })
}

pub(crate) fn import(connection: &TransferConnection, options: &transfer::import::Options) -> ExitCode {
    // The first signal lets the import say what it has written, and the second ends it at once.
    let on_writing = || {
        let stop = CancellationToken::new();
        if let Ok(mut signals) = Signals::new() {
            let stop = stop.clone();
            net::tasks::spawn(async move {
                signals.next().await;
                eprintln!("Waiting for the records that are under way");
                stop.cancel();
                std::process::exit(signals.next().await.exit_code().into())
            });
        }
        stop
    };
    run("import", async {
        Ok(transfer::import::run(&connect(connection)?, options, &mut print, on_writing).await?)
    })
}

/// The command's own thread reads and writes its file, while another one talks to the cluster.
fn run(name: &str, command: impl Future<Output = Outcome>) -> ExitCode {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let outcome = runtime.map_err(Into::into).and_then(|runtime| {
        let outcome = runtime.block_on(Box::pin(command));
        runtime.shutdown_background();
        outcome
    });

    outcome.map(|()| ExitCode::SUCCESS).unwrap_or_else(|error| {
        eprintln!("minikafka {name}: {}", printable(&text::secrets::hide_arguments(error)));
        ExitCode::FAILURE
    })
}

/// A reader that leaves early must not stop a change half way.
fn print(line: &str) {
    let _ = writeln!(io::stdout(), "{}", printable(line));
}

/// Standard output for records. It ends the process quietly once a reader such as `head` has enough.
struct Stdout;

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match rustix::io::write(io::stdout(), bytes) {
            Err(rustix::io::Errno::PIPE) => std::process::exit(BROKEN_PIPE.into()),
            written => Ok(written?),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn connect(connection: &TransferConnection) -> Outcome<Cluster> {
    let TransferConnection { bootstrap_server, command_config, schema_registry, no_schemas } = connection;
    let defaults = [("client.id", "minikafka-transfer")];
    let mut properties =
        tools::client_properties(bootstrap_server.as_deref(), command_config.as_deref(), &defaults)?;
    properties.extend(schema_registry.clone().map(|url| (REGISTRY_URL.to_owned(), url)));
    let named = registry_of(&properties)?;
    properties.retain(|key, _| !REGISTRY_PREFIXES.iter().any(|prefix| key.starts_with(prefix)));
    let client = tools::client_with(&properties)?;

    let registry = match (named, client.bootstrap_nodes().first()) {
        _ if *no_schemas => RegistryAccess::Off,
        (Some(named), _) => RegistryAccess::Named(Schemas::new(Arc::new(named))),
        (None, first) => {
            let url = first.map(|node| match node.host.contains(':') {
                true => format!("http://[{}]:{}", node.host, node.port),
                false => format!("http://{}:{}", node.host, node.port),
            });
            let of_dev = registry::Remote::new(&|key| url.clone().filter(|_| key == REGISTRY_URL))?;
            RegistryAccess::Default(Schemas::new(Arc::new(RegistryOfDev(of_dev))))
        }
    };
    Ok(Cluster::new(&client, registry)?)
}

/// The registry that `dev` serves on its Kafka ports. Any other broker closes the connection.
struct RegistryOfDev(registry::Remote);

impl Transport for RegistryOfDev {
    fn send(&self, request: Request) -> Pin<Box<dyn Future<Output = Result<Response, String>> + Send + '_>> {
        let unknown =
            |_| "the address of the Schema Registry is not known. Pass --schema-registry URL".to_owned();
        Box::pin(async move { self.0.send(request).await.map_err(unknown) })
    }
}
