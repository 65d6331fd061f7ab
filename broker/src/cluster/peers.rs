//! A pool of connections to the other brokers. Transaction verification, share state, dead-letter queues and
//! high watermark fetches each have their own pool.

use std::collections::HashMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use coordinator::partition_for;
use net::client::{ClientError, ClientLimits, ClientSecurity, Connection};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::clock::millis;
use crate::config::{BrokerSettings, PeerIdentity};
use crate::metadata_cache::MetadataCache;

/// The maximum number of requests in flight to each broker.
const MAX_IN_FLIGHT_PER_BROKER: usize = 8;

/// A connection pool.
pub(crate) struct Peers {
    pub(crate) node_id: i32,
    client_id: String,
    security: ClientSecurity,
    settings: Arc<ArcSwap<BrokerSettings>>,
    metadata: Arc<MetadataCache>,
    pools: Mutex<HashMap<i32, Arc<BrokerPool>>>,
}

/// The connections to one broker. Each carries one request at a time, because a request may wait for replicas
/// to write to disk, and would delay those behind it.
struct BrokerPool {
    permits: Arc<Semaphore>,
    idle: Mutex<Vec<Connection>>,
}

/// A connection that is borrowed from the pool for one request.
pub(crate) struct Peer {
    pub(crate) connection: Connection,
    pool: Arc<BrokerPool>,
    _permit: OwnedSemaphorePermit,
}

impl Peer {
    /// Returns the connection to the pool. Call this only after the response has arrived.
    pub(crate) fn release(self) {
        self.pool.idle.lock().push(self.connection);
    }
}

impl Peers {
    /// Creates an empty pool. `purpose` is appended to the client id of its connections.
    pub(crate) fn new(
        me: PeerIdentity,
        purpose: &str,
        settings: Arc<ArcSwap<BrokerSettings>>,
        metadata: Arc<MetadataCache>,
    ) -> Self {
        let client_id = format!("broker-{}-{purpose}", me.node_id);
        Self {
            node_id: me.node_id,
            client_id,
            security: me.security,
            settings,
            metadata,
            pools: Mutex::default(),
        }
    }

    /// Takes an idle connection to a broker, or opens a new one. Waits while too many requests are in flight.
    pub(crate) async fn acquire(&self, broker: i32) -> Result<Peer, ClientError> {
        let new = || {
            Arc::new(BrokerPool {
                permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT_PER_BROKER)),
                idle: Mutex::default(),
            })
        };
        let pool = self.pools.lock().entry(broker).or_insert_with(new).clone();
        let permit = pool.permits.clone().acquire_owned().await.map_err(|_| ClientError::Disconnected)?;

        let idle = pool.idle.lock().pop().filter(Connection::is_open);
        let connection = match idle {
            Some(connection) => connection,
            None => self.connect(broker).await?,
        };
        Ok(Peer { connection, pool, _permit: permit })
    }

    /// Waits for a broker's response. Fails early if the broker leaves the cluster.
    pub(crate) async fn while_alive<T>(
        &self,
        broker: i32,
        response: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        let response = tokio::select! {
            response = response => response,
            () = self.metadata.wait_until_fenced(broker) => Err(ClientError::Disconnected),
        };

        // After a timeout, close the idle connections to this broker too. They may be dead as well, and a
        // request that used a dead connection would have to wait for its whole timeout.
        if matches!(response, Err(ClientError::TimedOut))
            && let Some(pool) = self.pools.lock().get(&broker)
        {
            pool.idle.lock().clear();
        }
        response
    }

    /// The live broker that leads the partition of `key` in a coordinator's topic.
    pub(crate) fn coordinator(&self, topic: &str, key: &str) -> Option<i32> {
        let image = self.metadata.image();
        let topic = image.topics.by_name(topic)?;
        let partition = partition_for(key, i32::try_from(topic.partitions.len()).ok()?);
        let leader = topic.partition(partition)?.leader;
        MetadataCache::alive(&image).any(|broker| broker.id == leader).then_some(leader)
    }

    async fn connect(&self, broker: i32) -> Result<Connection, ClientError> {
        let endpoints = self.metadata.inter_broker_endpoints(&[broker]);
        let endpoint = endpoints.first().ok_or(ClientError::Disconnected)?;
        let limits = connection_limits(self.client_id.clone(), &self.security, &self.settings.load());
        let port = u16::try_from(endpoint.port).map_err(|_| ClientError::Disconnected)?;
        Connection::open_to_peer(format!("Broker {broker}"), &endpoint.host, port, Arc::new(limits)).await
    }
}

/// The limits of a connection to another broker.
pub(crate) fn connection_limits(
    client_id: String,
    security: &ClientSecurity,
    settings: &BrokerSettings,
) -> ClientLimits {
    let initial_ms = settings.socket_connection_setup_timeout_ms;
    let max_ms = settings.socket_connection_setup_timeout_max_ms;
    ClientLimits {
        client_id,
        request_timeout: millis(settings.request_timeout_ms.into()),
        security: security.clone(),
        ..ClientLimits::with_setup_timeouts(initial_ms, max_ms)
    }
}
