//! `minikafka health`: asks a node whether clients can use it. It is the health check of the container image, so it is a
//! plain request over a blocking socket, and ends within milliseconds.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::time::Duration;

use container::{HEALTH_ADDRESS, health};

use crate::observe::MetricsListener;

/// How long the node may take for each step of its answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the command.
pub(crate) fn run(address: &str) -> ExitCode {
    let Some(listener) = MetricsListener::parse(address) else {
        eprintln!("{address} is not an address: expected http://host:port or unix:/path");
        return ExitCode::FAILURE;
    };
    let is_of_image = || address == HEALTH_ADDRESS && health::is_here();
    match ask(&listener) {
        Ok(answer) => {
            let body = answer.split("\r\n\r\n").nth(1).unwrap_or_default().trim_end();
            println!("{body}");
            if answer.split(' ').nth(1) == Some("200") {
                return ExitCode::SUCCESS;
            }
            let unknown = if is_of_image() { health::unknown_voters(body) } else { Vec::new() };
            if unknown.is_empty() {
                return ExitCode::FAILURE;
            }
            println!(
                "Reporting healthy until the host names of these voters resolve: {}",
                unknown.join(", ")
            );
            ExitCode::SUCCESS
        }
        Err(e) => {
            // A socket that refuses is that of a node which has died.
            if e.kind() == io::ErrorKind::NotFound
                && is_of_image()
                && let Some(why) = health::Container::this().without_node()
            {
                println!("{why}");
                return ExitCode::SUCCESS;
            }
            eprintln!("No response from a node at {address}: {e}");
            ExitCode::FAILURE
        }
    }
}

fn ask(listener: &MetricsListener) -> io::Result<String> {
    match listener {
        MetricsListener::Unix(path) => {
            let stream = UnixStream::connect(path)?;
            stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
            exchange(stream)
        }
        MetricsListener::Http { host, port } => {
            let host = if host.is_empty() { "localhost" } else { host };
            let mut last = io::Error::from(io::ErrorKind::NotFound);
            for address in (host, *port).to_socket_addrs()? {
                match TcpStream::connect_timeout(&address, RESPONSE_TIMEOUT) {
                    Ok(stream) => {
                        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
                        return exchange(stream);
                    }
                    Err(e) => last = e,
                }
            }
            Err(last)
        }
    }
}

fn exchange(mut stream: impl Read + Write) -> io::Result<String> {
    stream.write_all(b"GET /health/ready HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}
