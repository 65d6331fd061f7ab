//! What the control API needs to move leaders and coordinators, and to clear disk faults. Call it on the broker's runtime.

use uuid::Uuid;

use crate::metadata_cache::GROUP_METADATA_TOPIC;
use crate::replica::dir_state::DirState;
use crate::replica::partition::Role;
use crate::server::BrokerService;

impl BrokerService {
    /// Whether this broker leads the partition, and cannot serve all requests for it yet. A new leader tells no offsets
    /// until its followers have shown what is committed.
    pub fn is_taking_over(&self, topic_id: Uuid, partition: i32) -> bool {
        let Ok(partition) = self.ctx.replicas.by_id(topic_id, partition) else { return false };
        // Its directory is stalled, which is a fault of its own.
        let Some(state) = partition.try_enter() else { return false };
        match &state.role {
            Role::Leader(leadership) => {
                partition.high_watermark() < leadership.epoch_start_offset
                    && state.isr.len() >= state.min_isr()
            }
            Role::Recovering(_) => true,
            Role::Follower | Role::None => false,
        }
    }

    /// Ends the pause of this broker's fetcher for the partition, if it follows.
    pub fn follow_at_once(&self, topic_id: Uuid, partition: i32) {
        if let Ok(partition) = self.ctx.replicas.by_id(topic_id, partition) {
            self.ctx.replicas.follow_at_once(&partition);
        }
    }

    /// The topic and the partition whose leader is the coordinator of a group. `None` if the topic is missing; its creation
    /// has begun then.
    pub async fn partition_of_group(&self, group: &str) -> Option<(&'static str, i32)> {
        let exists = || self.image().topics.by_name(GROUP_METADATA_TOPIC).is_some();
        if !exists() {
            self.ctx.auto_topics.create(None, &[GROUP_METADATA_TOPIC.to_owned()]).await;
        }
        exists().then(|| (GROUP_METADATA_TOPIC, self.ctx.groups.partition_for(group)))
    }

    /// The other groups in the partition of `group`. `None` unless this broker has loaded it.
    pub fn groups_beside(&self, group: &str) -> Option<Vec<String>> {
        let groups = &self.ctx.groups;
        if !groups.is_loaded(groups.partition_for(group)) {
            return None;
        }
        let is_in_same_partition = |id: &String| id != group && groups.partition_for(id) == groups.partition_for(group);
        Some(groups.list().ok()?.iter().map(|listed| listed.group_id.to_string()).filter(is_in_same_partition).collect())
    }

    /// Whether a log directory is out of service.
    pub fn has_offline_dir(&self) -> bool {
        self.ctx.replicas.dirs().iter().any(DirState::is_offline)
    }
}
