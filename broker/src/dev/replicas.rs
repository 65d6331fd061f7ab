//! Supports the control API in moving leaders and coordinators, and in clearing disk faults. These methods
//! must run on the broker's runtime.

use uuid::Uuid;

use crate::metadata_cache::GROUP_METADATA_TOPIC;
use crate::replica::dir_state::DirState;
use crate::replica::rules::Role;
use crate::server::BrokerService;

impl BrokerService {
    /// Whether this broker is the partition's leader, but cannot serve all requests for it yet. A new leader
    /// first gets its role, and then does not report offsets until the fetches of its followers have shown which
    /// records are committed.
    pub fn is_taking_over(&self, topic_id: Uuid, partition: i32) -> bool {
        if self.awaits_leader_role(topic_id, partition) {
            return true;
        }

        let Ok(partition) = self.ctx.replicas.by_id(topic_id, partition) else { return false };
        // If the log directory is stalled, the partition cannot be locked. Return false, because that is a
        // disk fault and not a change of leader.
        let Some(state) = partition.lock_unless_stalled() else { return false };
        match &state.role {
            Role::Leader(leadership) => {
                // If the ISR is smaller than `min.insync.replicas`, the high watermark cannot advance. Return
                // false then, or the leader would appear to be taking over forever.
                partition.high_watermark() < leadership.epoch_start_offset
                    && state.isr.len() >= state.min_isr()
            }
            Role::Recovering(_) => true,
            Role::Follower | Role::None => false,
        }
    }

    /// Whether the metadata names this broker as the leader, but its replica does not lead yet. A new controller
    /// in ZooKeeper mode sends UpdateMetadata before LeaderAndIsr.
    pub fn awaits_leader_role(&self, topic_id: Uuid, partition: i32) -> bool {
        let leader = self.image().topics.partition(topic_id, partition).and_then(|state| state.leader());
        let Ok(replica) = self.ctx.replicas.by_id(topic_id, partition) else { return false };

        leader == Some(self.ctx.config.node_id)
            && replica
                .lock_unless_stalled()
                .is_some_and(|state| matches!(state.role, Role::Follower | Role::None))
    }

    /// If this broker follows the partition, makes its fetcher retry now instead of finishing its backoff.
    pub fn follow_at_once(&self, topic_id: Uuid, partition: i32) {
        if let Ok(partition) = self.ctx.replicas.by_id(topic_id, partition) {
            self.ctx.replicas.follow_at_once(&partition);
        }
    }

    /// The topic and partition whose leader coordinates a group. If the topic does not exist, this requests
    /// its creation, and returns `None` if it still does not exist afterwards.
    pub async fn partition_of_group(&self, group: &str) -> Option<(&'static str, i32)> {
        let exists = || self.image().topics.by_name(GROUP_METADATA_TOPIC).is_some();
        if !exists() {
            self.ctx.auto_topics.create(None, &[GROUP_METADATA_TOPIC.to_owned()]).await;
        }
        exists().then(|| (GROUP_METADATA_TOPIC, self.ctx.groups.partition_for(group)))
    }

    /// The other groups in the same partition of `__consumer_offsets` as `group`. `None` unless this broker
    /// has loaded that partition.
    pub fn groups_in_same_partition(&self, group: &str) -> Option<Vec<String>> {
        let groups = &self.ctx.groups;
        if !groups.is_loaded(groups.partition_for(group)) {
            return None;
        }
        let is_in_same_partition =
            |id: &String| id != group && groups.partition_for(id) == groups.partition_for(group);
        Some(
            groups
                .list()
                .ok()?
                .iter()
                .map(|listed| listed.group_id.to_string())
                .filter(is_in_same_partition)
                .collect(),
        )
    }

    /// Whether any log directory is offline.
    pub fn has_offline_dir(&self) -> bool {
        self.ctx.replicas.dirs().iter().any(DirState::is_offline)
    }
}
