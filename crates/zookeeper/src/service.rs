//! Runs a server with its port, clock and directories. One task owns the [`Server`]. In each round it handles
//! all waiting requests, syncs the log once for all of them, and then sends the responses.

mod control;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use net::tasks::{Tasks, contained};
use net::{BindError, Listener};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;

pub use self::control::Control;
use self::control::{ControlCommand, Done};
use crate::config::Config;
use crate::connection::{self, Message, Queue};
use crate::data_dir::{DataDir, DataError, write_snapshot};
use crate::database::Database;
use crate::server::{Delivery, Input, Now, Output, Server};
use crate::transaction::{Header, Transaction};
use crate::watches::ConnectionId;

/// Requests that wait for the server. More stay in the sockets.
const REQUEST_QUEUE_SIZE: usize = 1024;
/// The zxids of servers in memory count from this time: the begin of 2026, in milliseconds since 1970.
const FIRST_ZXID: i64 = 1_767_225_600_000;
/// The bits of such a zxid that count transactions. The time has the other 41 bits, which last for 69 years.
const COUNTER_BITS: u32 = 22;
/// The longest time for a stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data cannot be read.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The port cannot be used.
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// A running server.
pub struct Service {
    address: SocketAddr,
    tasks: Tasks,
    control: Control,
    server: JoinHandle<Result<(), DataError>>,
}

/// The steady clock of a server. It begins at its start.
#[derive(Clone, Copy)]
struct Clock(Instant);

impl Clock {
    fn now(self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        Now { wall: wall as i64, monotonic: self.0.elapsed().as_millis() as i64 }
    }

    /// The moment of a time of this clock.
    fn moment(self, monotonic: i64) -> Instant {
        self.0 + Duration::from_millis(u64::try_from(monotonic).unwrap_or(0))
    }
}

impl Service {
    /// Reads the data, and listens. The caller runs a tokio runtime.
    ///
    /// # Errors
    ///
    /// The data or the port cannot be used.
    pub async fn start(config: Config) -> Result<Self, StartError> {
        let clock = Clock(Instant::now());
        let (data, database) = match config.data {
            Some(settings) => {
                let (data, database) = DataDir::open(settings)?;
                (Some(data), database)
            }
            None => (None, in_memory(clock.now().wall)),
        };

        let listener = Listener::bind(&config.host, config.port).await?;
        let address = listener.address();
        tracing::info!("PrepRequestProcessor (sid:0) started, reconfigEnabled=false");
        let host = if config.host.is_empty() { "0.0.0.0" } else { &config.host };
        let ip = if address.ip().is_unspecified() { [0, 0, 0, 0].into() } else { address.ip() };
        tracing::info!("binding to port {host}/{ip}:{}", address.port());

        let tasks = Tasks::new();
        let (inbox, messages) = mpsc::channel(REQUEST_QUEUE_SIZE);
        let server = Server::new(config.settings, database, clock.now());
        let max_frame = config.max_frame;
        let last_id = Arc::default();
        let addresses = listener.addresses().into();
        let acceptor = Acceptor { addresses, max_frame, last_id, inbox, tasks: tasks.clone() };
        let core =
            Core { server, data, clock, queues: HashMap::new(), port: acceptor.open(listener), acceptor };

        let (control, commands) = mpsc::channel(1);
        let server = tasks.spawn(core.run(messages, commands, tasks.cancelled()));
        Ok(Self { address, tasks, control: Control(control), server })
    }

    /// The way to steer the server.
    pub fn control(&self) -> Control {
        self.control.clone()
    }

    /// The address of the port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until the server fails.
    pub async fn failure(&mut self) -> DataError {
        match (&mut self.server).await {
            Ok(Err(error)) => error,
            // A panic ends the process, and only `stop` ends the server without an error.
            Ok(Ok(())) | Err(_) => std::future::pending().await,
        }
    }

    /// Ends the server and its connections. The sessions live on in the data.
    pub async fn stop(self) {
        self.tasks.stop(STOP_TIMEOUT).await;
    }
}

/// An empty database for a server without a folder. Its first zxid comes from the clock, so it is greater
/// than all zxids of an earlier server on this port. Clients that have seen a greater zxid could never
/// connect.
fn in_memory(wall_ms: i64) -> Database {
    let time = (wall_ms - FIRST_ZXID).clamp(0, i64::MAX >> COUNTER_BITS);
    Database { last_zxid: time << COUNTER_BITS, ..Database::default() }
}

/// What it takes to accept connections.
#[derive(Clone)]
struct Acceptor {
    addresses: Arc<[SocketAddr]>,
    max_frame: usize,
    /// The id of the last connection.
    last_id: Arc<AtomicU64>,
    inbox: mpsc::Sender<Message>,
    tasks: Tasks,
}

impl Acceptor {
    fn open(&self, listener: Listener) -> Port {
        Port::Open(self.tasks.spawn(accept(listener, self.clone())))
    }
}

/// While the port is closed, the server is down: it serves nobody, and no session expires.
enum Port {
    Open(JoinHandle<()>),
    Closed { _reserved: net::Reserved },
}

async fn accept(listener: Listener, Acceptor { max_frame, last_id, inbox, tasks, .. }: Acceptor) {
    let cancelled = tasks.cancelled();
    loop {
        let (stream, peer) = tokio::select! {
            biased;
            () = cancelled.cancelled() => return,
            accepted = listener.accept("zookeeper") => accepted,
        };
        // A response must not wait for the next one.
        let _ = stream.set_nodelay(true);
        let id = ConnectionId(last_id.fetch_add(1, Ordering::Relaxed) + 1);
        let (queue, channels) = Queue::new(inbox.clone());
        if inbox.send(Message::Opened(id, peer, queue)).await.is_err() {
            return;
        }
        let cancelled = cancelled.clone();
        tasks.spawn(contained(async move {
            tokio::select! {
                () = cancelled.cancelled() => {}
                () = connection::run(id, stream, max_frame, channels) => {}
            }
        }));
    }
}

/// The task that owns the server.
struct Core {
    server: Server,
    data: Option<DataDir>,
    clock: Clock,
    queues: HashMap<ConnectionId, Queue>,
    port: Port,
    acceptor: Acceptor,
}

impl Core {
    async fn run(
        mut self,
        mut messages: mpsc::Receiver<Message>,
        mut commands: mpsc::Receiver<(ControlCommand, Done)>,
        cancelled: CancellationToken,
    ) -> Result<(), DataError> {
        let mut batch = Vec::new();
        loop {
            let next_tick = self.clock.moment(self.server.next_tick());
            let mut out = Output::default();
            let mut obeyed = None;
            tokio::select! {
                biased;
                () = cancelled.cancelled() => return Ok(()),
                Some((command, done)) = commands.recv() => obeyed = Some((done, self.obey(command, &mut out).await)),
                // What a client has sent in time counts before its session can expire.
                _ = messages.recv_many(&mut batch, REQUEST_QUEUE_SIZE) => {}
                () = sleep_until(next_tick.into()), if self.is_up() => {}
            }

            let now = self.clock.now();
            let received: Vec<Instant> =
                batch.drain(..).filter_map(|message| self.handle(message, now, &mut out)).collect();
            if now.monotonic >= self.server.next_tick() && self.is_up() && obeyed.is_none() {
                self.server.tick(now, &mut out);
            }

            // A change is written before any client hears of it.
            if !out.log.is_empty() {
                self.write(out.log).await?;
            }

            received.iter().for_each(|at| self.server.record_latency(at.elapsed().as_millis() as i64));
            for (id, delivery) in out.deliveries {
                self.deliver(id, delivery);
            }
            if let Some((done, result)) = obeyed {
                // The caller may have stopped waiting.
                let _ = done.send(result);
            }
        }
    }

    fn is_up(&self) -> bool {
        matches!(self.port, Port::Open(_))
    }

    /// Handles a message. The result is the time of a request.
    fn handle(&mut self, message: Message, now: Now, out: &mut Output) -> Option<Instant> {
        match message {
            // The end of its queue closes the connection.
            Message::Opened(..) if !self.is_up() => None,
            Message::IsNode(id, node) => {
                self.server.record_node(id, node);
                None
            }
            Message::Opened(id, address, queue) => {
                self.queues.insert(id, queue);
                self.server.open(id, address, now, out);
                None
            }
            Message::Received(id, input, at) => {
                let is_request = matches!(input, Input::Frame(_));
                if input == Input::Closed {
                    self.queues.remove(&id);
                }
                self.server.handle(id, input, now, out);
                is_request.then_some(at)
            }
        }
    }

    /// Syncs transactions, and begins a snapshot when it is time.
    async fn write(&mut self, log: Vec<(Header, Transaction)>) -> Result<(), DataError> {
        let Some(mut data) = self.data.take() else { return Ok(()) };
        let written = spawn_blocking(move || data.append(&log).map(|()| data)).await;
        // The result is missing only after a panic, which ends the process.
        let Ok(written) = written else { return Ok(()) };
        let data = self.data.insert(written?);
        if let Some(settings) = data.begin_snapshot() {
            let database = self.server.database().clone();
            // A stop waits for it: the next server on these files must not see them deleted.
            self.acceptor.tasks.spawn_blocking(move || {
                if let Err(e) = write_snapshot(&settings, &database) {
                    tracing::warn!("Cannot write a snapshot, so the transaction log is kept: {e}");
                }
            });
        }
        Ok(())
    }

    fn deliver(&mut self, id: ConnectionId, delivery: Delivery) {
        let Some(queue) = self.queues.get(&id) else { return };
        if delivery == Delivery::Close {
            // The connection still delivers what is in the queue.
            self.queues.remove(&id);
        } else if !queue.push(delivery) {
            tracing::warn!("Closing a connection whose client does not read its events");
            self.queues.remove(&id);
        }
    }
}
