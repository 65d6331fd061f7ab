//! A socket with TLS: moves bytes between the socket and rustls, which encrypts and decrypts them.
//!
//! Incoming bytes wait, still encrypted, in a pooled receive buffer until rustls consumes them. Outgoing
//! bytes are encrypted into the send buffer of rustls, and written from there to the socket.
//!
//! The receive buffer is outside the request memory budget, so a throttled connection holds one read's worth
//! of bytes beyond it. A peer that stalls within a TLS record counts as idle, not as slow.
//!
//! Invariants: the receive buffer exists only while it holds bytes. A peer that causes a TLS error is sent a
//! TLS alert, unless the socket would block.

use std::future::poll_fn;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

#[cfg(feature = "server")]
use rustls::pki_types::CertificateDer;
use rustls::{Connection, ProtocolVersion};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::pool;

/// The maximum number of bytes that a peer may send during the handshake. rustls alone would buffer 64 KiB
/// for an unauthenticated peer. Java allows 32 KiB for each message.
const HANDSHAKE_BYTES: usize = 40 * 1024;
/// The maximum number of bytes to encrypt with one TLS 1.3 key. At twice this amount, a Java peer starts
/// requesting a key update after every record, which makes rustls close the connection.
const KEY_BYTES: u64 = 1 << 36;
/// The maximum number of encrypted bytes that rustls buffers for sending.
#[cfg(feature = "server")]
const SEND_BUFFER_BYTES: usize = 64 * 1024;

pub(crate) struct TlsStream {
    socket: TcpStream,
    tls: Connection,
    /// A pooled buffer of encrypted bytes. `unread` is the range that rustls has not consumed yet.
    received: Vec<u8>,
    unread: Range<usize>,
    /// What is left of [`HANDSHAKE_BYTES`].
    allowance: usize,
    /// What is left of [`KEY_BYTES`]. At 0, the key is updated before more bytes are encrypted.
    key_bytes: u64,
    /// Converts an error of rustls, directly after the call that has returned it.
    explain: Box<dyn Fn(rustls::Error) -> io::Error + Send + Sync>,
}

impl TlsStream {
    pub(crate) fn new(socket: TcpStream, tls: Connection) -> Self {
        Self {
            socket,
            tls,
            received: Vec::new(),
            unread: 0..0,
            allowance: HANDSHAKE_BYTES,
            key_bytes: KEY_BYTES,
            explain: Box::new(|error| io::Error::new(io::ErrorKind::InvalidData, error)),
        }
    }

    /// Sets how the errors of rustls are converted.
    pub(crate) fn explaining(
        self,
        explain: impl Fn(rustls::Error) -> io::Error + Send + Sync + 'static,
    ) -> Self {
        Self { explain: Box::new(explain), ..self }
    }

    /// Runs the TLS handshake.
    pub(crate) async fn handshake(&mut self) -> io::Result<()> {
        while self.tls.is_handshaking() {
            poll_fn(|cx| self.poll_sent(cx)).await?;
            if poll_fn(|cx| self.poll_receive(cx)).await? {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        poll_fn(|cx| self.poll_sent(cx)).await
    }

    /// Counts encrypted bytes against the limit of the current key.
    fn count(&mut self, bytes: usize) {
        self.key_bytes = self.key_bytes.saturating_sub(bytes as u64);
    }

    #[cfg(feature = "server")]
    pub(crate) fn unsent_memory(&self) -> usize {
        if self.tls.wants_write() { SEND_BUFFER_BYTES } else { 0 }
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    #[cfg(feature = "server")]
    pub(crate) fn socket_mut(&mut self) -> &mut TcpStream {
        &mut self.socket
    }

    /// Returns the certificate of the peer.
    #[cfg(feature = "server")]
    pub(crate) fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        self.tls.peer_certificates()?.first()
    }

    /// Encrypts as many bytes as fit into the send buffer of rustls, and returns their number.
    pub(crate) fn encrypt(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.key_bytes == 0 && self.tls.protocol_version() == Some(ProtocolVersion::TLSv1_3) {
            self.tls.refresh_traffic_keys().map_err(io::Error::other)?;
            self.key_bytes = KEY_BYTES;
        }
        self.tls.writer().write(bytes).inspect(|taken| self.count(*taken))
    }

    /// Sends the encrypted bytes. Returns false if the socket would block.
    pub(crate) fn try_flush(&mut self) -> io::Result<bool> {
        while self.tls.wants_write() {
            match self.tls.write_tls(&mut Wire(&self.socket)) {
                Ok(_) => {}
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(e) => return Err(e),
            }
        }
        Ok(true)
    }

    /// Completes when there are decrypted bytes, or when the peer has closed its side.
    pub(crate) fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            match self.tls.reader().into_first_chunk() {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {}
                // Many clients disconnect without `close_notify`. That is safe, because frame sizes reveal
                // any truncation.
                _ => return Poll::Ready(Ok(())),
            }
            ready!(self.poll_receive(cx))?;
        }
    }

    /// Decrypts the next bytes. Returns true at the end of the stream.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        let mut is_end = false;
        if self.unread.is_empty() {
            is_end = ready!(self.poll_fill(cx))? == 0;
        }
        let taken = self.tls.read_tls(&mut &self.received[self.unread.clone()])?;
        self.unread.start += taken;
        self.release();

        let is_handshake = self.tls.is_handshaking();
        if is_handshake {
            let too_large = || io::Error::other("the peer's handshake is too large");
            self.allowance = self.allowance.checked_sub(taken).ok_or_else(too_large)?;
        }

        if let Err(error) = self.tls.process_new_packets() {
            // Try to send the alert that tells the peer what is wrong. The alert is lost if the socket would
            // block.
            let _ = self.try_flush();
            return Poll::Ready(Err((self.explain)(error)));
        }
        if self.tls.wants_write() && !is_handshake {
            self.try_flush()?;
        }
        Poll::Ready(Ok(is_end))
    }

    /// Reads from the socket.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        ready!(self.socket.poll_read_ready(cx))?;
        self.received = pool::take();
        let mut room = ReadBuf::new(&mut self.received);
        // Unlike `try_read`, this learns from a short read that the socket is empty, which saves a system
        // call.
        let read = Pin::new(&mut self.socket).poll_read(cx, &mut room);
        self.unread = 0..room.filled().len();
        self.release();
        read.map_ok(|()| self.unread.len())
    }

    /// Returns a mostly consumed buffer to the pool, and keeps a copy of the unread bytes.
    #[cfg(feature = "server")]
    pub(crate) fn shrink(&mut self) {
        if self.received.len() > 2 * self.unread.len() {
            let unread = self.received[self.unread.clone()].to_vec();
            self.unread = 0..unread.len();
            pool::put(std::mem::replace(&mut self.received, unread));
        }
    }

    /// Returns the receive buffer to the pool if all its bytes have been consumed.
    fn release(&mut self) {
        if self.unread.is_empty() {
            self.unread = 0..0;
            pool::put(std::mem::take(&mut self.received));
        }
    }

    /// Completes when all encrypted bytes have been written to the socket.
    fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.try_flush()? {
            ready!(self.socket.poll_write_ready(cx))?;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_readable(cx))?;

        // Decrypt all records that arrived together, so that their responses share one write, as they do
        // without TLS.
        loop {
            match self.tls.reader().read(buf.initialize_unfilled()) {
                Ok(0) => break,
                Ok(read) => buf.advance(read),
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {}
                Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => break,
                Err(e) => return Poll::Ready(Err(e)),
            }
            if self.unread.is_empty() || buf.remaining() == 0 {
                break;
            }
            ready!(self.poll_receive(cx))?;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            let taken = self.encrypt(bytes)?;
            if taken > 0 || bytes.is_empty() {
                self.try_flush()?;
                return Poll::Ready(Ok(taken));
            }
            ready!(self.poll_sent(cx))?;
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_sent(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.tls.send_close_notify();
        ready!(self.poll_sent(cx))?;
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

/// Adapts the socket to the `Write` trait that rustls needs.
struct Wire<'a>(&'a TcpStream);

impl Write for Wire<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, pieces: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(pieces)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rustls::crypto::aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::tls::tests::pair;

    #[tokio::test]
    async fn tls_traffic_key_is_updated_when_its_byte_limit_is_reached() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (client, server) = pair(TLS13_AES_128_GCM_SHA256);
        let mut client = TlsStream::new(socket, client);
        let mut server = TlsStream::new(listener.accept().await.unwrap().0, server);
        tokio::try_join!(client.handshake(), server.handshake()).unwrap();
        server.count(KEY_BYTES as usize - 1);
        for byte in [1, 2] {
            server.write_all(&[byte]).await.unwrap();
            assert_eq!(client.read_u8().await.unwrap(), byte);
        }
        let (records, _) = server.tls.dangerous_extract_secrets().unwrap().tx;
        assert_eq!(records, 1, "only the second byte has the new key");
    }
}
