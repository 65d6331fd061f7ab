//! One connection: splits the bytes of a client into frames, and writes the responses and events of the
//! server.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use net::dev::links::{Node, Way, until_cut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use crate::jute::take_frame;
use crate::server::{Delivery, Input, is_command};
use crate::watches::ConnectionId;

/// The most requests of a connection without a response. The connection reads no more until the client has
/// taken some answers.
const IN_FLIGHT_MAX: usize = 64;
/// The longest time for one write to the socket.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The room for the next bytes of a client.
const READ_SIZE: usize = 8 << 10;
/// The most memory of the events that wait for a client. One transaction can fire all its watches, however
/// fast it reads.
const EVENT_BYTES: usize = 64 << 20;
/// The memory of an event beside its frame.
const EVENT_OVERHEAD: usize = 96;

/// What the task of the server hears of connections.
#[derive(Debug)]
pub(crate) enum Message {
    /// A client has connected. What the server has for it goes into the queue.
    Opened(ConnectionId, SocketAddr, Queue),
    /// The client is a node of this process.
    IsNode(ConnectionId, Node),
    /// Something has come from a client, at this time.
    Received(ConnectionId, Input, Instant),
}

/// The ends of the connection inside of the process.
pub(crate) struct Channels {
    /// To the server.
    pub(crate) inbox: mpsc::Sender<Message>,
    /// From the server. The connection ends when it has delivered everything and the server has dropped its
    /// end.
    deliveries: mpsc::UnboundedReceiver<Delivery>,
    event_bytes: Arc<AtomicUsize>,
}

/// The server's end of what waits for a client. [`IN_FLIGHT_MAX`] bounds the responses in it, and
/// [`EVENT_BYTES`] the events.
#[derive(Debug)]
pub(crate) struct Queue {
    deliveries: mpsc::UnboundedSender<Delivery>,
    event_bytes: Arc<AtomicUsize>,
}

impl Queue {
    /// The queue of a new connection, and its other ends.
    pub(crate) fn new(inbox: mpsc::Sender<Message>) -> (Self, Channels) {
        let (sender, deliveries) = mpsc::unbounded_channel();
        let event_bytes = Arc::default();
        (
            Self { deliveries: sender, event_bytes: Arc::clone(&event_bytes) },
            Channels { inbox, deliveries, event_bytes },
        )
    }

    /// False if too many events wait.
    pub(crate) fn push(&self, delivery: Delivery) -> bool {
        let bytes = event_bytes(&delivery);
        if self.event_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > EVENT_BYTES {
            return false;
        }
        // A connection that has ended tells the server by itself.
        let _ = self.deliveries.send(delivery);
        true
    }
}

fn event_bytes(delivery: &Delivery) -> usize {
    match delivery {
        Delivery::Event(frame) => frame.len() + EVENT_OVERHEAD,
        Delivery::Response(_) | Delivery::Close => 0,
    }
}

/// Serves a connection until one side ends it.
pub(crate) async fn run(id: ConnectionId, mut stream: TcpStream, max_frame: usize, mut channels: Channels) {
    // A lost connection needs no message: the session of the client lives on without it.
    let _ = exchange(id, &mut stream, max_frame, &mut channels).await;
    let _ = channels.inbox.send(Message::Received(id, Input::Closed, Instant::now())).await;
}

async fn exchange(
    id: ConnectionId,
    stream: &mut TcpStream,
    max_frame: usize,
    channels: &mut Channels,
) -> io::Result<()> {
    let mut received = BytesMut::new();
    let mut unanswered = 0;
    let mut is_first = true;
    let mut is_open = true;
    let mut ready = Vec::new();
    let mut gate = None;

    loop {
        if is_first
            && gate.is_none()
            && !received.is_empty()
            && let Some(node) = Node::behind(stream)
        {
            // A link to ZooKeeper is always cut in both directions.
            gate = Some(node.gate(Way::Requests(stream.local_addr()?.port())));
            // If the server has ended, the next message finds that out.
            let _ = channels.inbox.send(Message::IsNode(id, node)).await;
        }
        if let Some(gate) = &mut gate {
            gate.pass(stream).await?;
        }

        while unanswered < IN_FLIGHT_MAX
            && let Some(input) = next_input(&mut received, is_first, max_frame)?
        {
            (unanswered, is_first) = (unanswered + 1, false);
            if channels.inbox.send(Message::Received(id, input, Instant::now())).await.is_err() {
                return Ok(());
            }
        }

        // `echo ruok | nc` closes its side before it reads the response.
        if !is_open && unanswered == 0 {
            return Ok(());
        }

        received.reserve(READ_SIZE);
        tokio::select! {
            biased;
            () = until_cut(gate.as_mut()) => {}
            count = channels.deliveries.recv_many(&mut ready, IN_FLIGHT_MAX) => {
                if count == 0 {
                    return Ok(());
                }
                channels.event_bytes.fetch_sub(ready.iter().map(event_bytes).sum(), Ordering::Relaxed);
                unanswered -= write(stream, &mut ready).await?.min(unanswered);
            }
            read = stream.read_buf(&mut received), if is_open && unanswered < IN_FLIGHT_MAX => is_open = read? > 0,
        }
    }
}

/// Takes the next whole frame out of the received bytes.
///
/// # Errors
///
/// The length is negative or too large.
fn next_input(received: &mut BytesMut, is_first: bool, max_frame: usize) -> io::Result<Option<Input>> {
    let Some(start) = received.first_chunk::<4>().copied() else { return Ok(None) };
    if is_first && is_command(start) {
        received.clear();
        return Ok(Some(Input::Command(start)));
    }
    Ok(take_frame(received, max_frame).map_err(io::Error::other)?.map(Input::Frame))
}

/// Writes everything at once. Returns the number of answers.
async fn write(stream: &mut TcpStream, ready: &mut Vec<Delivery>) -> io::Result<usize> {
    let mut responses = 0;
    let mut frames = Vec::with_capacity(ready.len());
    for delivery in ready.drain(..) {
        match delivery {
            Delivery::Response(frame) => {
                responses += 1;
                frames.push(frame);
            }
            Delivery::Event(frame) => frames.push(frame),
            Delivery::Close => {}
        }
    }
    let bytes: Bytes = if frames.len() == 1 { frames.swap_remove(0) } else { frames.concat().into() };
    tokio::time::timeout(WRITE_TIMEOUT, stream.write_all(&bytes)).await??;
    Ok(responses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queued_watch_events_are_limited_by_total_size() {
        let (queue, _ends) = Queue::new(mpsc::channel(1).0);
        let frame = Bytes::from(vec![0; (1 << 20) - EVENT_OVERHEAD]);
        assert_eq!((0..100).take_while(|_| queue.push(Delivery::Event(frame.clone()))).count(), 64);
    }
}
