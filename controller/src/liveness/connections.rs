//! Counts each broker's connections to this controller, and reports when the last one closes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The connections on which brokers send their heartbeats to this controller.
#[derive(Debug, Default)]
pub(crate) struct BrokerConnections {
    open: Mutex<BTreeMap<i32, usize>>,
    last_closed: Notify,
}

impl BrokerConnections {
    /// Whether the broker has an open heartbeat connection.
    pub(crate) fn has(&self, broker: i32) -> bool {
        self.open.lock().contains_key(&broker)
    }

    /// Completes if the last connection of any broker has closed since this last completed.
    pub(crate) async fn last_closed(&self) {
        self.last_closed.notified().await;
    }
}

/// A connection on which a broker sends its heartbeats. Drop this when the connection ends.
#[derive(Debug)]
pub struct BrokerConnection {
    broker: i32,
    all: Arc<BrokerConnections>,
}

impl BrokerConnection {
    pub(crate) fn new(all: &Arc<BrokerConnections>, broker: i32) -> Self {
        *all.open.lock().entry(broker).or_insert(0) += 1;
        Self { broker, all: all.clone() }
    }

    /// Id of the broker.
    pub fn broker(&self) -> i32 {
        self.broker
    }
}

impl Drop for BrokerConnection {
    fn drop(&mut self) {
        let mut open = self.all.open.lock();
        let Some(count) = open.get_mut(&self.broker) else { return };
        *count -= 1;
        if *count == 0 {
            open.remove(&self.broker);
            self.all.last_closed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn controller_is_notified_only_when_the_last_connection_of_a_broker_closes() {
        let connections = Arc::new(BrokerConnections::default());
        let first = BrokerConnection::new(&connections, 3);
        let second = BrokerConnection::new(&connections, 3);
        drop(first);
        assert!(connections.has(3) && connections.last_closed().now_or_never().is_none());
        drop(second);
        assert!(!connections.has(3));
        assert!(connections.last_closed().now_or_never().is_some());
    }
}
