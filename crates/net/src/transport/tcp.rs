//! Opens TCP connections. Nodes, tools, the registry and the client library all connect through this module.
//!
//! A host that is off does not refuse a connection, so the attempts for the addresses of a name overlap, and
//! the first that succeeds wins (RFC 8305). The caller sets the timeout.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::sleep;

use crate::dns::resolve;

/// How long an attempt is pending before the next address is tried as well.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);
/// How long all addresses are silent before the name is resolved and tried again. The host may have returned
/// under a new address, and the kernel retransmits a lost SYN with growing pauses.
const NEXT_LOOKUP_DELAY: Duration = Duration::from_secs(2);
/// The maximum segment size that marks a connection. No common network has it, and it is below the sizes to which
/// routers clamp a handshake.
const MARKED_SEGMENT_SIZE: u32 = 777;
/// The most that TCP options take from a segment. The kernel reports the size without them.
const MAX_OPTIONS_SIZE: u32 = 40;

/// How a connection introduces itself in the TCP handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// With the system's defaults.
    Plain,
    /// With an unusual maximum segment size. A proxy makes a handshake of its own, so the mark shows the listener
    /// that the connection ends at the socket that has set it.
    Marked,
}

impl Handshake {
    /// The handshake of an accepted connection.
    pub fn of(stream: &TcpStream) -> Self {
        // Other systems do not announce the size that a socket sets. They have no network namespaces either, so no
        // proxy can repeat a pair of loopback addresses.
        let is_local = || stream.peer_addr().is_ok_and(|peer| peer.ip().to_canonical().is_loopback());
        if !cfg!(target_os = "linux") && is_local() {
            return Self::Marked;
        }

        let marked = MARKED_SEGMENT_SIZE - MAX_OPTIONS_SIZE..=MARKED_SEGMENT_SIZE;
        if segment_size(stream).is_some_and(|size| marked.contains(&size)) {
            Self::Marked
        } else {
            Self::Plain
        }
    }
}

#[cfg(unix)]
fn segment_size(stream: &TcpStream) -> Option<u32> {
    SockRef::from(stream).tcp_mss().ok()
}

#[cfg(not(unix))]
fn segment_size(_: &TcpStream) -> Option<u32> {
    None
}

/// Connects to any address of a host.
///
/// # Errors
///
/// The name is unknown, or every attempt has failed. The error is that of the first attempt that failed.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let (stream, _) =
        connect_to_any(resolve(host, port).await?, Handshake::Plain, || resolve(host, port)).await?;
    Ok(stream)
}

/// Connects to one address. The socket has `TCP_NODELAY` and, as in Apache Kafka, TCP keepalive.
///
/// # Errors
///
/// The address refuses the connection, or cannot be reached.
pub async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    connect_with(address, Handshake::Plain).await
}

/// Like [`connect_to`], with this handshake.
///
/// # Errors
///
/// The address refuses the connection, or cannot be reached.
pub async fn connect_with(address: SocketAddr, handshake: Handshake) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if handshake == Handshake::Marked {
        // If the system refuses, the connection works without the mark.
        #[cfg(unix)]
        let _ = SockRef::from(&socket).set_tcp_mss(MARKED_SEGMENT_SIZE);
    }

    let stream = socket.connect(address).await?;
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_keepalive(true)?;
    Ok(stream)
}

/// Like [`connect`], for a name that has been resolved to `addresses`. Also returns the address that has won.
pub(crate) async fn connect_to_any<F: Future<Output = io::Result<Vec<SocketAddr>>>>(
    addresses: Vec<SocketAddr>,
    handshake: Handshake,
    resolve_again: impl Fn() -> F,
) -> io::Result<(TcpStream, SocketAddr)> {
    let attempt = |address| async move { io::Result::Ok((connect_with(address, handshake).await?, address)) };
    let mut untried = VecDeque::from(addresses);
    let mut attempts = FuturesUnordered::new();
    let mut first_error = None;

    loop {
        attempts.extend(untried.pop_front().map(attempt));
        if attempts.is_empty() {
            let unresolved = || io::Error::new(io::ErrorKind::NotFound, "unresolved address");
            return Err(first_error.unwrap_or_else(unresolved));
        }

        // The next attempt starts when one fails, or after a delay.
        let has_untried = !untried.is_empty();
        let more_addresses = async {
            if has_untried {
                sleep(NEXT_ADDRESS_DELAY).await;
                return Vec::new();
            }
            sleep(NEXT_LOOKUP_DELAY).await;
            resolve_again().await.unwrap_or_default()
        };
        tokio::select! {
            biased;
            Some(ended) = attempts.next() => match ended {
                Ok(connected) => return Ok(connected),
                Err(error) => _ = first_error.get_or_insert(error),
            },
            addresses = more_addresses => untried.extend(addresses),
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::future::{pending, ready};

    use tokio::net::TcpListener;

    use super::*;
    use crate::{Listener, Reserved};

    /// Linux drops the SYN packets for a listener whose backlog is full.
    async fn silent_address() -> (SocketAddr, (TcpListener, TcpStream)) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        (address, (listener, TcpStream::connect(address).await.unwrap()))
    }

    #[tokio::test]
    async fn silent_address_does_not_hide_the_next_one() {
        let (silent, _retained) = silent_address().await;
        let listener = Listener::bind("127.0.0.1", 0).await.unwrap();

        let (stream, _) =
            connect_to_any(vec![silent, listener.address()], Handshake::Plain, pending).await.unwrap();

        assert_eq!(stream.peer_addr().unwrap(), listener.address());
    }

    #[tokio::test]
    async fn name_is_resolved_again_while_its_address_is_silent() {
        let (silent, _retained) = silent_address().await;
        let listener = Listener::bind("127.0.0.1", 0).await.unwrap();

        let (stream, _) =
            connect_to_any(vec![silent], Handshake::Plain, || ready(Ok(vec![listener.address()])))
                .await
                .unwrap();

        assert_eq!(stream.peer_addr().unwrap(), listener.address());
    }

    #[tokio::test]
    async fn error_is_that_of_the_first_address_that_failed() {
        let closed = Listener::bind("127.0.0.1", 0).await.unwrap().address();
        let _reserved = Reserved::at(&[closed]);
        // The kernel rejects a link-local address without an interface, and sends nothing.
        let invalid = "[fe80::1]:1".parse().unwrap();

        let error = connect_to_any(vec![closed, invalid], Handshake::Plain, pending).await.unwrap_err();

        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[tokio::test]
    async fn listener_sees_the_handshake_that_its_peer_has_made() {
        let listener = Listener::bind("127.0.0.1", 0).await.unwrap();

        for handshake in [Handshake::Marked, Handshake::Plain] {
            let _opened = connect_with(listener.address(), handshake).await.unwrap();
            let (accepted, _) = listener.accept("test").await;
            assert_eq!(Handshake::of(&accepted), handshake);
        }
    }

    #[tokio::test]
    async fn both_ends_of_a_connection_have_keepalive() {
        let listener = Listener::bind("127.0.0.1", 0).await.unwrap();

        let opened = connect("127.0.0.1", listener.address().port()).await.unwrap();
        let (accepted, _) = listener.accept("test").await;

        assert!(SockRef::from(&opened).keepalive().unwrap());
        assert!(SockRef::from(&accepted).keepalive().unwrap());
    }
}
