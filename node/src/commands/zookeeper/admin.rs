//! The one command of ZooKeeper's AdminServer that health checks of containers use: `GET /commands/ruok`.
//!
//! It runs in the thread of the server, so it is silent when the server is stuck.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use container::Pairs;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The longest time from accept to close.
const CONNECTION_LIFE: Duration = Duration::from_secs(5);
/// The most connections at the same time.
const CONNECTIONS_MAX: usize = 16;
/// The most bytes of a request.
const REQUEST_BYTES: u64 = 16 * 1024;

/// The port, unless the properties turn the server off.
pub(super) fn port(properties: &Pairs) -> Result<Option<u16>, String> {
    let get =
        |key: &str, default: &str| properties.get(key).map_or(default, |value| value.trim()).to_lowercase();
    if !["true", "yes", "1"].contains(&get("admin.enableServer", "true").as_str()) {
        return Ok(None);
    }
    let port = get("admin.serverPort", "8080");
    port.parse()
        .map(Some)
        .map_err(|_| format!("Invalid value {port:?} for admin.serverPort: expected a port number"))
}

/// Answers until it is dropped. Clients do not need this port, so the server goes on without it.
pub(super) async fn serve(port: Option<u16>) -> Infallible {
    let Some(port) = port else { return std::future::pending().await };
    let listener = match TcpListener::bind(("0.0.0.0", port)).await {
        Ok(listener) => listener,
        Err(e) => {
            tracing::warn!("Cannot start the AdminServer on port {port}: {e}");
            return std::future::pending().await;
        }
    };
    let mut connections = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) if connections.len() < CONNECTIONS_MAX => {
                connections.spawn(tokio::time::timeout(CONNECTION_LIFE, answer(stream)));
            }
            Ok(_) => {}
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn answer(mut stream: TcpStream) -> io::Result<()> {
    let (mut request, mut from) = (String::new(), BufReader::new((&mut stream).take(REQUEST_BYTES)));
    while !request.ends_with("\r\n\r\n") && from.read_line(&mut request).await? > 0 {}
    let (status, body) = match request.split(' ').nth(1) {
        Some("/commands/ruok") => ("200 OK", "{\n  \"command\" : \"ruok\",\n  \"error\" : null\n}"),
        _ => ("404 Not Found", "{\n  \"error\" : \"This server has only /commands/ruok\"\n}"),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all((head + if request.starts_with("HEAD ") { "" } else { body }).as_bytes()).await
}
