//! What a simulated broker sends to the controller.

use protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, AssignReplicasToDirsRequest, AssignReplicasToDirsResponse,
    BrokerHeartbeatRequest, BrokerRegistrationRequest,
};
use uuid::Uuid;

use super::{Broker, Key, LifecycleRules, Proposal, ReplicaLog};
use crate::cluster::lifecycle;
use crate::cluster::request_queue::RequestQueue;
use crate::replica::manager::DirAssignment;
use crate::replica::partition::IsrProposal;

impl Broker {
    /// The life cycle of a process that starts now.
    pub fn lifecycle(&self, previous_epoch: i64, now_ms: i64) -> LifecycleRules {
        LifecycleRules::new(self.config.node_id, &self.settings, previous_epoch, now_ms)
    }

    /// A registration without log directories and the previous epoch.
    pub fn registration(&self) -> BrokerRegistrationRequest {
        lifecycle::registration(&self.config)
    }

    /// A heartbeat with the offset of the published image.
    pub fn heartbeat(&self, epoch: i64, want_shut_down: bool) -> BrokerHeartbeatRequest {
        lifecycle::heartbeat(self.config.node_id, epoch, &self.metadata, want_shut_down)
    }

    /// Empty queues.
    pub fn queues<L: ReplicaLog>(&self) -> ControllerQueues<L> {
        ControllerQueues { node_id: self.config.node_id, isr: RequestQueue::new(), dirs: RequestQueue::new() }
    }
}

/// The ISRs and the directories that the controller must hear of.
pub struct ControllerQueues<L> {
    node_id: i32,
    isr: RequestQueue<IsrProposal<L>>,
    dirs: RequestQueue<DirAssignment>,
}

impl<L: ReplicaLog> ControllerQueues<L> {
    /// Queues new ISRs.
    pub fn propose(&mut self, proposals: impl IntoIterator<Item = Proposal<L>>) {
        proposals.into_iter().for_each(|proposal| self.isr.push(proposal.0));
    }

    /// Queues the report that a replica is in `dir`.
    pub fn assign(&mut self, (topic_id, partition): Key, dir: Uuid) {
        self.dirs.push(DirAssignment { topic_id, partition, dir });
    }

    /// When a request is due.
    pub fn next_deadline(&self) -> Option<i64> {
        self.isr.next_deadline().into_iter().chain(self.dirs.next_deadline()).min()
    }

    /// The requests to send now.
    pub fn poll(
        &mut self,
        epoch: i64,
        now_ms: i64,
    ) -> (Option<AlterPartitionRequest>, Option<AssignReplicasToDirsRequest>) {
        (self.isr.poll(self.node_id, epoch, now_ms), self.dirs.poll(self.node_id, epoch, now_ms))
    }

    /// Takes the outcome of AlterPartition.
    pub fn altered(&mut self, response: Option<&AlterPartitionResponse>, now_ms: i64) {
        self.isr.step(response.ok_or_else(String::new), now_ms);
    }

    /// Takes the outcome of AssignReplicasToDirs.
    pub fn assigned(&mut self, response: Option<&AssignReplicasToDirsResponse>, now_ms: i64) {
        self.dirs.step(response.ok_or_else(String::new), now_ms);
    }
}
