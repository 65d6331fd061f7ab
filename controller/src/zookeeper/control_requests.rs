//! The active controller of ZooKeeper mode sends the metadata to the brokers: LeaderAndIsr, UpdateMetadata, StopReplica.
//!
//! ```text
//!   committed deltas ──▶ a sender for each registration ──plan──▶ requests, one after the other ──▶ broker
//!                             │
//!                             └─ the broker has answered: a heartbeat for the controller's loop
//! ```
//!
//! - The first delta of a sender begins at the empty image. So a broker that has registered, and every broker after an
//!   election, gets the full metadata.
//! - A request is repeated until the broker responds, or has no registration with this epoch any more.
//! - Roles that a broker refuses come again with new leader epochs ([`queue`]).
//! - A response counts as a heartbeat with the broker's offset. So the decision core sees the same as in KRaft mode.
//!
//! A broker ignores a LeaderAndIsr request with a leader epoch that it already knows, and an Apache Kafka leader
//! otherwise learns of changes only from the responses to its own AlterPartition requests. In this mode, every other
//! change to a partition therefore increments the leader epoch.

pub(crate) mod queue;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use metadata::MetadataDelta;
use metadata::zookeeper::control_requests::plan::ControlRequest;
use net::LogPause;
use net::client::{ClientError, ClientLimits, Connection};
use protocol::versions::ApiKey;
use protocol::{Encodable, Request};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use self::queue::{ControlQueue, ControlResponse, ControlRoute, Replaced};
use crate::controller::Command;
use crate::event::Event;
use crate::handle::Leaving;
use crate::liveness::probe::{BrokerConnection, BrokerConnections};
use crate::publisher::{Publisher, Subscription};
use crate::store::zookeeper::Links;

/// The pause before a request is repeated (Kafka's `RequestSendThread` waits as long).
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The parts of the controller that all senders use.
pub(crate) struct Brokers {
    /// The id of this broker.
    pub(crate) node_id: i32,
    /// The name of the listener between brokers.
    pub(crate) listener: String,
    pub(crate) limits: Arc<ClientLimits>,
    /// Gets the offset up to which the broker of this node has applied the metadata.
    pub(crate) own_applied_offset: watch::Sender<i64>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) connections: Arc<BrokerConnections>,
    /// What the store shares.
    pub(crate) links: Links,
    /// Brokers in a controlled shutdown. Their responses do not count as heartbeats.
    pub(crate) leaving: Leaving,
}

/// Sends control requests while this node is the active controller.
pub(crate) async fn run(brokers: Brokers) {
    let mut leading = brokers.links.leading.clone();
    let brokers = Arc::new(brokers);
    loop {
        let Ok(epoch) = leading.wait_for(Option::is_some).await.map(|epoch| *epoch) else { return };
        let Some(epoch) = epoch else { continue };
        tokio::select! {
            () = run_senders(&brokers, epoch) => return,
            _ = leading.wait_for(|now| *now != Some(epoch)) => {}
        }
        // The next controller sends the rest at an unknown time, so requests on this node must not wait for that.
        brokers.own_applied_offset.send_replace(brokers.publisher.image().provenance.last_offset);
    }
}

/// Runs a sender for every registration. Dropping this ends them.
async fn run_senders(brokers: &Arc<Brokers>, epoch: i32) {
    let mut senders: BTreeMap<(i32, i64), AbortOnDropHandle<()>> = BTreeMap::new();
    let mut committed = brokers.publisher.subscribe();
    while let Some(delta) = next_of(&mut committed, epoch).await {
        let registered = &delta.after().cluster.brokers;
        let is_registered = |(id, epoch): &(i32, i64)| registered.get(id).is_some_and(|b| b.epoch == *epoch);
        brokers.leaving.lock().retain(is_registered);
        senders.retain(|registration, _| is_registered(registration));
        for broker in registered.values() {
            senders.entry((broker.id, broker.epoch)).or_insert_with(|| {
                let pair = ControlRoute {
                    controller_id: brokers.node_id,
                    controller_epoch: epoch,
                    listener: brokers.listener.clone(),
                    broker: broker.id,
                    broker_epoch: broker.epoch,
                };
                let sender = BrokerSender {
                    brokers: Arc::clone(brokers),
                    controller_epoch: epoch,
                    id: broker.id,
                    epoch: broker.epoch,
                    queue: ControlQueue::new(pair, brokers.links.deletions.clone()),
                    link: None,
                    warned: LogPause::default(),
                };
                AbortOnDropHandle::new(tokio::spawn(sender.run()))
            });
        }
    }
}

/// The next delta of this controller epoch. Earlier ones are older than the metadata that it loaded at its election.
async fn next_of(committed: &mut Subscription, epoch: i32) -> Option<Arc<MetadataDelta>> {
    loop {
        let delta = committed.next().await?;
        if delta.after().provenance.last_epoch == epoch {
            return Some(delta);
        }
    }
}

/// Sends the control requests to one broker.
struct BrokerSender {
    brokers: Arc<Brokers>,
    controller_epoch: i32,
    id: i32,
    /// The epoch of its registration.
    epoch: i64,
    queue: ControlQueue,
    link: Option<Link>,
    warned: LogPause,
}

/// A connection to a broker. While it is open, [`crate::liveness`] counts the broker as connected.
struct Link {
    connection: Connection,
    _known: BrokerConnection,
}

/// What a sender waits for.
enum SenderEvent {
    Delta(Arc<MetadataDelta>),
    /// The broker has lost a log directory.
    DirFailed,
    Disconnected,
}

impl BrokerSender {
    async fn run(mut self) {
        let mut committed = self.brokers.publisher.subscribe();
        let mut failed_dirs = self.brokers.links.failed_dirs.clone();
        let (id, mut failures) = (self.id, self.failures());
        loop {
            let news = tokio::select! {
                delta = next_of(&mut committed, self.controller_epoch) => match delta {
                    Some(delta) => SenderEvent::Delta(delta),
                    None => return,
                },
                _ = failed_dirs.wait_for(|all| all.get(&id) != failures.as_ref()) => SenderEvent::DirFailed,
                () = self.disconnected() => SenderEvent::Disconnected,
            };
            match news {
                SenderEvent::Delta(delta) => self.queue.begin(&delta),
                SenderEvent::DirFailed => {
                    failures = self.failures();
                    // The response tells which replicas are gone.
                    let image = self.brokers.publisher.image();
                    self.queue.repeat_roles(&image);
                }
                SenderEvent::Disconnected => {
                    self.link = None;
                    continue;
                }
            }
            if self.tell().await.is_err() {
                // A new election or a new registration ends this task.
                std::future::pending::<()>().await;
            }
            if id == self.brokers.node_id {
                self.brokers.own_applied_offset.send_replace(self.queue.heartbeat().current_metadata_offset);
            }
            self.is_alive().await;
        }
    }

    /// Waits until the connection ends, and connects again: a broker that restarts its network is no dead broker.
    async fn disconnected(&mut self) {
        if self.link.is_none() {
            self.connect().await;
        }
        if let Some(link) = &self.link {
            link.connection.closed().await;
        }
    }

    fn failures(&self) -> Option<u32> {
        self.brokers.links.failed_dirs.borrow().get(&self.id).copied()
    }

    /// Sends all requests that are due, each until the broker has answered it.
    async fn tell(&mut self) -> Result<(), Replaced> {
        while let Some(request) = self.queue.next() {
            let answer = match &*request {
                ControlRequest::UpdateMetadata(request) => {
                    self.send(request).await.map(ControlResponse::UpdateMetadata)
                }
                ControlRequest::LeaderAndIsr(request) => {
                    self.send(request).await.map(ControlResponse::LeaderAndIsr)
                }
                ControlRequest::StopReplica(request) => {
                    self.send(request).await.map(ControlResponse::StopReplica)
                }
            };
            match answer {
                Ok(answer) => {
                    if let Some(report) = self.queue.take(&answer)? {
                        self.report(report);
                    }
                    if answer.is_accepted() {
                        continue;
                    }
                }
                Err(error) => {
                    self.warn(&error);
                    self.queue.is_lost();
                }
            }
            self.link = None;
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        Ok(())
    }

    /// Passes on what the broker has said. The controller ignores it if the broker has registered again in the meantime.
    fn report(&self, report: Event) {
        let (reports, backoff) = (self.brokers.links.reports.clone(), self.queue.backoff());
        // The store is gone only if the controller has ended.
        let pass_on = move || drop(reports.send(report));
        if backoff.is_zero() {
            return pass_on();
        }
        tokio::spawn(async move {
            tokio::time::sleep(backoff).await;
            pass_on();
        });
    }

    /// Sends a request once.
    async fn send<Q>(&mut self, request: &Q) -> Result<Q::Response, ClientError>
    where
        Q: Request + Encodable,
    {
        let connection = self.connect().await;
        match connection.versions().best(Q::KEY, versions(Q::KEY)) {
            Some(version) => connection.request_in(version, request).await,
            None => Err(ClientError::UnsupportedVersion { key: Q::KEY }),
        }
    }

    /// The open connection. Tries for ever.
    async fn connect(&mut self) -> Connection {
        loop {
            if let Some(link) = self.link.as_ref().filter(|link| link.connection.is_open()) {
                return link.connection.clone();
            }
            self.link = None;
            if let Some((host, port)) = self.address() {
                let peer = format!("Broker {}", self.id);
                match Connection::open_to_peer(peer, &host, port, Arc::clone(&self.brokers.limits)).await {
                    Ok(connection) => {
                        let known = BrokerConnection::new(&self.brokers.connections, self.id);
                        self.link = Some(Link { connection: connection.clone(), _known: known });
                        self.is_alive().await;
                        return connection;
                    }
                    Err(error) => self.warn(&error),
                }
            } else {
                self.warn(&"it has no such listener");
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Warns that a broker is unreachable, unless it is in a controlled shutdown.
    fn warn(&self, reason: &dyn Display) {
        let (id, Brokers { listener, leaving, .. }) = (self.id, &*self.brokers);
        let is_leaving = leaving.lock().contains(&(id, self.epoch));
        if !is_leaving && self.warned.is_over(Instant::now()) {
            let at = self.address().map(|(host, port)| format!(" at {host}:{port}")).unwrap_or_default();
            tracing::warn!("The controller cannot reach broker {id}{at} (listener {listener}): {reason}");
        }
    }

    fn address(&self) -> Option<(String, u16)> {
        let image = self.brokers.publisher.image();
        let listener = image.cluster.broker(self.id)?.listener(&self.brokers.listener)?;
        Some((listener.host.clone(), listener.port))
    }

    /// Sends the controller's loop a heartbeat on behalf of the broker, with the offset that it has reached.
    async fn is_alive(&self) {
        if self.brokers.leaving.lock().contains(&(self.id, self.epoch)) {
            return;
        }
        // Nobody reads the response. The loop has ended only if the node stops.
        let (reply, _) = oneshot::channel();
        let command = Command { version: 0, request: self.queue.heartbeat().into(), reply };
        let _ = self.brokers.commands.send(command).await;
    }
}

/// The versions of a control request that this controller sends. Brokers since Kafka 3.0 know the oldest.
fn versions(key: i16) -> RangeInclusive<i16> {
    match key {
        ApiKey::LEADER_AND_ISR => 5..=7,
        ApiKey::UPDATE_METADATA => 7..=8,
        _ => 3..=4,
    }
}
