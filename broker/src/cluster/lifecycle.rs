//! The broker's life cycle in the cluster: it registers, is unfenced, sends heartbeats, and leaves cleanly.
//!
//!   register → apply the metadata → heartbeat (want no fence) until unfenced → running
//!   running → heartbeat (want shut down) until the controller agrees → stopped
//!
//! A registration request from an earlier process of this broker may reach the controller late. If it arrives
//! after this process has registered, it replaces this process's registration, so the heartbeats now have a
//! stale epoch. This process then registers again, whereas Kafka's broker stays fenced until it is restarted.
//!
//! Source: `BrokerLifecycleManager`, KIP-631, KIP-841.

pub(crate) mod rules;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use metadata::MetadataDelta;
use metadata::image::MetadataImage;
use parking_lot::Mutex;
use protocol::messages::broker_registration_request::{Feature, Listener};
use protocol::messages::{BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest};
use protocol::{StrBytes, features};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::rules::{BrokerState, LifecycleInput, LifecycleRequest, LifecycleRules};
use crate::clock::millis;
use crate::cluster::controller_channel::{CallError, ControllerChannel, Origin, send};
use crate::config::{BrokerConfig, BrokerSettings};
use crate::metadata_cache::MetadataCache;
use crate::replica::manager::ReplicaManager;
use crate::replica::rules::Timing;

const BROKER_REGISTRATION_VERSION: i16 = 4;
/// The time between two warnings that the broker is not registered yet.
const REGISTRATION_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The minimum time between two heartbeats when the connection to the controller keeps closing.
const MIN_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
/// The minimum time between two regular heartbeats while the cluster tolerates slow nodes, which is an option
/// of a `dev` cluster. The value is Kafka's default heartbeat interval.
const LENIENT_HEARTBEAT: Duration = Duration::from_secs(2);

/// Why the broker was not registered.
#[derive(Debug, thiserror::Error)]
pub enum RegistrationError {
    /// The controller rejected the registration with an error that is not retriable.
    #[error("the controller refused the registration of broker {id}: {code:?} {name}")]
    Rejected {
        /// `node.id`.
        id: i32,
        /// The error code.
        code: i16,
        /// The name of the error.
        name: &'static str,
    },
    /// No controller responded within `initial.broker.registration.timeout.ms`.
    #[error("the broker was not registered within {0:?}: is a controller running?")]
    TimedOut(Duration),
}

/// A registered broker. This type does the IO and the waiting for the [`LifecycleRules`] state machine.
pub(crate) struct Lifecycle {
    channel: Arc<dyn ControllerChannel>,
    metadata: Arc<MetadataCache>,
    replicas: Arc<ReplicaManager>,
    node_id: i32,
    timing: Timing,
    rules: Mutex<LifecycleRules>,
    /// The start of the clock for `rules`, which gets all times as milliseconds since this instant.
    began: Instant,
    state: watch::Sender<BrokerState>,
    epoch: AtomicI64,
    accepted_heartbeats: AtomicU64,
    registered_at: AtomicI64,
    registration: BrokerRegistrationRequest,
    /// Notified when this broker has applied a metadata change that should be reported in an early heartbeat.
    applied: Notify,
    /// Cancelled when the controlled shutdown begins. From then on, the broker does not request to be
    /// unfenced.
    leaving: CancellationToken,
}

impl Lifecycle {
    /// Registers the broker. `previous_epoch` is the epoch of the last clean shutdown, or -1 after a crash.
    pub(crate) async fn register(
        config: &BrokerConfig,
        settings: &BrokerSettings,
        channel: Arc<dyn ControllerChannel>,
        metadata: Arc<MetadataCache>,
        replicas: Arc<ReplicaManager>,
        previous_epoch: i64,
    ) -> Result<Self, RegistrationError> {
        let id = config.node_id;
        let lifecycle = Self {
            channel,
            metadata,
            replicas,
            node_id: id,
            timing: Timing {
                session_ms: settings.broker_session_timeout_ms.into(),
                heartbeat_interval_ms: settings.broker_heartbeat_interval_ms.into(),
                fetch_wait_ms: settings.replica_fetch_wait_max_ms.into(),
            },
            rules: Mutex::new(LifecycleRules::new(id, settings, previous_epoch, 0)),
            began: Instant::now(),
            state: watch::Sender::new(BrokerState::Registering),
            epoch: AtomicI64::new(-1),
            accepted_heartbeats: AtomicU64::new(0),
            registered_at: AtomicI64::new(-1),
            registration: registration(config),
            applied: Notify::new(),
            leaving: CancellationToken::new(),
        };

        // The state machine runs until the registration has succeeded or failed permanently.
        match lifecycle.drive(LifecycleInput::Tick).await {
            BrokerState::Failed(Some(code)) => {
                Err(RegistrationError::Rejected { id, code: code.code(), name: code.name() })
            }
            BrokerState::Failed(None) => Err(RegistrationError::TimedOut(millis(
                settings.initial_broker_registration_timeout_ms.into(),
            ))),
            _ => Ok(lifecycle),
        }
    }

    /// The metadata offset of the registration.
    pub(crate) fn registered_at(&self) -> i64 {
        self.registered_at.load(Ordering::Relaxed)
    }

    /// How long a client's request waits for the controller before it gets a retriable error.
    pub(crate) fn request_wait(&self) -> Duration {
        self.metadata.leniency.request_wait()
    }

    /// The epoch of the registration.
    pub(crate) fn epoch(&self) -> i64 {
        self.epoch.load(Ordering::Acquire)
    }

    /// Like [`Lifecycle::epoch`], but more current in ZooKeeper mode. There, the channel may register the
    /// broker again by itself, and `epoch` changes only after the next heartbeat.
    pub(crate) fn newest_epoch(&self) -> i64 {
        self.channel.registered_epoch().unwrap_or_else(|| self.epoch())
    }

    /// The number of heartbeats that the controller has accepted. An increase shows that the controller is
    /// reachable.
    pub(crate) fn accepted_heartbeats(&self) -> u64 {
        self.accepted_heartbeats.load(Ordering::Relaxed)
    }

    /// Waits until the broker is unfenced, and its metadata shows that.
    pub(crate) async fn unfenced(&self) {
        self.wait_for(BrokerState::Running).await;
        self.metadata.wait_until(|image| is_live(image, self.node_id)).await;
    }

    /// Triggers an early heartbeat, which reports the applied metadata offset to the controller. A client
    /// that creates a topic gets its response only once every broker has reported that it knows the topic, so
    /// an early report shortens that wait.
    pub(crate) fn notify_applied(&self) {
        self.applied.notify_one();
    }

    /// Sends heartbeats until `cancel` is cancelled or the controlled shutdown has ended. The broker must
    /// already have applied the metadata up to its registration.
    pub(crate) async fn keep_alive(&self, cancel: CancellationToken) {
        cancel.run_until_cancelled(self.drive(LifecycleInput::CaughtUp)).await;
        self.state.send_replace(BrokerState::ShuttingDown);
    }

    /// Performs a controlled shutdown: waits, with a timeout, until the controller has moved this broker's
    /// leaderships to other brokers.
    pub(crate) async fn shut_down(&self) {
        self.leaving.cancel();
        self.wait_for(BrokerState::ShuttingDown).await;
    }

    /// Whether the controlled shutdown has begun.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.is_cancelled()
    }

    /// Logs a warning if `delta` fences this broker while it is running.
    pub(crate) fn report_fencing(&self, delta: &MetadataDelta) {
        let id = self.node_id;
        let (Some(before), Some(after)) =
            (delta.before().cluster.broker(id), delta.after().cluster.broker(id))
        else {
            return;
        };
        let is_running = *self.state.borrow() == BrokerState::Running && before.epoch == self.epoch();
        if !is_running || before.fenced || !delta.changes.brokers.contains(&id) {
            return;
        }

        // After an outage, one delta may fence the broker and unfence it again. The delta then lists the
        // broker as changed, although its registration is the same as before.
        if after.fenced || after == before {
            let silent_ms = self.rules.lock().recent_silence_ms(self.now_ms());
            tracing::warn!(
                "The controller has fenced broker {id}, whose heartbeats had no response for {silent_ms} ms. If the \
                 network or this host has such pauses, raise broker.session.timeout.ms on the controllers"
            );
        }
    }

    fn now_ms(&self) -> i64 {
        i64::try_from(self.began.elapsed().as_millis()).unwrap_or(i64::MAX)
    }

    async fn wait_for(&self, target: BrokerState) {
        // The sender lives as long as `self`.
        let _ = self.state.subscribe().wait_for(|state| *state == target).await;
    }

    /// Runs the state machine and sends its requests. Returns the broker's state once that state is final, or
    /// once the broker has to wait for its metadata to catch up.
    async fn drive(&self, mut input: LifecycleInput) -> BrokerState {
        let mut dir_failures = self.replicas.dir_failures();
        loop {
            // Pass the input to the state machine, and publish the resulting epoch and state.
            let now_ms = self.now_ms();
            let (request, state, deadline) = {
                let mut rules = self.rules.lock();
                let request = rules.step(input, now_ms);
                self.epoch.store(rules.epoch(), Ordering::Release);
                (request, rules.state(), rules.next_deadline())
            };
            self.state.send_replace(state);
            if request.is_none() && deadline.is_none() {
                return state;
            }

            // Send the request, if any, and wait for the next input. A request in flight is abandoned only
            // when the controlled shutdown begins or times out. Its response is not needed in either case.
            let sends_heartbeats = matches!(state, BrokerState::Fenced | BrokerState::Running);
            input = tokio::select! {
                () = self.leaving.cancelled(), if sends_heartbeats => LifecycleInput::ShutDown { replicas: self.replicas.all().len() },
                Some(response) = self.call(request) => response,
                () = self.sleep_until(deadline, state) => LifecycleInput::Tick,
                () = self.heartbeat_needed(&mut dir_failures), if sends_heartbeats && request.is_none() => LifecycleInput::HeartbeatNow,
            };
        }
    }

    async fn sleep_until(&self, deadline_ms: Option<i64>, state: BrokerState) {
        let Some(deadline_ms) = deadline_ms else { return std::future::pending().await };
        let due = tokio::time::sleep_until(self.began + millis(deadline_ms));
        if state != BrokerState::Running {
            return due.await;
        }

        // While the controller tolerates slow nodes, it treats an open connection as a heartbeat. So an idle
        // cluster can send fewer heartbeats.
        tokio::join!(due, self.metadata.leniency.sleep_while_waiting_for_slow_nodes(LENIENT_HEARTBEAT));
    }

    /// Completes when an extra heartbeat is needed: a log directory has failed, an applied metadata change
    /// must be reported, or the controller or the connection has changed. In the last case, the heartbeat
    /// keeps the controller from treating the broker as dead.
    async fn heartbeat_needed<T>(&self, dir_failures: &mut watch::Receiver<T>) {
        let connection_lost = async {
            tokio::time::sleep(MIN_HEARTBEAT_INTERVAL).await;
            self.channel.connection_lost().await;
        };
        tokio::select! {
            _ = dir_failures.changed() => {}
            () = self.applied.notified() => {}
            () = connection_lost => {}
        }
    }

    async fn call(&self, request: Option<LifecycleRequest>) -> Option<LifecycleInput> {
        let response = match request? {
            LifecycleRequest::Registration { previous_epoch } => self.send_registration(previous_epoch).await,
            LifecycleRequest::Heartbeat { want_shut_down } => self.send_heartbeat(want_shut_down).await,
        };
        Some(response.unwrap_or_else(|error| LifecycleInput::NoResponse(error.to_string())))
    }

    async fn send_registration(&self, previous_epoch: i64) -> Result<LifecycleInput, CallError> {
        let request = self.registration.clone().with_log_dirs(online_dirs(&self.replicas));
        let request = request.with_previous_broker_epoch(previous_epoch);
        let (client_id, version) = (self.node_id.to_string(), BROKER_REGISTRATION_VERSION);
        let (response, committed_offset) =
            send(&*self.channel, Origin::Broker, version, &client_id, &request).await?;

        // Store the metadata offset of the registration. `committed_offset` is that offset, but it is not
        // available if the controller is on another node. The broker epoch is that offset too, so take the
        // higher of the two values.
        self.registered_at.store(committed_offset.max(response.broker_epoch), Ordering::Relaxed);
        Ok(LifecycleInput::Registration(response))
    }

    async fn send_heartbeat(&self, want_shut_down: bool) -> Result<LifecycleInput, CallError> {
        let request = heartbeat(self.node_id, self.epoch(), &self.metadata, want_shut_down)
            .with_offline_log_dirs(self.replicas.offline_dirs())
            .with_cordoned_log_dirs(Some(self.replicas.cordoned_dirs()));

        // Send version 2 only if the metadata version supports cordoned directories, because every controller
        // is then known to accept it. Otherwise send version 1.
        let version =
            1 + i16::from(self.metadata.image().features.metadata_version().is_cordoned_log_dirs_supported());
        let client_id = self.node_id.to_string();
        let sent_ms = net::monotonic_ms();
        self.replicas.update_contact(|contact| contact.asked(sent_ms));
        let (response, _) = send(&*self.channel, Origin::Broker, version, &client_id, &request).await?;

        let is_accepted = response.error_code == 0 && !response.is_fenced;
        self.accepted_heartbeats.fetch_add(is_accepted.into(), Ordering::Relaxed);

        if is_accepted && self.metadata.rules.reaches_broker(request.broker_epoch) {
            let timing = self.timing();
            self.replicas.update_contact(|contact| contact.renewed(sent_ms, timing, net::monotonic_ms()));
        }

        // Include the epoch of this broker's newest known registration. If it is higher than the epoch in
        // use, the state machine knows that this process's registration was replaced.
        let in_metadata = || self.metadata.image().cluster.broker(self.node_id).map(|known| known.epoch);
        Ok(LifecycleInput::Heartbeat(response, self.channel.registered_epoch().or_else(in_metadata)))
    }

    /// The timing that is in effect now.
    fn timing(&self) -> Timing {
        let mut timing = self.timing;
        timing.session_ms = self.channel.session_timeout_ms().unwrap_or(timing.session_ms);
        if self.metadata.leniency.waits_for_slow_nodes() {
            timing.heartbeat_interval_ms =
                timing.heartbeat_interval_ms.max(LENIENT_HEARTBEAT.as_millis() as i64);
        }
        timing
    }
}

/// Builds a heartbeat request without the log directory fields.
fn heartbeat(
    node_id: i32,
    epoch: i64,
    metadata: &MetadataCache,
    want_shut_down: bool,
) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(node_id))
        .with_broker_epoch(epoch)
        .with_current_metadata_offset(metadata.applied_offset())
        .with_want_fence(false)
        .with_want_shut_down(want_shut_down)
}

/// Periodically warns that the broker is not registered yet. Never returns.
pub(crate) async fn report_waiting(node_id: i32) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(REGISTRATION_LOG_INTERVAL).await;
        tracing::warn!(
            "Broker {node_id} is not registered yet. If the controllers are running, check their addresses, \
             and that both sides use the same protocol for them in listener.security.protocol.map"
        );
    }
}

fn is_live(image: &MetadataImage, node_id: i32) -> bool {
    image.cluster.broker(node_id).is_some_and(|broker| !broker.fenced)
}

/// Builds the fixed part of the registration request. The log directories and the previous epoch are added
/// for each attempt.
fn registration(config: &BrokerConfig) -> BrokerRegistrationRequest {
    let text = |s: &str| StrBytes::from_string(s.to_owned());
    let listeners = config
        .listeners
        .iter()
        .filter_map(|listener| {
            let (host, port) = listener.advertised.as_ref()?;
            let known =
                Listener::default().with_name(text(&listener.name)).with_host(text(host)).with_port(*port);
            Some(known.with_security_protocol(listener.security_protocol))
        })
        .collect();

    let supported = features::FEATURES
        .iter()
        .map(|feature| {
            Feature::default()
                .with_name(StrBytes::from_static_str(feature.name))
                .with_min_supported_version(feature.min)
                .with_max_supported_version(feature.max)
        })
        .collect();

    BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(config.node_id))
        .with_cluster_id(text(&config.cluster_id))
        .with_incarnation_id(config.incarnation_id)
        .with_listeners(listeners)
        .with_features(supported)
        .with_rack(config.rack.as_deref().map(text))
}

fn online_dirs(replicas: &ReplicaManager) -> Vec<Uuid> {
    replicas.dirs().iter().filter(|dir| !dir.is_offline()).map(|dir| dir.id).collect()
}
