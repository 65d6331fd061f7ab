//! One connection to each node, opened when it is first needed.
//!
//! Concurrent callers share one connection attempt. A broken connection is replaced by the next call. Brokers
//! respond in request order, so a request that may block for long needs its own connections.

pub(crate) mod mismatch;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use net::client::{ClientLimits, ClientSecurity, Connection};
use parking_lot::Mutex;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::retry;

/// The open connections by address.
#[derive(Debug)]
pub(crate) struct Connections {
    limits: Arc<ClientLimits>,
    slots: Mutex<HashMap<(String, u16), Slot>>,
}

type Slot = Arc<tokio::sync::Mutex<Option<Connection>>>;

impl Connections {
    pub(crate) fn new(config: &Config, security: ClientSecurity) -> Self {
        let limits = ClientLimits {
            client_id: config.client_id.clone(),
            connect_timeout: config.socket_connection_setup_timeout,
            request_timeout: config.request_timeout,
            // Response sizes grow with the cluster and with `fetch.max.bytes`, so allow the maximum. Memory
            // is allocated only for bytes that actually arrive.
            response_bytes: i32::MAX as usize,
            security,
        };
        Self { limits: Arc::new(limits), slots: Mutex::default() }
    }

    /// Returns the open connection to this node, connecting first if necessary.
    pub(crate) async fn to(&self, node: &Arc<Node>) -> Result<Connection> {
        let slot = self.slots.lock().entry((node.host.clone(), node.port)).or_default().clone();
        let mut slot = slot.lock().await;
        if let Some(open) = slot.as_ref().filter(|connection| connection.is_open()) {
            return Ok(open.clone());
        }

        let start = Instant::now();
        let opened = Connection::open(&node.host, node.port, self.limits.clone()).await;
        let opened = opened.map_err(|error| Error::connection(node, error));
        let opened =
            opened.inspect_err(|error| retry::log_failed_connection(node, error, start.elapsed()))?;
        Ok(slot.insert(opened).clone())
    }

    /// Whether there is an open connection to this node.
    pub(crate) fn has(&self, node: &Node) -> bool {
        let slots = self.slots.lock();
        let slot = slots.get(&(node.host.clone(), node.port));
        let open =
            |slot: &Slot| slot.try_lock().is_ok_and(|slot| slot.as_ref().is_some_and(Connection::is_open));
        slot.is_some_and(open)
    }
}
