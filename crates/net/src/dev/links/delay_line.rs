//! Gives an accepted connection the delay and the rate between two racks.
//!
//! ```text
//!   peer ◀──▶ accepted socket ◀─ delay line ─▶ loopback connection ◀──▶ node
//! ```
//!
//! The line takes over the accepted socket of an open connection, and gives the node a loopback socket in its
//! place. So TLS, `sendfile` and the connection loop work unchanged, and a connection without a distance pays
//! nothing. The line runs outside the node, so bytes in flight still arrive when the node is frozen or killed.
//!
//! Invariants: bytes arrive in order, and so does the end of the stream or a reset. Each chunk has its own
//! arrival time, so pipelined requests overlap.

use std::collections::{BTreeMap, VecDeque};
use std::future::pending;
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};

use crate::dev::network::{Node, Peer};

/// The most bytes that are read at once.
const CHUNK_BYTES: usize = 64 * 1024;
/// The memory of a chunk beside its bytes.
const CHUNK_OVERHEAD: usize = 64;
/// With a limited rate, a connection takes the link for about this long at a time. So a heartbeat does not
/// wait behind a whole fetch response.
const TIME_SLICE: Duration = Duration::from_millis(10);
/// The bytes that one direction may have in flight, like a TCP window.
const WINDOW_BYTES: usize = 4 * 1024 * 1024;
/// The memory that the windows of all clients share, beyond one chunk each.
const SHARED_BYTES: usize = 48 * 1024 * 1024;
/// How long a receiver may read nothing. This is the default of `connections.max.idle.ms`.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);

/// The lines, keyed by the addresses of the socket that the node has got.
static LINES: Mutex<BTreeMap<[SocketAddr; 2], Arc<DelayLine>>> = Mutex::new(BTreeMap::new());
/// The memory of the chunks in the lines of all clients.
static IN_FLIGHT: AtomicUsize = AtomicUsize::new(0);

/// The delay line of one connection. It looks up the distance for each chunk, so a change applies at once.
pub(crate) struct DelayLine {
    node: Node,
    pub(super) peer: Mutex<Peer>,
    /// The addresses of the peer and of the listener.
    ends: [SocketAddr; 2],
}

#[derive(Clone, Copy)]
enum Direction {
    ToNode,
    ToPeer,
}

/// Removes a line from [`LINES`] when its task ends.
struct Registration([SocketAddr; 2]);

impl Drop for Registration {
    fn drop(&mut self) {
        LINES.lock().remove(&self.0);
    }
}

/// Returns the addresses of the peer and of the listener, even if `socket` is behind a delay line.
pub(crate) fn ends(socket: &TcpStream) -> io::Result<[SocketAddr; 2]> {
    DelayLine::of(socket).map_or_else(|| own_ends(socket), |line| Ok(line.ends))
}

/// Returns the address of the listener, even if `socket` is behind a delay line.
pub(crate) fn local_address(socket: &TcpStream) -> io::Result<SocketAddr> {
    let line = Node::current().and_then(|_| DelayLine::of(socket));
    line.map_or_else(|| socket.local_addr(), |line| Ok(line.ends[1]))
}

fn own_ends(socket: &TcpStream) -> io::Result<[SocketAddr; 2]> {
    Ok([socket.peer_addr()?, socket.local_addr()?])
}

impl DelayLine {
    /// Returns the line that leads to this socket of a node, if any.
    pub(super) fn of(socket: &TcpStream) -> Option<Arc<Self>> {
        let ends = own_ends(socket).ok()?;
        LINES.lock().get(&ends).cloned()
    }

    /// Puts a line between `socket` and its peer, by replacing `socket`.
    pub(super) fn insert(socket: &mut TcpStream, node: Node, peer: Peer) -> io::Result<Arc<Self>> {
        let runtime = node.network.runtime.get().cloned().ok_or(io::ErrorKind::Unsupported)?;
        let line = Arc::new(Self { node, peer: Mutex::new(peer), ends: own_ends(socket)? });

        let (of_node, to_node) = loopback_pair()?;
        let to_peer = std::mem::replace(socket, TcpStream::from_std(of_node)?).into_std()?;
        let registration = Registration(own_ends(socket)?);
        LINES.lock().insert(registration.0, line.clone());

        let own = line.clone();
        runtime.spawn(async move {
            let _registration = registration;
            own.run(&TcpStream::from_std(to_peer)?, &TcpStream::from_std(to_node)?).await;
            io::Result::Ok(())
        });
        Ok(line)
    }

    /// Carries both directions until the node's side is closed, or both have failed.
    async fn run(&self, peer: &TcpStream, node: &TcpStream) {
        let mut requests = std::pin::pin!(self.carry(Direction::ToNode, peer, node));
        let mut responses = std::pin::pin!(self.carry(Direction::ToPeer, node, peer));

        // A node never closes only its sending side, but a client may. If one side takes no more bytes, those
        // that it has sent must still arrive.
        tokio::select! {
            ended = &mut requests => {
                if !matches!(ended, Ok(Arrival::Reset)) {
                    let _ = responses.await;
                }
            }
            ended = &mut responses => {
                if ended.is_err_and(|error| error.kind() != io::ErrorKind::TimedOut) {
                    let _ = requests.await;
                }
            }
        }
    }

    /// Carries one direction until its end has arrived, and returns that end. Fails if `to` takes no more.
    async fn carry(&self, direction: Direction, from: &TcpStream, to: &TcpStream) -> io::Result<Arrival> {
        let is_shared = matches!(*self.peer.lock(), Peer::Client { .. });
        let mut window = Window { chunks: VecDeque::new(), memory: 0, is_shared };
        let mut next_read = Some(Instant::now());
        loop {
            let next_arrival = window.chunks.front().map(|(at, _)| *at);
            let writable = async {
                wait_until(next_arrival).await;
                timeout(STALL_TIMEOUT, to.writable()).await?
            };
            let readable = async {
                wait_until(next_read).await;
                from.readable().await
            };

            tokio::select! {
                biased;
                writable = writable => {
                    writable?;
                    if let Some(end) = window.deliver(to)? {
                        return Ok(end);
                    }
                }
                _ = readable, if window.has_room() => next_read = self.read(direction, from, &mut window),
            }
            tokio::task::coop::consume_budget().await;
        }
    }

    /// Moves a chunk from the socket into the window. Returns when to read again, or `None` after the end.
    fn read(&self, direction: Direction, from: &TcpStream, window: &mut Window) -> Option<Instant> {
        let (network, now) = (&self.node.network, Instant::now());
        let (racks, peer) = (network.racks(), self.peer.lock());
        let ([own, other], distance) = racks.path(self.node.id, &peer).unwrap_or_default();

        let mut bytes = Vec::with_capacity(chunk_bytes(distance.bytes_per_second));
        let arrival = match from.try_read_buf(&mut bytes) {
            Ok(0) => Arrival::End,
            Ok(_) => Arrival::Bytes(Bytes::copy_from_slice(&bytes)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Some(now),
            Err(_) => Arrival::Reset,
        };

        // With a limited rate, the chunk queues behind those of all connections between the two racks.
        let sent = match (distance.bytes_per_second, direction) {
            (0, _) => now,
            (rate, Direction::ToNode) => network.transmit([other, own], transmission(bytes.len(), rate), now),
            (rate, Direction::ToPeer) => network.transmit([own, other], transmission(bytes.len(), rate), now),
        };
        window.push(sent + distance.delay, arrival);

        // Read ahead by one time slice, so that the link is not idle while a timer is late.
        (!bytes.is_empty()).then(|| sent.checked_sub(TIME_SLICE).unwrap_or(now))
    }
}

/// Returns how many bytes to read at once at this rate.
fn chunk_bytes(bytes_per_second: u64) -> usize {
    match bytes_per_second {
        0 => CHUNK_BYTES,
        rate => ((rate as f64 * TIME_SLICE.as_secs_f64()) as usize).clamp(1, CHUNK_BYTES),
    }
}

/// Returns the size of a window while `in_flight` of the shared memory is in use. A window gets only a part
/// of what is left, so clients that stop reading cannot use all of it.
fn window_bytes(in_flight: usize) -> usize {
    (SHARED_BYTES.saturating_sub(in_flight) / 12).clamp(CHUNK_BYTES, WINDOW_BYTES)
}

/// Returns how long a chunk occupies the link.
fn transmission(bytes: usize, bytes_per_second: u64) -> Duration {
    Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64)
}

/// Waits forever for `None`. Sets no timer for a time that has come, because a timer would round it up.
async fn wait_until(time: Option<Instant>) {
    match time {
        None => pending().await,
        Some(time) if time > Instant::now() => sleep_until(time).await,
        Some(_) => {}
    }
}

/// Returns two nonblocking sockets that are connected to each other. Unlike a Unix socket, a TCP socket can
/// be reset.
fn loopback_pair() -> io::Result<(std::net::TcpStream, std::net::TcpStream)> {
    let listener = std::net::TcpListener::bind((crate::dns::loopback_address(), 0))?;
    let one = std::net::TcpStream::connect(listener.local_addr()?)?;

    // Another process may have connected first.
    let other = loop {
        let (socket, address) = listener.accept()?;
        if address == one.local_addr()? {
            break socket;
        }
    };

    for socket in [&one, &other] {
        socket.set_nonblocking(true)?;
        socket.set_nodelay(true)?;
    }
    Ok((one, other))
}

/// What travels through a line.
enum Arrival {
    Bytes(Bytes),
    /// The sender has closed its side.
    End,
    /// The sender has reset the connection.
    Reset,
}

/// What is in flight in one direction, with the times of arrival.
struct Window {
    chunks: VecDeque<(Instant, Arrival)>,
    memory: usize,
    /// Whether it counts toward [`SHARED_BYTES`]. That of a node does not, so clients cannot slow it down.
    is_shared: bool,
}

impl Window {
    fn has_room(&self) -> bool {
        self.memory < window_bytes(if self.is_shared { IN_FLIGHT.load(Ordering::Relaxed) } else { 0 })
    }

    fn push(&mut self, at: Instant, arrival: Arrival) {
        if let Arrival::Bytes(bytes) = &arrival {
            let memory = bytes.len() + CHUNK_OVERHEAD;
            self.memory += memory;
            if self.is_shared {
                IN_FLIGHT.fetch_add(memory, Ordering::Relaxed);
            }
        }
        self.chunks.push_back((at, arrival));
    }

    fn release(&mut self, memory: usize) {
        self.memory -= memory;
        if self.is_shared {
            IN_FLIGHT.fetch_sub(memory, Ordering::Relaxed);
        }
    }

    /// Passes on as much of the oldest chunk as the socket takes. Returns the chunk if it was the last.
    fn deliver(&mut self, to: &TcpStream) -> io::Result<Option<Arrival>> {
        let bytes = match self.chunks.front_mut() {
            None => return Ok(None),
            Some((_, Arrival::Bytes(bytes))) => bytes,
            Some((_, Arrival::End)) => {
                return SockRef::from(to).shutdown(Shutdown::Write).map(|()| Some(Arrival::End));
            }
            // The reset is sent when the socket is dropped.
            Some((_, Arrival::Reset)) => {
                return SockRef::from(to).set_linger(Some(Duration::ZERO)).map(|()| Some(Arrival::Reset));
            }
        };

        let written = match to.try_write(bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
            written => written?,
        };
        bytes.advance(written);
        if bytes.is_empty() {
            self.chunks.pop_front();
            self.release(CHUNK_OVERHEAD);
        }
        self.release(written);
        Ok(None)
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        self.release(self.memory);
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::runtime::Handle;

    use super::*;
    use crate::dev::network::{Distance, Racks};

    const DELAY: Duration = Duration::from_millis(30);

    /// Returns the sockets of a peer and of a node that are this far apart.
    fn connected(distance: Distance) -> (TcpStream, TcpStream) {
        let mut racks = Racks::new([(1, "a".to_owned()), (2, "b".to_owned())].into(), Duration::ZERO);
        racks.set_between("a", "b", distance);
        let node = Node { id: 1, ..Node::default() };
        node.network.add_racks(racks, Handle::current());

        let (peer, accepted) = loopback_pair().unwrap();
        let (peer, mut accepted) =
            (TcpStream::from_std(peer).unwrap(), TcpStream::from_std(accepted).unwrap());
        DelayLine::insert(&mut accepted, node, Peer::Node(2)).unwrap();
        assert_eq!(ends(&accepted).unwrap(), [peer.local_addr().unwrap(), peer.peer_addr().unwrap()]);
        (peer, accepted)
    }

    #[tokio::test]
    async fn half_closed_peer_gets_its_response_after_a_round_trip() {
        let (mut peer, mut node) = connected(Distance { delay: DELAY, bytes_per_second: 0 });
        let (began, sent) =
            (Instant::now(), Vec::from_iter((0..WINDOW_BYTES * 2).map(|at| (at % 251) as u8)));

        let echo = async move {
            let mut request = Vec::new();
            node.read_to_end(&mut request).await.unwrap();
            node.write_all(&request).await.unwrap();
        };
        let call = async {
            let mut response = Vec::new();
            peer.write_all(&sent).await.unwrap();
            peer.shutdown().await.unwrap();
            peer.read_to_end(&mut response).await.unwrap();
            response
        };

        assert!(tokio::join!(echo, call).1 == sent);
        assert!(began.elapsed() >= DELAY * 2);
    }

    #[test]
    fn clients_that_stop_reading_leave_a_useful_window_to_the_others() {
        let in_flight = (0..10).fold(0, |in_flight, _| in_flight + window_bytes(in_flight));
        assert_eq!(window_bytes(0), WINDOW_BYTES);
        assert!(window_bytes(in_flight) > 1024 * 1024);
    }

    #[tokio::test]
    async fn bytes_arrive_no_faster_than_the_rate() {
        let (mut peer, mut node) = connected(Distance { delay: Duration::ZERO, bytes_per_second: 100_000 });
        let began = Instant::now();
        peer.write_all(&[7; 10_000]).await.unwrap();
        node.read_exact(&mut [0; 10_000]).await.unwrap();
        assert!(began.elapsed() >= Duration::from_millis(100));
    }

    #[tokio::test]
    async fn reset_by_the_node_reaches_the_peer_as_a_reset() {
        let (mut peer, node) = connected(Distance { delay: DELAY, bytes_per_second: 0 });
        SockRef::from(&node).set_linger(Some(Duration::ZERO)).unwrap();
        drop(node);
        assert_eq!(peer.read(&mut [0]).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }
}
