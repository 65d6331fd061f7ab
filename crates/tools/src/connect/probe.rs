//! Finds out what is listening at an address to which a tool cannot connect.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// ZooKeeper's status command. Servers of text protocols reject it as a malformed request, and a broker just
/// disconnects.
const PROBE: &[u8] = b"srvr\r\n\r\n";
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The kind of server, if its response proves that it is not a broker.
pub(super) async fn identify(host: &str, port: u16) -> Option<&'static str> {
    let mut start = [0; 4];
    let exchange = async {
        let mut stream = net::tcp::connect(host, port).await?;
        stream.write_all(PROBE).await?;
        stream.read_exact(&mut start).await
    };
    tokio::time::timeout(PROBE_TIMEOUT, exchange).await.ok()?.ok()?;
    match &start {
        // A TLS alert can come from a broker.
        [0x15, 3, ..] => None,
        b"HTTP" => Some("an HTTP server"),
        b"Zook" => Some("a ZooKeeper server"),
        b"SSH-" => Some("an SSH server"),
        _ => Some("another kind of server"),
    }
}
