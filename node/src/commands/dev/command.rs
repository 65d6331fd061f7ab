//! The parts of `minikafka dev` that an embedded cluster must not run: signal handling and use of the
//! standard streams.

use std::io::{self, Write};
use std::process::ExitCode;

use dev::Steer;
use metadata::config::listeners::SecurityProtocol;
use serde_json::json;
use settings::properties;
use tokio_util::sync::CancellationToken;

use super::{DevCluster, Plan};
use crate::cli::{DevOptions, SteerOption};
use crate::commands::start::{self, StartError};
use crate::declared;
use crate::node::{self, NodeError};
use crate::process::logging;
use crate::process::signals::Signals;

/// Runs the command.
pub(crate) fn run(options: &DevOptions) -> ExitCode {
    crate::process::heap::manage();
    logging::init_to(&options.log, options.ready_json);
    logging::log_release();
    match dev(options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => start::fail(&e),
    }
}

fn dev(options: &DevOptions) -> Result<(), StartError> {
    // Clients can get generated credentials only from the JSON line or the control API.
    let has_control_api = matches!(options.steer, Some(SteerOption::Loopback | SteerOption::All));
    let has_secrets =
        options.security_protocol != SecurityProtocol::Plaintext || options.sasl_mechanism.is_some();
    if has_secrets && !options.ready_json && !has_control_api {
        let why = "--security-protocol: clients would have no way to get the generated credentials. Add \
             --ready-json or --steer loopback";
        return Err(StartError::Unsupported(why.to_owned()));
    }

    let mut cluster = DevCluster::new(plan(options)?)?;
    if !cluster.has_broker && !options.ready_json && !options.until_stdin_closes {
        // A controller-only node has no broker port for the control API, so run it like `minikafka start`.
        return super::run_node(&cluster.plan, &cluster.data_dir, &cluster.first, None);
    }
    if cluster.first.brokers > 1 {
        logging::include_node_ids();
    }

    // Reading standard input blocks, so it gets its own thread. When the input ends, the thread drops
    // `closed`, which cancels the token.
    let stdin_closed = CancellationToken::new();
    if options.until_stdin_closes {
        let closed = stdin_closed.clone().drop_guard();
        let read = move || drop((io::copy(&mut io::stdin(), &mut io::sink()), closed));
        net::dev::process::thread("minikafka-stdin", read).map_err(NodeError::from)?;
    }

    // Run until a node fails, a signal arrives or standard input closes.
    let served = async {
        cluster.start().await.map_err(|why| with_port_hint(why, &cluster.plan))?;
        if cluster.plan.apply.is_some() {
            declared::finish()?;
        }
        announce(&cluster, options.ready_json, has_control_api || !has_secrets);
        Err::<(), _>(cluster.nodes().failed().await)
    };
    let is_signalled = cluster.block_on(async {
        let mut signals = Signals::new().map_err(NodeError::from)?;
        tokio::select! {
            failed = served => failed.map(|()| false).map_err(StartError::Unsupported),
            stop = signals.next() => {
                node::log_signal(stop);
                Ok(true)
            }
            () = stdin_closed.cancelled() => Ok(false),
        }
    })?;

    // Dropping the cluster stops it. After a signal, request a clean shutdown, except with several
    // controllers: the last ones to stop would wait for a quorum that no longer exists.
    if is_signalled && cluster.has_one_controller() {
        cluster.stop_cleanly();
    }
    Ok(())
}

/// Appends a hint if a port chosen by `--port` is in use. It matches on the message, because nodes report
/// their failures only as text.
fn with_port_hint(why: String, plan: &Plan) -> String {
    let is_in_use = why.contains("Socket server failed to bind") && why.contains("in use");
    if is_in_use && !plan.properties.contains_key("listeners") {
        return format!("{why} Choose another port with --port, or a free one with --port 0.");
    }
    why
}

fn plan(options: &DevOptions) -> Result<Plan, StartError> {
    Ok(Plan {
        host: options.host.clone(),
        port: options.port,
        data: options.data.clone(),
        from: options.from.clone(),
        apply: options.apply.clone().or_else(|| container::health::file_to_apply().map(Into::into)),
        brokers: options.brokers,
        first_broker_id: options.first_broker_id,
        controllers: options.controllers,
        racks: options.racks.clone(),
        rack_delay: options.rack_delay.unwrap_or_default(),
        apis: options.apis,
        settings: dev::SettingsChange {
            wait_for_slow_nodes: options.wait_for_slow_nodes,
            wait_for_auto_created_topics: options.wait_for_auto_created_topics,
        },
        zookeeper: options.zookeeper.clone(),
        metrics: options.metrics.clone(),
        steer: options.steer.map(|steer| match steer {
            SteerOption::Loopback => Steer::Loopback,
            SteerOption::All => Steer::All,
            SteerOption::Off => Steer::Off,
        }),
        security_protocol: options.security_protocol,
        sasl_mechanism: options.sasl_mechanism.clone(),
        is_embedded: false,
        properties: properties::load(None, properties::process_environment(), &options.overrides)?,
    })
}

/// Reports that the cluster is ready, and how to connect to it.
fn announce(cluster: &DevCluster, as_json: bool, has_dashboard: bool) {
    let view = cluster.nodes().view();
    let url = format!("http://{}", view.bootstrap.split(',').next().unwrap_or_default());
    let zookeeper = cluster.nodes().zookeeper().ok().map(|server| server.address);
    let registry = cluster.nodes().schema_registry_url();

    if as_json {
        let line = json!({
            "bootstrap": view.bootstrap, "url": url, "brokers": view.nodes,
            "version": view.version, "client": view.client, "admin": view.admin, "zookeeper": zookeeper,
            "schemaRegistryUrl": registry, "release": protocol::VERSION,
        });
        // Ignore a write error: the parent process may have exited.
        let _ = writeln!(io::stdout(), "{line}");
    }

    if let Some(notice) = cluster.notice {
        tracing::info!(target: "minikafka", "{notice}");
    }
    if cluster.data_dir.is_temporary && !cluster.plan.properties.contains_key("log.dirs") {
        tracing::info!(target: "minikafka", "The data is temporary and is deleted on exit. Use --data DIR to keep it");
    }

    // Log the other addresses before the bootstrap address, because scripts wait for that line and then
    // expect them to be in the log.
    if let Some(address) = zookeeper {
        tracing::info!(target: "minikafka", "ZooKeeper address: {address}");
    }
    if has_dashboard {
        tracing::info!(target: "minikafka", "Schema Registry: {registry}");
    }
    node::log_bootstrap_address(&view.bootstrap);
    if has_dashboard {
        tracing::info!(target: "minikafka", "Open {url}/ in a browser to see the cluster");
    }
}
