//! What a snapshot and a reset need of a broker.

use protocol::ErrorCode;
use storage::Log;

use crate::metadata_cache::{GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::server::BrokerService;

impl BrokerService {
    /// The id of the cluster.
    pub fn cluster_id(&self) -> &str {
        &self.ctx.config.cluster_id
    }

    /// Calls `copy` with the log of a partition that this broker leads, and with its leader epoch. Nothing changes the files
    /// of the log meanwhile. This blocks.
    ///
    /// # Errors
    ///
    /// This broker does not lead the partition, or its disk has failed.
    pub fn with_still_log<T>(
        &self,
        (topic, partition): (&str, i32),
        copy: impl FnOnce(&mut Log, i32) -> T,
    ) -> Result<T, ErrorCode> {
        let partition = self.ctx.replicas.by_name(topic, partition)?;
        let _files = partition.files.lock();
        let mut state = partition.enter()?;
        if !state.is_leader() {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let leader_epoch = state.leader_epoch;
        Ok(copy(&mut state.log, leader_epoch))
    }

    /// Gives up all leaderships without a word to the controller, so that parked requests end. The node must be killed next.
    /// This blocks.
    pub fn resign_all(&self) {
        for partition in self.ctx.replicas.all() {
            partition.resign();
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
