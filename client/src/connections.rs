//! One connection to each node, opened when it is first needed.
//!
//! Concurrent callers share one connection attempt, which continues if they are cancelled. A broken
//! connection is replaced by the next call. Brokers respond in request order, so a request that may block for
//! long needs its own connections.

pub(crate) mod health;
pub(crate) mod mismatch;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;
use net::client::{ClientLimits, ClientSecurity, Connection, Connector};
use parking_lot::Mutex;

use self::health::Health;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::retry;

/// The open connections by address.
#[derive(Debug)]
pub(crate) struct Connections {
    limits: Arc<ClientLimits>,
    local_addresses: BTreeMap<i32, (String, u16)>,
    connectors: Mutex<HashMap<(String, u16), Arc<Connector>>>,
    /// Where to report failures. `None` for connections that only probe a node.
    health: Option<Arc<Health>>,
}

impl Connections {
    pub(crate) fn new(config: &Config, security: ClientSecurity) -> Self {
        let limits = ClientLimits {
            client_id: config.client_id.clone(),
            connect_timeout: config.socket_connection_setup_timeout,
            request_timeout: config.request_timeout,
            // Response sizes grow with the cluster and with `fetch.max.bytes`, so allow the maximum. Memory
            // is allocated only for bytes that actually arrive.
            response_bytes: i32::MAX as usize,
            honors_throttle: true,
            security,
            ..ClientLimits::default()
        };
        let local_addresses = config.local_addresses.clone();
        Self { limits: Arc::new(limits), local_addresses, connectors: Mutex::default(), health: None }
    }

    pub(crate) fn reporting_to(self, health: Arc<Health>) -> Self {
        Self { health: Some(health), ..self }
    }

    /// Makes timeouts count from the last byte received, so that a large response on a slow link is no silence.
    pub(crate) fn waiting_while_receiving(self) -> Self {
        let limits = ClientLimits { waits_while_receiving: true, ..(*self.limits).clone() };
        Self { limits: Arc::new(limits), ..self }
    }

    /// Returns the open connection to this node, connecting first if necessary.
    pub(crate) fn to<'a>(&'a self, node: &'a Arc<Node>) -> BoxFuture<'a, Result<Connection>> {
        Box::pin(async move {
            let address = (node.host.clone(), node.port);
            let new = || Arc::new(Connector::new(self.limits.clone()));
            let connector = self.connectors.lock().entry(address).or_insert_with(new).clone();

            let start = Instant::now();
            let local = self.local_addresses.get(&node.id);
            let (host, port) = local.map_or((&node.host, node.port), |(host, port)| (host, *port));
            let opened = connector.connection(host, port).await;
            let opened = opened.map_err(|error| Error::connection(node, error));
            opened.inspect_err(|error| {
                retry::log_failed_connection(node, error, start.elapsed());
                self.health.iter().for_each(|health| health.cannot_connect(node, error, Instant::now()));
            })
        })
    }

    /// Whether there is an open connection to this node.
    pub(crate) fn has(&self, node: &Node) -> bool {
        let connectors = self.connectors.lock();
        connectors.get(&(node.host.clone(), node.port)).is_some_and(|connector| connector.current().is_some())
    }
}
