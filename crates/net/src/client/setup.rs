//! Sets up an outgoing connection: DNS, TCP, TLS, SASL and ApiVersions.
//!
//! Each step has the whole setup timeout. So a silent peer is given up as soon as that has passed, while a
//! distant one may take as many round trips as its security needs.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::net::TcpStream;

use super::login::{self, within};
use super::{ClientError, ClientLimits, Connection, Link};
use crate::dns;
use crate::transport::tcp::{self, Handshake};

impl Connection {
    /// Opens a connection, and requests the peer's API versions. The connection's task is spawned on the
    /// caller's runtime.
    ///
    /// # Errors
    ///
    /// The peer cannot be reached in time, or does not speak the Kafka protocol.
    pub async fn open(host: &str, port: u16, limits: Arc<ClientLimits>) -> Result<Self, ClientError> {
        let mut opened = Self::open_once(host, port, limits.clone()).await;
        // Java decodes a non-ASCII password in a properties file differently, and the peer may know only that
        // form. Retry with the password as Java decodes it.
        if matches!(opened, Err(ClientError::Authentication(_)))
            && let Some(security) = limits.security.with_java_password()
        {
            let limits = Arc::new(ClientLimits { security, ..ClientLimits::clone(&limits) });
            opened = Box::pin(Self::open_once(host, port, limits)).await;
        }
        opened.inspect_err(|error| limits.security.warn(host, port, error))
    }

    async fn open_once(host: &str, port: u16, limits: Arc<ClientLimits>) -> Result<Self, ClientError> {
        let addresses = dns::resolve(host, port).await.map_err(failed(host, port))?;
        Self::open_any(host, port, addresses, limits).await
    }

    /// An address may accept a connection without serving it, as a hung process or a proxy without a backend
    /// does. The name's other addresses are tried then.
    async fn open_any(
        host: &str,
        port: u16,
        mut addresses: Vec<SocketAddr>,
        limits: Arc<ClientLimits>,
    ) -> Result<Self, ClientError> {
        let mut unserved = Vec::new();
        let mut first_error = None;

        loop {
            let connected = async {
                connect(host, port, addresses.clone(), &unserved, Handshake::Plain)
                    .await
                    .map_err(failed(host, port))
            };
            let (stream, address) = match within(limits.connect_timeout, connected).await {
                Ok(connected) => connected,
                Err(error) => return Err(first_error.unwrap_or(error)),
            };

            // Boxed, because most connections do not need this large future.
            let error = match Box::pin(Self::greet(stream, host, &limits)).await {
                Err(error @ (ClientError::Disconnected | ClientError::TimedOut)) => {
                    first_error.unwrap_or(error)
                }
                opened => return opened,
            };

            addresses.retain(|other| *other != address);
            if addresses.is_empty() {
                return Err(error);
            }
            unserved.push(address);
            first_error = Some(error);
        }
    }

    /// Runs the steps that follow the TCP handshake.
    async fn greet(stream: TcpStream, host: &str, limits: &Arc<ClientLimits>) -> Result<Self, ClientError> {
        let link = Link::of(&stream);
        let (stream, session) = login::secure(stream, host, limits).await?;

        let mut connection = Self::on(stream, link, session, limits.clone());
        connection.versions = Arc::new(within(limits.connect_timeout, connection.request_versions()).await?);
        Ok(connection)
    }
}

/// An authenticated connection, for a caller that needs the socket itself.
#[cfg(feature = "server")]
pub(crate) struct OpenTransport {
    pub(crate) stream: crate::transport::Transport,
    /// When the SASL session is about to expire.
    pub(crate) renewal: Option<tokio::time::Instant>,
    _link: Option<Link>,
}

/// Connects with a marked handshake, and authenticates. Like [`Connection::open`], it tries Java's form of the
/// password too.
#[cfg(feature = "server")]
pub(crate) async fn open_transport(
    host: &str,
    port: u16,
    limits: &ClientLimits,
) -> Result<OpenTransport, ClientError> {
    let open = async |limits: &ClientLimits| {
        let addresses = dns::resolve(host, port).await.map_err(failed(host, port))?;
        let connected = async {
            connect(host, port, addresses, &[], Handshake::Marked).await.map_err(failed(host, port))
        };
        let (socket, _) = within(limits.connect_timeout, connected).await?;

        let link = Link::of(&socket);
        let (stream, session) = login::secure(socket, host, limits).await?;
        Ok(OpenTransport { stream, renewal: session.0, _link: link })
    };

    match (open(limits).await, limits.security.with_java_password()) {
        (Err(ClientError::Authentication(_)), Some(security)) => {
            open(&ClientLimits { security, ..limits.clone() }).await
        }
        (opened, _) => opened,
    }
}

fn failed(host: &str, port: u16) -> impl FnOnce(io::Error) -> ClientError {
    move |source| ClientError::Connect { host: host.to_owned(), port, source }
}

/// Connects to one of `addresses`, or to one that `host` gets meanwhile, unless it is `unserved`.
async fn connect(
    host: &str,
    port: u16,
    addresses: Vec<SocketAddr>,
    unserved: &[SocketAddr],
    handshake: Handshake,
) -> io::Result<(TcpStream, SocketAddr)> {
    let resolve_again = || async {
        let mut addresses = dns::resolve(host, port).await?;
        addresses.retain(|address| !unserved.contains(address));
        Ok(addresses)
    };

    #[cfg(feature = "server")]
    crate::dev::links::may_connect(port).await?;
    tcp::connect_to_any(addresses, handshake, resolve_again).await
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn address_that_accepts_without_serving_does_not_hide_the_next_one() {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (closing, hung, last) = (bind().await, bind().await, bind().await);
        let addresses = [&closing, &hung, &last].map(|listener| listener.local_addr().unwrap());
        let limits = ClientLimits { connect_timeout: Duration::from_millis(500), ..ClientLimits::default() };

        let opened =
            Connection::open_any("127.0.0.1", addresses[0].port(), addresses.to_vec(), Arc::new(limits));
        let peers = async {
            drop(closing.accept().await.unwrap());
            last.accept().await.unwrap()
        };

        tokio::select! {
            biased;
            _ = peers => {}
            opened = opened => panic!("the last address was not tried: {opened:?}"),
        }
    }
}
