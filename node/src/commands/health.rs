//! `minikafka health`: checks whether a node is ready for clients. It is the container image's health check.

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use container::{HEALTH_ADDRESS, health};
use hyper::header::HOST;
use hyper::{Request, Response};
use net::http::Stream;
use tokio::net::UnixStream;

use crate::observe::MetricsListener;

const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// The timeout for the whole check, including the time to connect.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The address of `minikafka dev` without options.
const DEV_ADDRESS: &str = "localhost:9092";
const ADVICE: &str = "`minikafka health` asks the metrics.listener of a node, or the bootstrap address of `minikafka dev`. \
                      For any cluster, use `minikafka cluster health --bootstrap-server HOST:PORT`";

/// Runs the command.
pub(crate) fn run(address: Option<&str>) -> ExitCode {
    let has_socket = || health::is_here() || Path::new(HEALTH_ADDRESS.trim_start_matches("unix:")).exists();
    let address = address.unwrap_or_else(|| if has_socket() { HEALTH_ADDRESS } else { DEV_ADDRESS });
    let listener =
        MetricsListener::parse(address).or_else(|| MetricsListener::parse(&format!("http://{address}")));
    let shown = text::secrets::hide_arguments(address);
    let Some(listener) = listener else {
        eprintln!("{shown} is not an address: expected http://host:port or unix:/path");
        return ExitCode::FAILURE;
    };

    let is_of_image = address == HEALTH_ADDRESS && health::is_here();
    let is_healthy = match net::tasks::block_on(get_readiness(&listener)).flatten() {
        Ok(response) if response.status().is_client_error() => {
            eprintln!("The server at {shown} responds with {}. {ADVICE}", response.status());
            false
        }
        Ok(response) => report_response(&response, is_of_image),
        Err(error) => {
            // The container may be healthy without a health socket, for example if it runs ZooKeeper. A
            // socket that exists but refuses connections belongs to a node that has died.
            let has_no_node = is_of_image && error.kind() == io::ErrorKind::NotFound;
            let healthy_reason = has_no_node.then(|| health::Container::this().without_node()).flatten();
            match healthy_reason {
                Some(why) => println!("{why}"),
                None => eprintln!("No response from a node at {shown}: {error}. {ADVICE}"),
            }
            healthy_reason.is_some()
        }
    };
    if is_healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints a node's response, and returns whether to report the node as healthy.
fn report_response(response: &Response<Bytes>, is_of_image: bool) -> bool {
    let body = String::from_utf8_lossy(response.body());
    println!("{}", body.trim_end());
    if response.status().is_success() {
        return true;
    }

    let unknown = if is_of_image { health::unknown_voters(&body) } else { Vec::new() };
    if !unknown.is_empty() {
        println!("Reporting healthy until the host names of these voters resolve: {}", unknown.join(", "));
    }
    !unknown.is_empty()
}

async fn get_readiness(listener: &MetricsListener) -> io::Result<Response<Bytes>> {
    let request = Request::get("/health/ready")
        .header(HOST, "localhost")
        .body(Bytes::new())
        .map_err(io::Error::other)?;
    let response = async {
        let mut stream: Box<dyn Stream> = match listener {
            MetricsListener::Unix(path) => Box::new(UnixStream::connect(path).await?),
            MetricsListener::Http { host, port } => {
                let host = if matches!(&**host, "" | "0.0.0.0" | "::") { "localhost" } else { host };
                Box::new(net::tcp::connect(host, *port).await?)
            }
        };
        net::http::send(&mut *stream, request, MAX_RESPONSE_BYTES).await
    };
    tokio::time::timeout(RESPONSE_TIMEOUT, response).await?
}
