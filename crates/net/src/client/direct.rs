//! Takes the place of `links::Link` in the client library, whose connections no simulated network can cut.

use std::io;
use std::pin::Pin;

use tokio::net::TcpStream;

/// No value of it can exist.
pub(super) enum Link {}

impl Link {
    pub(super) fn of(_: &TcpStream) -> Option<Self> {
        None
    }

    /// Runs both halves of a connection until one ends.
    pub(super) async fn carry(
        _: Option<&Self>,
        requests: Pin<&mut impl Future<Output = io::Result<()>>>,
        responses: Pin<&mut impl Future<Output = io::Result<()>>>,
    ) -> io::Result<()> {
        tokio::select! {
            ended = requests => ended,
            ended = responses => ended,
        }
    }
}
