//! The coordinators' internal topics. A coordinator appends to the partitions that this broker leads, and
//! loads a partition when this broker becomes its leader.

pub(crate) mod load;

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use coordinator::{Appended, TopicLog};
use net::dev::Leniency;
use protocol::ErrorCode;
use storage::{AppendOrigin, ProducerArgs};

use crate::clock;
use crate::replica::manager::ReplicaManager;
use crate::replica::rules::Acks;

/// Appends to the partitions of an internal topic that this broker leads.
pub(crate) struct InternalTopic {
    name: &'static str,
    replicas: Arc<ReplicaManager>,
    leniency: Leniency,
}

impl InternalTopic {
    pub(crate) fn new(name: &'static str, replicas: Arc<ReplicaManager>, leniency: &Leniency) -> Self {
        Self { name, replicas, leniency: leniency.clone() }
    }
}

impl TopicLog for InternalTopic {
    fn append(&self, partition: i32, leader_epoch: i32, batch: BytesMut) -> Result<Appended, ErrorCode> {
        self.append_guarded(partition, leader_epoch, batch, AppendOrigin::Coordinator.into())
    }

    fn append_guarded(
        &self,
        partition: i32,
        leader_epoch: i32,
        mut batch: BytesMut,
        by: ProducerArgs,
    ) -> Result<Appended, ErrorCode> {
        let partition = self.replicas.by_name(self.name, partition)?;
        if partition.is_offline() {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }

        // If the partition cannot be locked in time, report the same error as for a write that times out.
        let mut state = partition.lock_unless_hung().ok_or(ErrorCode::REQUEST_TIMED_OUT)?;

        // The coordinator's state is valid only for the leader epoch in which it was loaded.
        if state.leader_epoch != leader_epoch {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        partition.writable(&state)?;
        if batch.len() > state.settings.log.max_message_bytes as usize {
            return Err(ErrorCode::MESSAGE_TOO_LARGE);
        }

        let appended = partition.append_as_leader(&mut state, &mut batch, by, Acks::All, clock::now_ms());
        drop(state);

        let appended = appended.map_err(|error| self.replicas.append_failed(&partition, &error))?;
        partition.waiters.wake_after_append(appended.wakes_followers);
        Ok(Appended {
            base_offset: appended.info.first_offset,
            end_offset: appended.info.last_offset + 1,
            high_watermark: partition.high_watermark(),
        })
    }

    fn delete_before(&self, partition: i32, offset: i64) {
        let Ok(partition) = self.replicas.by_name(self.name, partition) else { return };
        let Some(mut state) = partition.lock_unless_stalled() else { return };
        if state.is_leader() && offset <= partition.high_watermark() {
            state.log.advance_log_start(offset);
            drop(state);
            partition.waiters.complete_follower_fetches();
        }
    }

    fn request_wait(&self) -> Duration {
        self.leniency.request_wait()
    }

    fn is_stalled(&self, partition: i32) -> bool {
        self.replicas.by_name(self.name, partition).is_ok_and(|partition| !partition.responds_soon())
    }

    fn is_offline(&self, partition: i32) -> bool {
        self.replicas.by_name(self.name, partition).is_ok_and(|partition| partition.is_offline())
    }
}
