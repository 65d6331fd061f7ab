//! In ZooKeeper mode, the active controller pushes metadata to the brokers with LeaderAndIsr, UpdateMetadata
//! and StopReplica.
//!
//! ```text
//!   committed deltas ──▶ a sender for each registration ──plan──▶ requests, one after the other ──▶ broker
//!                             │
//!                             └─ the broker has responded: a heartbeat for the controller's loop
//! ```
//!
//! - There is one sender task for each broker registration. Its first delta starts from the empty image, so a
//!   broker gets the full metadata after it registers and after every controller election.
//! - A request is retried until the broker responds, or its registration is gone.
//! - If a broker rejects a LeaderAndIsr request, its partitions are sent again with new leader epochs
//!   ([`queue`]).
//! - After a broker has responded, its sender gives the controller's loop a heartbeat with the offset that
//!   the broker has reached. Decisions therefore get the same input as in KRaft mode.
//!
//! A broker ignores a LeaderAndIsr request with a leader epoch that it already knows. The only other way for
//! an Apache Kafka leader to learn of a change is the response to its own AlterPartition request. In
//! ZooKeeper mode, every partition change that the leader did not request therefore increments the leader
//! epoch.

pub(crate) mod queue;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use metadata::MetadataDelta;
use metadata::zookeeper::control_requests::plan::ControlRequest;
use net::LogPause;
use net::client::{ClientError, ClientLimits, Connection, Connector};
use protocol::versions::ApiKey;
use protocol::{Encodable, Request};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use self::queue::{ControlQueue, ControlResponse, ControlRoute, Replaced};
use crate::controller::Command;
use crate::event::Event;
use crate::handle::Leaving;
use crate::liveness::connections::{BrokerConnection, BrokerConnections};
use crate::publisher::{Publisher, Subscription};
use crate::store::zookeeper::Links;

/// The retry backoff, which is the same as in Kafka's `RequestSendThread`.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The parts of the controller that all senders use.
pub(crate) struct Brokers {
    /// The id of this broker.
    pub(crate) node_id: i32,
    /// The name of the inter-broker listener.
    pub(crate) listener: String,
    pub(crate) limits: Arc<ClientLimits>,
    /// Publishes the offset up to which this node's broker has applied the metadata.
    pub(crate) own_applied_offset: watch::Sender<i64>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) connections: Arc<BrokerConnections>,
    /// The state that the senders share with the ZooKeeper store.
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

        // This node is no longer the active controller. Requests that it has handled may still be waiting for
        // the local broker to apply their changes. There is no telling when the next controller will send
        // those changes to the broker. Let the requests complete now, by marking all published metadata as
        // applied.
        brokers.own_applied_offset.send_replace(brokers.publisher.image().provenance.last_offset);
    }
}

/// Runs one sender for each broker registration. Dropping the future stops them all.
async fn run_senders(brokers: &Arc<Brokers>, epoch: i32) {
    let mut senders: BTreeMap<(i32, i64), AbortOnDropHandle<()>> = BTreeMap::new();
    let mut committed = brokers.publisher.subscribe();
    while let Some(delta) = next_of(&mut committed, epoch).await {
        let registered = &delta.after().cluster.brokers;
        let is_registered = |(id, epoch): &(i32, i64)| registered.get(id).is_some_and(|b| b.epoch == *epoch);
        brokers.leaving.lock().retain(is_registered);
        for ((id, _), _sender) in senders.extract_if(.., |registration, _| !is_registered(registration)) {
            if !registered.contains_key(&id) {
                tracing::info!(
                    "Broker {id} has left the cluster: its ZooKeeper session has been closed or has expired"
                );
            }
        }

        for broker in registered.values() {
            senders.entry((broker.id, broker.epoch)).or_insert_with(|| {
                let route = ControlRoute {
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
                    queue: ControlQueue::new(route, brokers.links.deletions.clone()),
                    connector: Connector::to_peer(
                        &format!("Broker {}", broker.id),
                        Arc::clone(&brokers.limits),
                    ),
                    link: None,
                    warned: LogPause::default(),
                };
                AbortOnDropHandle::new(net::tasks::spawn(sender.run()))
            });
        }
    }
}

/// The next delta of the controller epoch `epoch`. Deltas of earlier epochs are skipped, because the metadata
/// that was loaded at the election has replaced them.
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
    /// The broker epoch of the broker that this task sends to.
    epoch: i64,
    queue: ControlQueue,
    connector: Connector,
    link: Option<Link>,
    warned: LogPause,
}

/// A connection to a broker. While it is open, [`crate::liveness`] counts the broker as connected.
struct Link {
    connection: Connection,
    _known: BrokerConnection,
}

/// The events that wake up a broker's sender task.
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
        let id = self.id;
        let mut failures = self.failures();
        loop {
            let event = tokio::select! {
                delta = next_of(&mut committed, self.controller_epoch) => match delta {
                    Some(delta) => SenderEvent::Delta(delta),
                    None => return,
                },
                _ = failed_dirs.wait_for(|all| all.get(&id) != failures.as_ref()) => SenderEvent::DirFailed,
                () = self.disconnected() => SenderEvent::Disconnected,
            };

            match event {
                SenderEvent::Delta(delta) => self.queue.begin(&delta),
                SenderEvent::DirFailed => {
                    failures = self.failures();
                    // Send LeaderAndIsr for all of the broker's replicas again. The errors in the response
                    // show which replicas are offline.
                    let image = self.brokers.publisher.image();
                    self.queue.repeat_roles(&image);
                }
                SenderEvent::Disconnected => {
                    self.link = None;
                    continue;
                }
            }

            if self.send_queued().await.is_err() {
                // The broker has reported a stale controller epoch or broker epoch, so stop sending. This
                // task is cancelled when the controller steps down, or when it sees the broker's new
                // registration.
                std::future::pending::<()>().await;
            }

            if id == self.brokers.node_id {
                self.brokers.own_applied_offset.send_replace(self.queue.heartbeat().current_metadata_offset);
            }
            self.send_heartbeat().await;
        }
    }

    /// Connects to the broker if necessary, and waits until the connection closes. The sender keeps a
    /// connection open even while it has nothing to send, because that tells the controller that the broker
    /// is alive.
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

    /// Sends the queued requests in order, and retries each until the broker responds.
    async fn send_queued(&mut self) -> Result<(), Replaced> {
        while let Some(request) = self.queue.next() {
            let response = match &*request {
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

            match response {
                Ok(response) => {
                    if let Some(report) = self.queue.take(&response)? {
                        self.report(report);
                    }
                    if response.is_accepted() {
                        continue;
                    }
                }
                // The request stays queued, and is sent again on the next connection.
                Err(error) => self.warn(&error),
            }

            // After an error or a rejection, reconnect and back off.
            if let Some(link) = self.link.take() {
                self.connector.discard(&link.connection).await;
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        Ok(())
    }

    /// Passes an event that results from the broker's response, such as a report of offline replicas, to the
    /// controller's loop. The event is delayed by the queue's backoff. The loop ignores it if the broker has
    /// registered again in the meantime.
    fn report(&self, report: Event) {
        let reports = self.brokers.links.reports.clone();
        let backoff = self.queue.backoff();
        // Sending fails only if the store is gone because the controller has ended, which is harmless.
        let forward = move || drop(reports.send(report));
        if backoff.is_zero() {
            return forward();
        }
        net::tasks::spawn(async move {
            tokio::time::sleep(backoff).await;
            forward();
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

    /// Returns the open connection, or retries connecting forever.
    async fn connect(&mut self) -> Connection {
        loop {
            if let Some(link) = self.link.as_ref().filter(|link| link.connection.is_open()) {
                return link.connection.clone();
            }

            self.link = None;
            if let Some((host, port)) = self.address() {
                match self.connector.connection(&host, port).await {
                    Ok(connection) => {
                        let known = BrokerConnection::new(&self.brokers.connections, self.id);
                        self.link = Some(Link { connection: connection.clone(), _known: known });
                        self.send_heartbeat().await;
                        return connection;
                    }
                    Err(refusal) => self.warn(&refusal),
                }
            } else {
                self.warn(&"it has no such listener");
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Warns that a broker is unreachable, unless it is in a controlled shutdown.
    fn warn(&self, reason: &dyn Display) {
        let id = self.id;
        let Brokers { listener, leaving, .. } = &*self.brokers;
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
    async fn send_heartbeat(&self) {
        if self.brokers.leaving.lock().contains(&(self.id, self.epoch)) {
            return;
        }

        // The response is not needed, and sending fails only if the node is shutting down.
        let (reply, _) = oneshot::channel();
        let command = Command { version: 0, request: self.queue.heartbeat().into(), author: None, reply };
        let _ = self.brokers.commands.send(command).await;
    }
}

/// The versions of each control request that this controller can send. Kafka 3.0 and later support at least
/// the lowest version of each range.
fn versions(key: i16) -> RangeInclusive<i16> {
    match key {
        ApiKey::LEADER_AND_ISR => 5..=7,
        ApiKey::UPDATE_METADATA => 7..=8,
        _ => 3..=4,
    }
}
