//! Kernel TLS: the kernel encrypts the responses of a connection, so that file ranges keep `sendfile`.
//!
//! Only the sending side of TLS 1.3 moves there. What a peer sends stays with rustls, so no stranger feeds the kernel's parser.
//! The kernel has to be able to change the key, as Linux can since 6.14. With an older one, a long connection would have to end
//! when its key is used up or the peer asks for a new one. Then the process encrypts, as it does for TLS 1.2.

mod keys;

use std::io;
use std::net::{self, Ipv4Addr};
use std::sync::LazyLock;

use tokio::io::Interest;
use tokio::net::TcpStream;

pub(crate) use self::keys::SecretLog;
pub(super) use self::keys::{SendingSecret, count_records};
use crate::platform::kernel_tls as system;

/// With the value `off`, the process encrypts whatever the kernel can do.
const SWITCH: &str = "MINIKAFKA_KERNEL_TLS";

/// The type and the content of the records that carry no answers.
type Record = (u8, &'static [u8]);
/// "My next record has a new key. You may keep yours."
const KEY_UPDATE: Record = (22, &[24, 0, 0, 1, 0]);
const CLOSE_NOTIFY: Record = (21, &[1, 0]);

/// Whether this kernel encrypts answers. The first call tries it, which can load a module.
pub(crate) fn is_available() -> bool {
    static IS_AVAILABLE: LazyLock<bool> = LazyLock::new(|| {
        let is_on = system::EXISTS && std::env::var_os(SWITCH).is_none_or(|value| value != "off");
        let is_available = is_on && probe().inspect_err(|e| tracing::debug!("no kernel TLS: {e}")).is_ok();
        if is_available {
            tracing::info!("Kernel TLS is enabled for TLS 1.3 responses. Set {SWITCH}=off to disable it");
        }
        is_available
    });
    *IS_AVAILABLE
}

/// Gives a connection on loopback a key, and then another.
fn probe() -> io::Result<()> {
    let listener = net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let socket = net::TcpStream::connect(listener.local_addr()?)?;
    system::attach(&socket)?;
    (0..2).try_for_each(|_| system::set_key(&socket, &keys::any_key()))
}

/// The sending side of a connection whose key the kernel has.
pub(super) struct KernelSender {
    secret: SendingSecret,
}

impl KernelSender {
    /// Hands the key to the kernel, after `records` were sent with it. After an error the socket is as plain as before.
    pub(super) fn start(socket: &TcpStream, secret: SendingSecret, records: u64) -> io::Result<Self> {
        system::attach(socket)?;
        system::set_key(socket, &secret.for_kernel(records)?)?;
        Ok(Self { secret })
    }

    /// Announces a new key, and sets it. `WouldBlock` if the socket does not take the announcement now: then nothing has changed.
    pub(super) fn try_update_key(&mut self, socket: &TcpStream) -> io::Result<()> {
        try_send(socket, KEY_UPDATE)?;
        self.secret = self.secret.next();
        system::set_key(socket, &self.secret.for_kernel(0)?)
    }
}

/// Tells the peer that nothing more comes, if the socket takes that. Frames have sizes, so no peer depends on it.
pub(super) fn say_goodbye(socket: &TcpStream) {
    let _ = try_send(socket, CLOSE_NOTIFY);
}

fn try_send(socket: &TcpStream, (kind, content): Record) -> io::Result<()> {
    let sent = socket.try_io(Interest::WRITABLE, || system::send_record(socket, kind, content))?;
    if sent == content.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
}
