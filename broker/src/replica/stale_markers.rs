//! Recognizes a transaction marker that its coordinator has given up on, and has sent again.
//!
//! With transaction protocol v1, all transactions of a producer have the same epoch. A marker that arrives
//! after its retry would therefore end the producer's next transaction, and the log cannot tell. The
//! connection can, because a coordinator abandons its connections when a request fails:
//!
//! - If the retry came to this broker, it came on a connection of a later generation.
//! - If it went to another leader, the marker's connection is older than this broker's leadership.
//!
//! A new connection is never stale, so a coordinator whose marker is wrongly refused succeeds with its retry.

use std::collections::HashMap;

use parking_lot::Mutex;

/// The client id with which the coordinator on broker `id` sends markers. Apache Kafka's has no generation,
/// because it keeps one connection at a time.
pub(crate) fn client_id(id: i32, generation: i64) -> String {
    format!("broker-{id}-txn-marker-sender-{generation}")
}

/// A connection from a transaction coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MarkerConnection {
    pub(crate) coordinator: i32,
    generation: i64,
    /// When this broker accepted it, on the monotonic clock.
    opened_ms: i64,
}

impl MarkerConnection {
    /// Returns `None` for any other client, such as a tool that aborts a hanging transaction.
    pub(crate) fn of(client_id: &str, opened_ms: i64) -> Option<Self> {
        let (coordinator, rest) = client_id.strip_prefix("broker-")?.split_once("-txn-marker-sender")?;
        let generation = rest.strip_prefix('-').map_or(Some(opened_ms), |number| number.parse().ok())?;
        Some(Self { coordinator: coordinator.parse().ok()?, generation, opened_ms })
    }

    /// Whether another broker may have written this connection's markers, before the leadership that began at
    /// `leads_since_ms`.
    pub(crate) fn predates(&self, leads_since_ms: i64) -> bool {
        self.opened_ms < leads_since_ms
    }
}

/// The first connection of each coordinator's latest generation.
#[derive(Default)]
pub(crate) struct MarkerConnections(Mutex<HashMap<i32, MarkerConnection>>);

impl MarkerConnections {
    /// Records a use of `connection`, and returns whether its coordinator has moved on to a later one.
    pub(crate) fn is_superseded(&self, connection: MarkerConnection) -> bool {
        let mut all = self.0.lock();
        let latest = all.entry(connection.coordinator).or_insert(connection);
        if connection.generation > latest.generation {
            *latest = connection;
        }
        connection.generation < latest.generation && connection.opened_ms <= latest.opened_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ours(generation: i64, opened_ms: i64) -> MarkerConnection {
        MarkerConnection::of(&client_id(1, generation), opened_ms).unwrap()
    }

    #[test]
    fn connections_of_one_generation_are_used_side_by_side_until_the_next() {
        let connections = MarkerConnections::default();
        assert!(![ours(7, 20), ours(7, 10)].into_iter().any(|one| connections.is_superseded(one)));

        assert!(!connections.is_superseded(ours(8, 30)));
        assert!(connections.is_superseded(ours(7, 20)));
        assert!(
            !connections.is_superseded(ours(2, 40)),
            "the coordinator has restarted with an earlier clock"
        );
    }

    #[test]
    fn each_connection_of_apache_kafka_supersedes_the_previous_one() {
        let connections = MarkerConnections::default();
        let opened_at = |ms| MarkerConnection::of("broker-1-txn-marker-sender", ms).unwrap();

        assert!(!connections.is_superseded(opened_at(10)) && !connections.is_superseded(opened_at(20)));
        assert!(connections.is_superseded(opened_at(10)));
        assert_eq!(MarkerConnection::of("adminclient-1", 10), None);
    }
}
