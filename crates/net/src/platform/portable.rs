//! The portable backend, for macOS, Windows and other systems. It reads file ranges into memory to send them.
//!
//! Sending to a disconnected peer does not raise SIGPIPE. On macOS, tokio creates sockets with
//! `SO_NOSIGPIPE`, and an accepted socket inherits the option from its listener. Elsewhere, the standard
//! library sends with `MSG_NOSIGNAL`.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use tokio::net::{TcpSocket, TcpStream};

/// Bytes of a file that are read for one send. Any that the socket does not accept are read again later, so a
/// slow peer holds no memory.
const STEP_BYTES: usize = 64 * 1024;

/// Sends as many bytes as the socket takes.
pub(crate) fn try_send(socket: &TcpStream, bytes: &[u8], _more: bool) -> io::Result<usize> {
    socket.try_write(bytes)
}

/// Sends up to `len` bytes of a file, and returns how many were sent (0 at the end of the file). File errors,
/// but not socket errors, are also passed to `failed`.
pub(crate) fn try_send_file(
    socket: &TcpStream,
    file: &File,
    position: u64,
    len: usize,
    failed: impl FnOnce(&io::Error),
) -> io::Result<usize> {
    let mut bytes = [0; STEP_BYTES];
    match read_at(file, &mut bytes[..len.min(STEP_BYTES)], position).inspect_err(failed)? {
        0 => Ok(0),
        read => socket.try_write(&bytes[..read]),
    }
}

/// Reads from a file at a position.
pub(crate) fn read_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    #[cfg(unix)]
    return std::os::unix::fs::FileExt::read_at(file, buffer, position);
    #[cfg(windows)]
    return std::os::windows::fs::FileExt::seek_read(file, buffer, position);
}

/// Lets a socket bind a port at which connections of an earlier process still linger.
pub(crate) fn reuse_port(socket: &TcpSocket, address: SocketAddr) -> io::Result<()> {
    // Windows allows such a bind by default, and its SO_REUSEADDR would steal the port from a listening
    // process.
    if cfg!(windows) {
        return Ok(());
    }

    // With SO_REUSEADDR, macOS lets one process listen on 127.0.0.1 and another on the wildcard address, and
    // local clients reach only the first. Detect that conflict by binding the other address too.
    let other = match address.ip() {
        // On Linux the real bind detects it. The probe would instead conflict with the node's own reserved
        // socket, or with listeners on unrelated addresses.
        _ if cfg!(target_os = "linux") => None,
        ip if ip.is_unspecified() => Some(Ipv4Addr::LOCALHOST),
        ip if ip == Ipv4Addr::LOCALHOST => Some(Ipv4Addr::UNSPECIFIED),
        _ => None,
    };
    if let Some(other) = other.filter(|_| address.port() != 0) {
        let probe = TcpSocket::new_v4()?;
        probe.set_reuseaddr(true)?;
        match probe.bind((other, address.port()).into()) {
            Err(e) if e.kind() == io::ErrorKind::AddrInUse => return Err(e),
            _ => {}
        }
    }

    socket.set_reuseaddr(true)
}

/// Returns `None`, because only a node in a container needs the gateway, and containers run Linux.
pub(crate) fn default_gateway() -> Option<IpAddr> {
    None
}

/// No portable call tells the resident memory.
pub(crate) fn anonymous_memory() -> Option<usize> {
    None
}

/// No portable call tells the limit of the address space.
pub(crate) fn address_space_limit() -> Option<usize> {
    None
}
