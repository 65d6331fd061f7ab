//! A broker's own ZooKeeper session: its registration, and the znodes that it reads.
//!
//! ```text
//!   connect ─▶ cluster id, broker id ─▶ is another process this broker? ─▶ follow the configurations ─▶ register
//! ```
//!
//! Three tasks run until shutdown. One maintains the session, one follows configuration changes, and one
//! watches the registration and recreates it if it disappears.
//!
//! The broker epoch is the czxid of `/brokers/ids/N`. The node uses a separate session for the controller
//! election ([`crate::store::zookeeper`]), so it can lose one of its two sessions and keep the other.

mod configs;
mod lifelines;
mod missing_logs;
mod registration;
#[cfg(test)]
mod tests;
pub(crate) mod writer;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use metadata::MetadataImage;
use metadata::change_log::Author;
use metadata::image::Endpoint;
use metadata::zookeeper::znode::{BrokerZnode, ClusterIdZnode, LogDirEventZnode};
use metadata::zookeeper::{OpError, Znode};
use net::LogPause;
use parking_lot::Mutex;
use protocol::records::Record;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use zookeeper::client::{Client, CreateMode, Error, State};

use self::configs::Settings;
use self::registration::{Registered, check_predecessor, register, replace, watch_own};
use crate::metrics::zookeeper_session::SessionHealth;
use crate::store::zookeeper::session::writer::WriteError;
use crate::store::zookeeper::session::{Ensemble, REJECTION_BACKOFF, RETRY_BACKOFF, Sessions, close, create};

pub use self::missing_logs::{DIRECTORIES_PATH, MissingLogs};
pub use self::registration::RegistrationError;

/// The current state of some znodes, by path. `None` means that the znode does not exist.
pub type Znodes = Vec<(String, Option<Znode>)>;

/// A callback that applies changed znodes to the broker's metadata. It returns the offset that the change got
/// in that metadata.
pub type Observer = Arc<dyn Fn(Znodes) -> i64 + Send + Sync>;

/// A callback that returns the broker's current metadata.
pub type Known = Arc<dyn Fn() -> MetadataImage + Send + Sync>;

/// Why a starting broker cannot use ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Unusable {
    #[error(
        "Timed out waiting for connection to ZooKeeper at {connect} within {timeout:?}. Check zookeeper.connect, or \
         raise zookeeper.connection.timeout.ms"
    )]
    TimedOut { connect: String, timeout: Duration },
    #[error("ZooKeeper at {connect} cannot be used: {reason}")]
    Rejected { connect: String, reason: String },
}

/// This broker as a member of a cluster in ZooKeeper. Clones share the session.
#[derive(Clone)]
pub struct ZkBroker {
    shared: Arc<Shared>,
}

struct Shared {
    sessions: Sessions,
    /// `None` after [`ZkBroker::close`].
    client: watch::Sender<Option<Client>>,
    health: Arc<SessionHealth>,
    /// If a previous process with this broker id was found to be dead, the broker epoch of its registration.
    ended: OnceLock<i64>,
    /// The registration that this process maintains.
    registered: OnceLock<Registered>,
    stored_addresses: watch::Sender<Option<Vec<Endpoint>>>,
    /// The epoch of the newest registration; -1 before the first.
    epoch: watch::Sender<i64>,
    /// The offset up to which this broker has applied the local controller's records. It advances only while
    /// this node is the active controller.
    applied_offset: watch::Sender<i64>,
    settings: OnceLock<Settings>,
    tasks: Mutex<Vec<AbortOnDropHandle<()>>>,
    warned: LogPause,
}

impl ZkBroker {
    /// Connects within the given timeout. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// No server accepts this broker.
    pub async fn connect(ensemble: Ensemble, timeout: Duration) -> Result<Self, Unusable> {
        let sessions = Sessions::new(ensemble.clone());
        let connected = tokio::time::timeout(timeout, sessions.connect(&mut None)).await;
        let client = connected.map_err(|_| match sessions.last_rejection() {
            Some(reason) => Unusable::Rejected { connect: ensemble.connect, reason },
            None => Unusable::TimedOut { connect: ensemble.connect, timeout },
        })?;

        let shared = Shared {
            sessions,
            health: Arc::new(SessionHealth::new(client.session().timeout)),
            client: watch::Sender::new(Some(client.clone())),
            ended: OnceLock::new(),
            registered: OnceLock::new(),
            stored_addresses: watch::Sender::new(None),
            epoch: watch::Sender::new(-1),
            applied_offset: watch::Sender::new(-1),
            settings: OnceLock::new(),
            tasks: Mutex::default(),
            warned: LogPause::default(),
        };

        let member = Self { shared: Arc::new(shared) };
        member.spawn(member.clone().keep_session(client));
        Ok(member)
    }

    /// The factory for further sessions with this cluster's ZooKeeper.
    pub(crate) fn sessions(&self) -> Sessions {
        self.shared.sessions.clone()
    }

    /// The state of this broker's ZooKeeper session, for metrics.
    pub(crate) fn health(&self) -> Arc<SessionHealth> {
        Arc::clone(&self.shared.health)
    }

    /// The offset up to which this broker has applied the local controller's records. It advances only while
    /// this node is the active controller.
    pub(crate) fn applied_offset(&self) -> watch::Sender<i64> {
        self.shared.applied_offset.clone()
    }

    /// Reads the cluster id. If ZooKeeper has none yet, `proposal` is written first. From then on, every new
    /// session of this node must find the same id.
    ///
    /// # Errors
    /// An ACL forbids it, or the znode cannot be read.
    pub async fn cluster_id(&self, proposal: &str) -> Result<String, Unusable> {
        let first = &ClusterIdZnode(proposal.to_owned()).encode();
        let data = self.retry_unless_rejected(|client| async move {
            if client.exists(ClusterIdZnode::PATH).await?.is_none() {
                create(&client, "/cluster", b"").await?;
                create(&client, ClusterIdZnode::PATH, first).await?;
            }
            client.get_data(ClusterIdZnode::PATH).await
        });

        let (data, _) = data.await?;
        let ClusterIdZnode(id) = ClusterIdZnode::decode(&data).map_err(|error| Unusable::Rejected {
            connect: self.shared.sessions.ensemble.connect.clone(),
            reason: format!(
                "the znode /cluster/id cannot be read ({error}). Set it to {{\"version\":\"1\",\"id\":\"ID\"}}, with \
                 the cluster.id from a broker's meta.properties"
            ),
        })?;
        Ok(self.shared.sessions.belong_to(id).to_owned())
    }

    /// The next number of the sequence for generated broker ids, starting at 1.
    ///
    /// # Errors
    /// An ACL forbids it.
    pub async fn next_number(&self) -> Result<i32, Unusable> {
        let increment = |client: Client| async move { client.set_data("/brokers/seqid", b"", None).await };
        Ok(self.retry_unless_rejected(increment).await?.version)
    }

    /// The addresses of the registered brokers other than `id`.
    pub(crate) async fn other_endpoints(&self, id: i32) -> Vec<Endpoint> {
        let (ids, _) = self.retry(|client| async move { client.get_children("/brokers/ids").await }).await;
        let others = ids.iter().filter_map(|other| other.parse().ok()).filter(|other| *other != id);

        let znodes = self.read(others.map(BrokerZnode::path).collect()).await;
        let brokers = znodes.into_iter().filter_map(|(_, znode)| BrokerZnode::decode(&znode?.data).ok());
        brokers.flat_map(|broker| broker.listeners).collect()
    }

    /// Whether ZooKeeper confirms that this process is registered as broker `id`.
    pub(crate) async fn is_registered(&self, id: i32) -> bool {
        let Ok(client) = self.client_now() else { return false };

        // A server that has lost its quorum still answers reads for a while, but not a sync.
        if client.sync().await.is_err() {
            return false;
        }
        let registration = client.exists(&BrokerZnode::path(id)).await;
        registration.ok().flatten().is_some_and(|stat| stat.czxid == *self.shared.epoch.borrow())
    }

    /// The session timeout that ZooKeeper has granted. `None` while there is no session.
    pub(crate) fn session_timeout(&self) -> Option<Duration> {
        Some(self.client_now().ok()?.session().timeout)
    }

    /// Reads znodes. This waits until ZooKeeper responds.
    pub async fn read(&self, paths: Vec<String>) -> Znodes {
        self.retry(|client| configs::read_newest(client, paths.clone())).await
    }

    /// Sets the data of a znode, and creates it and its parents if they are missing. This tries only once.
    ///
    /// # Errors
    /// ZooKeeper refuses it, or the connection has ended.
    pub async fn write(&self, path: &str, data: &[u8]) -> Result<(), Error> {
        let client = self.client().await;
        match client.set_data(path, data, None).await {
            Err(Error::NoNode) => {}
            set => return set.map(drop),
        }

        for (end, _) in path.match_indices('/').skip(1) {
            create(&client, &path[..end], b"").await?;
        }
        // Another writer may have created the znode in the meantime.
        match client.create(path, data, CreateMode::Persistent).await {
            Err(Error::NodeExists) => client.set_data(path, data, None).await.map(drop),
            created => created.map(drop),
        }
    }

    /// Checks that no other live process is registered with this broker id. The check probes the registered
    /// addresses, so it must run before this process starts listening.
    ///
    /// # Errors
    /// The other process is alive.
    pub(crate) async fn check_predecessor(&self, id: i32) -> Result<(), RegistrationError> {
        let ended = self.retry(|client| async move { check_predecessor(&client, id).await }).await?;
        if let Some(epoch) = ended {
            self.shared.ended.get_or_init(|| epoch);
        }
        Ok(())
    }

    /// Registers this broker, and keeps it registered. Returns the broker epoch.
    ///
    /// # Errors
    /// Another broker has this id, or one of these addresses.
    pub async fn register(&self, id: i32, znode: BrokerZnode) -> Result<i64, RegistrationError> {
        let own = Registered { id, znode, stored: self.shared.stored_addresses.subscribe() };
        let epoch = register(&self.client_now()?, &own, self.shared.ended.get().copied()).await?;

        self.on_registered(epoch);
        if self.shared.registered.set(own.clone()).is_ok() {
            self.spawn(self.clone().keep_registered(own));
        }
        Ok(epoch)
    }

    /// Addresses that are sent here replace those of [`ZkBroker::register`], now and in later registrations.
    pub fn stored_addresses(&self) -> watch::Sender<Option<Vec<Endpoint>>> {
        self.shared.stored_addresses.clone()
    }

    /// Registers this broker with a new epoch, as if its process had restarted.
    pub(crate) async fn register_anew(&self) -> Result<(), Error> {
        let Some(own) = self.shared.registered.get() else { return Ok(()) };
        let id = own.id;
        let epoch = replace(&self.client_now()?, own).await?;
        tracing::warn!(
            "Broker {id} lacks records that other replicas have, so it is giving up leadership. It has \
             registered again: epoch {epoch}"
        );
        self.on_registered(epoch);
        Ok(())
    }

    /// The epoch of the newest registration; -1 before the first.
    pub fn epoch(&self) -> watch::Receiver<i64> {
        self.shared.epoch.subscribe()
    }

    /// Tells the controller that a log directory of this broker has failed.
    pub async fn log_dir_failed(&self, broker: i32) {
        let event = &LogDirEventZnode(broker).encode();
        self.retry(|client| async move {
            client.create(LogDirEventZnode::PATH, event, CreateMode::PersistentSequential).await
        })
        .await;
    }

    /// Makes a change that a broker writes to ZooKeeper itself, such as a configuration change. Reads the
    /// znodes at `paths`, calls `decide` on the result, writes the records, and applies them to this broker's
    /// metadata.
    ///
    /// Retries until ZooKeeper accepts the change or rejects it permanently. Returns the response from
    /// `decide`, and the offset of the change in the broker's metadata.
    pub(crate) async fn change<T>(
        &self,
        known: &Known,
        paths: &[String],
        author: &Author,
        decide: impl Fn(&MetadataImage) -> (Vec<Record>, T),
    ) -> Result<(T, i64), Error> {
        loop {
            let changed = writer::change(&self.client().await, known(), paths, author, &decide).await;
            match changed {
                Ok((response, paths)) => return Ok((response, self.refresh(&paths).await)),
                Err(WriteError::Client(error)) if error.is_permanent() => return Err(error),
                Err(WriteError::Rejected { error: OpError::NotEmpty, .. }) => return Err(Error::NotEmpty),
                // Another writer changed a znode first. Read the znodes again, and recompute the change.
                Err(WriteError::Rejected { .. }) => continue,
                Err(error) => tracing::debug!(%error, "Retrying a ZooKeeper request"),
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Reads the znodes at `paths` and applies their data to the broker's metadata immediately, without
    /// waiting for a change notification. Returns the offset that the update got in the broker's metadata.
    /// This waits until ZooKeeper responds.
    pub(crate) async fn refresh(&self, paths: &[String]) -> i64 {
        let Some(settings) = self.shared.settings.get() else { return -1 };
        self.retry(|client| settings.refresh(client, paths.to_vec())).await
    }

    /// Passes all current configurations, quotas, credentials and ACLs to `observe`, and returns. A
    /// background task then passes on every change until [`ZkBroker::close`].
    ///
    /// `update_lock` is a lock that keeps updates in order, so that an older version of a znode never
    /// overwrites a newer one. It is held from the start of each read until `observe` has applied the result.
    /// Any other code that reads znodes for the broker must hold this lock too.
    ///
    /// # Errors
    /// An ACL hides one of the znodes. Starting without it could let a client in, or lock one out.
    pub async fn follow(
        &self,
        observe: Observer,
        update_lock: Arc<tokio::sync::Mutex<()>>,
    ) -> Result<(), Unusable> {
        let settings = self.shared.settings.get_or_init(|| Settings::new(observe, update_lock)).clone();
        let mut following = self.retry_unless_rejected(|client| settings.begin(client, true)).await?;

        let member = self.clone();
        self.spawn(async move {
            loop {
                let Err(error) = settings.follow(following).await;
                tracing::debug!(%error, "Rereading the configurations from ZooKeeper");
                tokio::time::sleep(RETRY_BACKOFF).await;
                following = member.retry(|client| settings.begin(client, false)).await;
            }
        });
        Ok(())
    }

    /// Closes the session, so that the controller learns immediately that this broker is gone.
    pub async fn close(&self) {
        self.shared.tasks.lock().clear();
        if let Some(client) = self.shared.client.send_replace(None) {
            close(client).await;
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.shared.tasks.lock().push(AbortOnDropHandle::new(net::tasks::spawn(task)));
    }

    /// Tracks the connection state for metrics. When a client ends, replaces it with one that resumes the
    /// session or starts a new one.
    async fn keep_session(self, mut client: Client) {
        let Shared { sessions, health, .. } = &*self.shared;
        loop {
            let record_until_ended = |state: &State| {
                health.set_connected(*state == State::Connected, Instant::now());
                state.has_ended()
            };
            // An error also means that the client has ended.
            let _ = client.state().wait_for(record_until_ended).await;

            let next = sessions.connect(&mut Some(client.session().clone())).await;
            if next.session().id != client.session().id {
                health.has_expired();
            }
            client = next;
            self.shared
                .client
                .send_modify(|current| current.iter_mut().for_each(|current| *current = client.clone()));
        }
    }

    /// Watches the registration, and recreates it whenever it disappears. It never replaces another process's
    /// registration.
    async fn keep_registered(self, mut own: Registered) {
        let id = own.id;
        let warned = LogPause::default();
        loop {
            let client = self.client().await;
            let error = match watch_own(&client, &own).await {
                Ok(Some((epoch, watcher))) => {
                    self.on_registered(epoch);
                    tokio::select! {
                        _ = watcher.changed() => {}
                        _ = own.stored.changed() => {}
                    }
                    continue;
                }
                Ok(None) => {
                    self.shared.health.set_registered(false);
                    match self.register_again(&client, &own).await {
                        Ok(epoch) => {
                            tracing::warn!(
                                "The registration of broker {id} in ZooKeeper was gone. It has registered again: epoch {epoch}"
                            );
                            self.on_registered(epoch);
                            continue;
                        }
                        Err(error) => error,
                    }
                }
                Err(error) => error.to_string(),
            };

            if warned.is_over(Instant::now()) {
                tracing::warn!("Broker {id} may not be registered in ZooKeeper, retrying: {error}");
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Creates the registration again, along with any parent znodes that are missing. If ZooKeeper no longer
    /// has this cluster's id, this fails without writing anything.
    async fn register_again(&self, client: &Client, own: &Registered) -> Result<i64, String> {
        self.shared.sessions.create_parents(client).await.map_err(|error| error.to_string())?;
        register(client, own, None).await.map_err(|error| error.to_string())
    }

    fn on_registered(&self, epoch: i64) {
        self.shared.health.set_registered(true);
        // Two tasks can report an epoch concurrently, so keep the higher one.
        self.shared.epoch.send_modify(|known| *known = epoch.max(*known));
    }

    fn client_now(&self) -> Result<Client, Error> {
        self.shared.client.borrow().clone().ok_or(Error::SessionExpired)
    }

    /// Waits for a usable client. After [`ZkBroker::close`], this never completes.
    async fn client(&self) -> Client {
        let mut clients = self.shared.client.subscribe();
        loop {
            let client = clients.borrow_and_update().clone();
            if let Some(client) = client.filter(|client| !client.has_ended()) {
                return client;
            }
            // This cannot fail, because `self` owns the sender.
            let _ = clients.changed().await;
        }
    }

    /// Retries a request until it succeeds. If ZooKeeper rejects it, that takes an operator, for example to
    /// correct an ACL.
    async fn retry<T, F>(&self, request: impl Fn(Client) -> F) -> T
    where
        F: Future<Output = Result<T, Error>>,
    {
        loop {
            match self.retry_unless_rejected(&request).await {
                Ok(response) => return response,
                Err(error) if self.shared.warned.is_over(Instant::now()) => tracing::error!("{error}"),
                Err(_) => {}
            }
            tokio::time::sleep(REJECTION_BACKOFF).await;
        }
    }

    /// Retries a request while it fails for reasons that pass by themselves.
    async fn retry_unless_rejected<T, F>(&self, request: impl Fn(Client) -> F) -> Result<T, Unusable>
    where
        F: Future<Output = Result<T, Error>>,
    {
        loop {
            match request(self.client().await).await {
                Ok(response) => return Ok(response),
                Err(error) if error.is_permanent() => {
                    let connect = self.shared.sessions.ensemble.connect.clone();
                    return Err(Unusable::Rejected { connect, reason: error.to_string() });
                }
                Err(error) => tracing::debug!(%error, "Retrying a ZooKeeper request"),
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }
}
