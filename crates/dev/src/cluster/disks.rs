//! Simulates full, slow and failing disks.
//!
//! A fault affects all of a node's log directories, but never its metadata log. The broker encounters it at
//! its next read or write and handles it like a real disk error. A failed directory recovers only after a
//! restart.

use std::sync::Arc;

use hyper::Method;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Cluster;
use super::faults::DiskFaults;
use super::node_state::NodeState;
use super::nodes::NodePath;
use super::route::Route;
use crate::duration::Span;
use crate::problem::Problem;

/// A node's disk faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Disk {
    /// Whether writes fail. Reads keep working until the first write fails.
    pub full: bool,
    /// Whether reads and writes fail, which also prevents the node from starting.
    pub failing: bool,
    /// The latency added to every write.
    pub latency: Span,
}

impl Disk {
    fn in_words(self) -> String {
        let latency = self.latency.0;
        let slow = format!("slower by {} per write", humantime::format_duration(latency));
        let faults = [(self.full, "full"), (self.failing, "failing"), (!latency.is_zero(), slow.as_str())];
        let present = Vec::from_iter(faults.into_iter().filter_map(|(is_set, text)| is_set.then_some(text)));
        if present.is_empty() { "healthy".to_owned() } else { present.join(" and ") }
    }
}

/// The disk faults to inject or clear. Omitted fields are left unchanged.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskChange {
    /// Whether writes fail. Reads keep working until the first write fails.
    pub full: Option<bool>,
    /// Whether reads and writes fail, which also prevents the node from starting.
    pub failing: Option<bool>,
    /// The latency to add to every write. `0s` clears the fault.
    pub latency: Option<Span>,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(
            (Method::GET, "/v1/nodes/{node}/disk"),
            "Get a node's disk faults",
            |cluster, path: NodePath| async move { cluster.disk(path.node) },
        ),
        Route::with_body(
            (Method::PUT, "/v1/nodes/{node}/disk"),
            "Make a node's disk full, slow, failing or healthy",
            |cluster, path: NodePath, change: DiskChange| async move { cluster.set_disk(path.node, change).await },
        ),
    ]
}

impl Cluster {
    /// Returns the faults of a node's disk.
    pub fn disk(&self, node: i32) -> Result<Disk, Problem> {
        let faults = *self.slot(node)?.faults.disk.lock();
        Ok(Disk { full: faults.is_full, failing: faults.is_failing, latency: Span(faults.latency) })
    }

    /// Injects or clears the faults of a node's disk. If the disk ends up neither full nor failing, and an earlier fault has taken a log directory offline, the node is restarted.
    pub async fn set_disk(self: &Arc<Self>, node: i32, change: DiskChange) -> Result<Disk, Problem> {
        let slot = self.slot(node)?;
        let before = {
            let mut faults = slot.faults.disk.lock();
            let before = *faults;
            faults.is_full = change.full.unwrap_or(before.is_full);
            faults.is_failing = change.failing.unwrap_or(before.is_failing);
            faults.latency = change.latency.map_or(before.latency, |latency| latency.0);
            if !faults.is_healthy() {
                // Record the fault while `faults` is still locked, so that no write can encounter it earlier.
                self.links.network.record_fault();
                // A node normally exits when all its log directories have failed. Keep it alive if it is the
                // only controller, because the other nodes need a controller to take over its partitions.
                faults.spares_node = self.is_only_controller_of_others(node);
            }
            before
        };

        slot.faults.wake_writers();
        let disk = self.disk(node)?;
        self.note_event(format!("The disk of node {node} is {}", disk.in_words()));
        if disk.full || disk.failing {
            return Ok(disk);
        }

        // A failed log directory recovers only after a restart, so find out whether one has failed. Checking
        // `has_injected_error` is not enough: the broker can also take a directory offline because the disk
        // is too slow, without any injected error.
        let is_damaged = before.has_injected_error
            || match slot.running() {
                Some(running) => running.broker.has_offline_dir(),
                None => !before.latency.is_zero(),
            };
        if is_damaged && matches!(slot.state(), NodeState::Running | NodeState::Failed) {
            // Ignore an error from the stop. Either the node has already failed and needs no stop, or the
            // same problem makes the start fail too, and is reported then.
            let _ = self.set_state(node, NodeState::Stopped).await;
            self.set_state(node, NodeState::Running).await?;
        }
        Ok(disk)
    }

    /// Clears the faults of all disks, without restarting any node.
    pub fn reset_disks(&self) {
        for slot in &self.slots {
            *slot.faults.disk.lock() = DiskFaults::default();
            slot.faults.wake_writers();
        }
    }

    fn is_only_controller_of_others(&self, node: i32) -> bool {
        let is_first = matches!(self.setup.nodes.as_slice(), [(first, _), _, ..] if *first == node);
        is_first && !self.setup.has_zookeeper && self.setup.controllers == 1
    }
}
