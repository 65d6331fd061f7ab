//! What the rounds need of a cluster: its addresses and files, and a way to break it and to mend it.

use std::path::{Path, PathBuf};

use super::breaker::Breaker;
use super::directory::Addresses;
use super::observer::Asked;
use super::plan::Step;
use crate::node::{Node, Target};
use crate::verify::history::{History, PartitionId};

/// The second log directory of a broker that has two.
pub(super) fn second_log_dir(first: &Path) -> PathBuf {
    first.with_file_name("second")
}

/// A cluster with three brokers, in which faults can be caused.
pub trait Stage {
    /// The id and the address of each broker.
    fn addresses(&self) -> Addresses;

    /// All nodes, with the port for clients or else that for controllers.
    fn nodes(&self) -> Vec<Asked>;

    /// Whether the metadata is in ZooKeeper.
    fn has_zookeeper(&self) -> bool;

    /// Whether this node is one of Apache Kafka.
    fn is_apache(&self, node: usize) -> bool;

    /// The first log directory of a broker.
    fn data(&self, node: usize) -> PathBuf;

    /// The log directory that has a broker's replica.
    fn log_dir(&self, node: usize, place: &PartitionId) -> PathBuf {
        let second = second_log_dir(&self.data(node));
        if second.join(format!("{place:?}")).exists() { second } else { self.data(node) }
    }

    /// Causes a fault, and says which. If it hits a leader, it is that of `topic`.
    fn cause(&mut self, step: &Step, topic: &str, history: &History) -> String;

    /// Repairs everything. The nodes may not be ready yet.
    fn repair(&mut self, history: &History);

    /// Waits until all nodes are ready, and notes those that have ended without a reason.
    fn check_nodes(&mut self, history: &History);

    /// What each process has printed.
    fn outputs(&self) -> Vec<String>;

    /// Stops the nodes in order, which must succeed.
    fn stop_all(&mut self);
}

impl Stage for Breaker {
    fn addresses(&self) -> Addresses {
        self.brokers().into_iter().map(|id| (id, self.cluster.node(id).bootstrap())).collect()
    }

    fn nodes(&self) -> Vec<Asked> {
        let asked = |(id, node): (usize, &Node)| {
            let is_broker = self.brokers().contains(&id);
            let mut address = node.bootstrap();
            if !is_broker {
                let host = address.rsplit_once(':').map_or("", |(host, _)| host);
                address = format!("{host}:{}", node.controller_port());
            }
            Asked { id, address, is_broker, is_in_quorum: !self.has_zookeeper() }
        };
        (1..).zip(&self.cluster.nodes).map(asked).collect()
    }

    fn has_zookeeper(&self) -> bool {
        self.cluster.has_zookeeper()
    }

    fn is_apache(&self, node: usize) -> bool {
        self.cluster.node(node).target() == Target::Apache
    }

    fn data(&self, node: usize) -> PathBuf {
        self.cluster.node(node).data()
    }

    fn cause(&mut self, step: &Step, topic: &str, history: &History) -> String {
        let hits = self.break_it(step, topic, history);
        format!("{:?} {hits:?}", self.possible(step.kind))
    }

    fn repair(&mut self, history: &History) {
        self.mend(history);
    }

    fn check_nodes(&mut self, history: &History) {
        self.wait_ready(history);
        self.note_ends(history);
    }

    fn outputs(&self) -> Vec<String> {
        self.cluster.nodes.iter().map(|node| node.output().text(0)).collect()
    }

    fn stop_all(&mut self) {
        // Apache Kafka needs a controller for its shutdown, so it ends before the others.
        for is_first in [true, false] {
            let nodes = self.cluster.nodes.iter_mut();
            let mut ending: Vec<&mut Node> =
                nodes.filter(|node| (node.target() == Target::Apache) == is_first).collect();
            ending.iter_mut().for_each(|node| node.terminate());
            for node in ending {
                let code = node.wait_end();
                assert!(matches!(code, Some(0 | 143)), "{code:?}; last lines:\n{}", node.output().tail());
            }
        }
    }
}
