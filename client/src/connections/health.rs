//! Remembers which nodes have failed to respond, on any connection of a client. Requests for any node avoid
//! them, and the log mentions each at a limited rate. No IO.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use net::client::ClientError;
use parking_lot::Mutex;

use crate::error::Error;
use crate::node::Node;

/// The least time between two warnings about one address.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// After this many refreshes without news, another node is asked. A broker that is cut off from the
/// controller still responds, but never learns of a new leader.
const MAX_FRUITLESS_REFRESHES: u8 = 3;

#[derive(Debug, Default)]
pub(crate) struct Health(Mutex<HashMap<(String, u16), Record>>);

#[derive(Debug, Default)]
struct Record {
    /// The latest failure, unless the node has responded since.
    failed_at: Option<Instant>,
    warned_at: Option<Instant>,
    fruitless_refreshes: u8,
}

impl Health {
    pub(crate) fn cannot_connect(&self, node: &Node, error: &Error, now: Instant) {
        if self.failed(node, now) {
            tracing::warn!("cannot connect to {error}");
        }
    }

    /// Records a failed request, if the node has left it without a response.
    pub(crate) fn request_failed(&self, error: &Error, now: Instant) {
        if let Error::Connection { node, source } = error
            && matches!(**source, ClientError::TimedOut)
            && self.failed(node, now)
        {
            tracing::warn!("{node} has not responded within the request timeout");
        }
    }

    /// Records that a node is slow to respond, which is not worth a warning yet.
    pub(crate) fn is_slow(&self, node: &Node, now: Instant) {
        self.update(node, |record| record.failed_at = Some(now));
    }

    /// Records whether a node had news when it was asked for the leaders that the client could not find or
    /// reach.
    pub(crate) fn refreshed(&self, node: &Node, has_news: bool, now: Instant) {
        self.update(node, |record| {
            record.fruitless_refreshes = if has_news { 0 } else { record.fruitless_refreshes + 1 };
            if record.fruitless_refreshes == MAX_FRUITLESS_REFRESHES {
                (record.failed_at, record.fruitless_refreshes) = (Some(now), 0);
            }
        });
    }

    pub(crate) fn responded(&self, node: &Node) {
        if !self.0.lock().is_empty() {
            self.update(node, |record| record.failed_at = None);
        }
    }

    /// The best of these nodes: one that has not failed and is connected, or else any that has not failed, or
    /// else the one whose failure is the oldest.
    pub(crate) fn choose(
        &self,
        mut nodes: Vec<Arc<Node>>,
        is_connected: impl Fn(&Node) -> bool,
        random: u32,
    ) -> Option<Arc<Node>> {
        let records = self.0.lock();
        let failed_at = |node: &Node| records.get(&(node.host.clone(), node.port))?.failed_at;
        let oldest = nodes.iter().map(|node| failed_at(node)).min()?;
        nodes.retain(|node| failed_at(node) == oldest);

        let connected = nodes.iter().position(|node| is_connected(node));
        Some(nodes.swap_remove(connected.unwrap_or(random as usize % nodes.len())))
    }

    /// Returns whether a warning is due.
    fn failed(&self, node: &Node, now: Instant) -> bool {
        self.update(node, |record| {
            let is_due = record.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL);
            record.failed_at = Some(now);
            if is_due {
                record.warned_at = Some(now);
            }
            is_due
        })
    }

    fn update<T>(&self, node: &Node, change: impl FnOnce(&mut Record) -> T) -> T {
        change(self.0.lock().entry((node.host.clone(), node.port)).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: i32) -> Arc<Node> {
        Arc::new(Node { id, host: "kafka".to_owned(), port: id as u16, rack: None })
    }

    #[test]
    fn node_that_has_failed_is_avoided_even_if_it_is_connected() {
        let (health, start) = (Health::default(), Instant::now());
        let chosen = || health.choose(vec![node(1), node(2)], |node| node.id == 1, 1).unwrap().id;
        assert_eq!(chosen(), 1);

        health.is_slow(&node(1), start);
        assert_eq!(chosen(), 2);
        health.is_slow(&node(2), start + Duration::from_secs(1));
        assert_eq!(chosen(), 1);
        health.responded(&node(2));
        assert_eq!(chosen(), 2);
    }

    #[test]
    fn node_that_keeps_having_no_news_of_a_leader_is_avoided() {
        let health = Health::default();
        let chosen = [false, false, true, false, false, false].map(|has_news| {
            health.refreshed(&node(1), has_news, Instant::now());
            health.choose(vec![node(1), node(2)], |node| node.id == 1, 1).unwrap().id
        });
        assert_eq!(chosen, [1, 1, 1, 1, 1, 2]);
    }

    #[test]
    fn lasting_failure_is_logged_at_a_limited_rate() {
        let (health, start) = (Health::default(), Instant::now());
        let logged = (0..70).filter(|second| health.failed(&node(1), start + Duration::from_secs(*second)));
        assert_eq!(Vec::from_iter(logged), [0, 30, 60]);
    }
}
