//! Counts each broker's connections to this controller, and reports when the last one closes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;

/// The capacity of the queue of brokers that must be probed because their last connection has closed. While
/// the queue is full, a closed connection does not trigger a probe.
const HINTS_MAX: usize = 256;

/// The connections on which brokers send their heartbeats to this controller.
#[derive(Debug)]
pub(crate) struct BrokerConnections {
    open: Mutex<BTreeMap<i32, usize>>,
    ended: mpsc::Sender<i32>,
}

impl BrokerConnections {
    /// Starts without connections. The receiver gets the id of every broker whose last connection ended.
    pub(crate) fn new() -> (Arc<Self>, mpsc::Receiver<i32>) {
        let (ended, hints) = mpsc::channel(HINTS_MAX);
        (Arc::new(Self { open: Mutex::default(), ended }), hints)
    }

    /// Whether the broker has an open heartbeat connection.
    pub(crate) fn has(&self, broker: i32) -> bool {
        self.open.lock().contains_key(&broker)
    }

    /// Asks the controller to probe the broker. If the queue is full, this is skipped, which at worst delays
    /// the fencing of a dead broker.
    pub(crate) fn request_probe(&self, broker: i32) {
        let _ = self.ended.try_send(broker);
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
            self.all.request_probe(self.broker);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controller_is_notified_only_when_the_last_connection_of_a_broker_closes() {
        let (connections, mut hints) = BrokerConnections::new();
        let first = BrokerConnection::new(&connections, 3);
        let second = BrokerConnection::new(&connections, 3);
        drop(first);
        assert!(connections.has(3) && hints.try_recv().is_err());
        drop(second);
        assert!(!connections.has(3));
        assert_eq!(hints.try_recv(), Ok(3));
    }
}
