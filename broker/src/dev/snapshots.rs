//! The broker operations that the control API needs to take a snapshot of the cluster, and to reset to one.

use protocol::ErrorCode;
use storage::Log;

use crate::metadata_cache::{GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::server::BrokerService;

impl BrokerService {
    /// The id of the cluster.
    pub fn cluster_id(&self) -> &str {
        &self.ctx.config.cluster_id
    }

    /// Calls `copy` with the log and the leader epoch of a partition that this broker leads. The log's files
    /// do not change during the call. This blocks.
    ///
    /// # Errors
    ///
    /// This broker does not lead the partition, or its disk has failed.
    pub fn with_locked_log<T>(
        &self,
        (topic, partition): (&str, i32),
        copy: impl FnOnce(&mut Log, i32) -> T,
    ) -> Result<T, ErrorCode> {
        let partition = self.ctx.replicas.by_name(topic, partition)?;
        let _files = partition.files.lock();
        let mut state = partition.lock_unless_offline()?;
        if !state.is_leader() {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let leader_epoch = state.leader_epoch;
        Ok(copy(&mut state.log, leader_epoch))
    }

    /// Whether this broker is already serving every partition that its metadata says it leads.
    ///
    /// A partition of a coordinator's internal topic is served only once the coordinator has loaded it. In
    /// ZooKeeper mode, any partition may be unserved for a while, because the metadata may arrive before the
    /// request that makes this broker the leader.
    pub fn serves_all_it_leads(&self) -> bool {
        let (ctx, image) = (&self.ctx, self.image());
        let serves = |topic: &str, index: i32| match topic {
            GROUP_METADATA_TOPIC => ctx.groups.is_loaded(index),
            TRANSACTION_STATE_TOPIC => ctx.transactions.is_loaded(index),
            SHARE_STATE_TOPIC => ctx.share_states.is_loaded(index),
            _ => match ctx.replicas.by_name(topic, index) {
                Ok(partition) => partition.lock_unless_stalled().is_some_and(|state| state.is_leader()),
                Err(_) => false,
            },
        };
        image.topics.iter().all(|topic| {
            let mut own = topic.partitions.iter().filter(|(_, state)| state.leader == ctx.config.node_id);
            own.all(|(index, _)| serves(topic.name.as_str(), *index))
        })
    }

    /// Resigns as the leader of all partitions, so that parked requests complete. The controller is not
    /// notified, so the node must be killed next. This blocks.
    pub fn resign_as_leader(&self) {
        for partition in self.ctx.replicas.all() {
            partition.resign();
        }
    }

    /// Like [`Self::resign_as_leader`], for the requests that coordinators have parked.
    pub fn resign_as_coordinator(&self) {
        for partition in self.ctx.replicas.all() {
            let index = partition.name.partition;
            match &*partition.name.topic {
                GROUP_METADATA_TOPIC => self.ctx.groups.resign(index, None),
                TRANSACTION_STATE_TOPIC => self.ctx.transactions.resign(index, None),
                SHARE_STATE_TOPIC => self.ctx.share_states.resign(index, None),
                _ => {}
            }
        }
    }
}
