//! Fences stale control requests: either a whole request, or its entry for one replica. All rules are those
//! of Apache Kafka 3.9, except that requests on a controller's earlier connections are rejected too.
//!
//! Source: `KafkaApis.isBrokerEpochStale`, `ReplicaManager.becomeLeaderOrFollower`,
//! `ReplicaManager.stopReplicas`.

use metadata::config::alter::validate_topic_name;
use protocol::ErrorCode;
use protocol::messages::{
    LeaderAndIsrPartitionState, LeaderAndIsrRequest, StopReplicaPartitionState, StopReplicaRequest,
    UpdateMetadataRequest,
};
use uuid::Uuid;

/// The value that a request has as its broker epoch if it is valid for any epoch of this broker.
const ANY_BROKER_EPOCH: i64 = -1;
/// An upper bound for partition indexes. ZooKeeper could not store a topic with this many partitions.
const PARTITIONS_MAX: i32 = 1 << 20;

/// The epochs that a control request carries.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp {
    is_kraft_controller: bool,
    controller_epoch: i32,
    broker_epoch: i64,
}

/// The state of this broker when a control request arrived, and the connection that carried the request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    /// The epoch of this broker.
    pub(crate) own_epoch: i64,
    pub(crate) connection_number: u64,
}

/// A controller, with the connection on which it has sent a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sender {
    pub(super) epoch: i32,
    connection_number: u64,
}

macro_rules! stamp_of {
    ($($request:ty),+) => {
        $(impl From<&$request> for Stamp {
            fn from(request: &$request) -> Self {
                Self {
                    is_kraft_controller: request.is_kraft_controller,
                    controller_epoch: request.controller_epoch,
                    broker_epoch: request.broker_epoch,
                }
            }
        })+
    };
}

stamp_of!(LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest);

impl Stamp {
    /// Rejects a request that is meant for an earlier registration of this broker, or is not from the newest
    /// controller. A higher broker epoch is accepted, because the controller may learn of a new registration
    /// before this broker does. Returns the sender of an accepted request.
    pub(super) fn check(self, newest: Sender, arrival: Arrival) -> Result<Sender, ErrorCode> {
        if self.is_kraft_controller {
            // A KRaft controller sends control requests only during a migration from ZooKeeper to KRaft.
            return Err(ErrorCode::UNKNOWN_SERVER_ERROR);
        }
        if self.broker_epoch != ANY_BROKER_EPOCH && self.broker_epoch < arrival.own_epoch {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        if self.controller_epoch < newest.epoch {
            return Err(ErrorCode::STALE_CONTROLLER_EPOCH);
        }

        // After a timeout, a controller resends its request on a new connection. So reject requests on its
        // older connections: if the first attempt arrived late, it would undo the requests sent since then.
        // The damage would be permanent, because UpdateMetadata is incremental and has no version.
        if self.controller_epoch == newest.epoch && arrival.connection_number < newest.connection_number {
            return Err(ErrorCode::REQUEST_TIMED_OUT);
        }
        Ok(Sender { epoch: self.controller_epoch, connection_number: arrival.connection_number })
    }
}

/// The topic id and leader epoch of a replica's last accepted LeaderAndIsr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ZkRole {
    pub(super) topic_id: Uuid,
    pub(super) leader_epoch: i32,
}

/// The state of a replica's log on this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogState {
    /// The log exists, or can be created.
    Usable,
    /// Its log directory has failed.
    Offline,
    /// The log could not be opened or created. A role with a higher leader epoch triggers another attempt.
    Unavailable,
    /// There is no log. If there was one, it may be in a directory that has failed.
    PerhapsOffline,
    /// The topic's logs are open under an earlier topic id, which ZooKeeper has lost. The logs get the
    /// topic's new id at the next startup.
    OpenWithLostId,
}

/// Checks whether broker `me` accepts the role that LeaderAndIsr assigns to its replica.
pub(super) fn check_role(
    me: i32,
    known: Option<ZkRole>,
    log: LogState,
    topic_id: Uuid,
    state: &LeaderAndIsrPartitionState,
) -> Result<(), ErrorCode> {
    let is_known = known.is_some_and(|known| state.leader_epoch <= known.leader_epoch);
    // If a directory has failed, create a missing log only for a new replica. An existing replica's log may
    // be in that directory.
    match log {
        LogState::Offline => return Err(ErrorCode::KAFKA_STORAGE_ERROR),
        LogState::Unavailable if is_known => return Err(ErrorCode::KAFKA_STORAGE_ERROR),
        LogState::PerhapsOffline if !state.is_new => return Err(ErrorCode::KAFKA_STORAGE_ERROR),
        LogState::OpenWithLostId => return Err(ErrorCode::INCONSISTENT_TOPIC_ID),
        _ => {}
    }

    if known.is_some_and(|known| known.topic_id != topic_id) {
        return Err(ErrorCode::INCONSISTENT_TOPIC_ID);
    }
    if is_known {
        // A role is accepted only if its leader epoch is higher than the known one. An equal epoch means that
        // the replica already has this role, as when a new controller resends the state of every partition.
        return Err(ErrorCode::STALE_CONTROLLER_EPOCH);
    }
    if !state.replicas.contains(&me) {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    Ok(())
}

/// Checks whether StopReplica may be applied to a replica. The check also passes if this broker does not have
/// the replica.
pub(super) fn check_stop(
    known: Option<ZkRole>,
    log: LogState,
    state: &StopReplicaPartitionState,
) -> Result<(), ErrorCode> {
    if log == LogState::Offline {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    // A negative epoch skips the check: -2 means that the topic is being deleted, and -1 matches any epoch.
    if state.leader_epoch >= 0 && known.is_some_and(|known| state.leader_epoch < known.leader_epoch) {
        return Err(ErrorCode::FENCED_LEADER_EPOCH);
    }
    Ok(())
}

/// Rejects a request with an invalid topic name or partition index.
pub(super) fn check_partitions(request: &UpdateMetadataRequest) -> Result<(), ErrorCode> {
    let mut all = request.topic_states.iter().flat_map(|topic| {
        topic.partition_states.iter().map(|state| (topic.topic_name.as_str(), state.partition_index))
    });
    all.try_for_each(|(topic, partition)| check_name(topic, partition))
}

/// Rejects an invalid topic name or partition index, because together they form a directory name.
pub(super) fn check_name(topic: &str, partition: i32) -> Result<(), ErrorCode> {
    if validate_topic_name(topic).is_err() {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    if !(0..PARTITIONS_MAX).contains(&partition) {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEWEST: Sender = Sender { epoch: 5, connection_number: 7 };

    fn arrival(connection_number: u64) -> Arrival {
        Arrival { own_epoch: 40, connection_number }
    }

    #[test]
    fn request_from_an_earlier_connection_of_the_same_controller_is_rejected() {
        let check = |controller_epoch, connection_number| {
            let stamp = Stamp { is_kraft_controller: false, controller_epoch, broker_epoch: 40 };
            stamp.check(NEWEST, arrival(connection_number))
        };
        assert_eq!(check(5, 6), Err(ErrorCode::REQUEST_TIMED_OUT));
        assert_eq!(check(5, 7), Ok(NEWEST));
        assert_eq!(check(5, 8), Ok(Sender { epoch: 5, connection_number: 8 }));
        assert_eq!(
            check(6, 6),
            Ok(Sender { epoch: 6, connection_number: 6 }),
            "a new controller is another sender"
        );
    }

    #[test]
    fn stale_controller_and_broker_epochs_are_rejected() {
        let check = |controller_epoch, broker_epoch| {
            Stamp { is_kraft_controller: false, controller_epoch, broker_epoch }
                .check(NEWEST, arrival(7))
                .map(drop)
        };
        assert_eq!(check(5, 40), Ok(()));
        assert_eq!(check(6, 41), Ok(()), "the controller knows the new registration first");
        assert_eq!(check(5, -1), Ok(()));
        assert_eq!(check(4, 40), Err(ErrorCode::STALE_CONTROLLER_EPOCH));
        assert_eq!(check(4, 39), Err(ErrorCode::STALE_BROKER_EPOCH));
        let migration = Stamp { is_kraft_controller: true, controller_epoch: 5, broker_epoch: 40 };
        assert_eq!(migration.check(NEWEST, arrival(7)), Err(ErrorCode::UNKNOWN_SERVER_ERROR));
    }

    #[test]
    fn leader_and_isr_needs_a_newer_leader_epoch_and_a_usable_log() {
        let (topic_id, other) = (Uuid::from_u128(1), Uuid::from_u128(2));
        let known = Some(ZkRole { topic_id, leader_epoch: 3 });
        let state = |leader_epoch| LeaderAndIsrPartitionState {
            leader_epoch,
            replicas: vec![1, 2],
            ..LeaderAndIsrPartitionState::default()
        };
        let new = LeaderAndIsrPartitionState { is_new: true, ..state(0) };
        for (me, known, log, id, state, expected) in [
            (1, None, LogState::Usable, topic_id, state(0), ErrorCode::NONE),
            (1, known, LogState::Usable, topic_id, state(4), ErrorCode::NONE),
            (1, known, LogState::Usable, topic_id, state(3), ErrorCode::STALE_CONTROLLER_EPOCH),
            (1, known, LogState::Usable, topic_id, state(2), ErrorCode::STALE_CONTROLLER_EPOCH),
            (1, known, LogState::Usable, other, state(4), ErrorCode::INCONSISTENT_TOPIC_ID),
            (3, None, LogState::Usable, topic_id, state(0), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            (1, known, LogState::Offline, topic_id, state(4), ErrorCode::KAFKA_STORAGE_ERROR),
            (1, known, LogState::Unavailable, topic_id, state(3), ErrorCode::KAFKA_STORAGE_ERROR),
            (1, known, LogState::Unavailable, topic_id, state(4), ErrorCode::NONE),
            (1, None, LogState::PerhapsOffline, topic_id, state(0), ErrorCode::KAFKA_STORAGE_ERROR),
            (1, None, LogState::PerhapsOffline, topic_id, new, ErrorCode::NONE),
        ] {
            let found = check_role(me, known, log, id, &state).err().unwrap_or(ErrorCode::NONE);
            assert_eq!(found, expected, "{known:?} {log:?} {state:?}");
        }
    }

    #[test]
    fn stop_replica_with_a_stale_leader_epoch_is_fenced() {
        let known = Some(ZkRole { topic_id: Uuid::nil(), leader_epoch: 3 });
        let check = |known, log, leader_epoch| {
            let state =
                StopReplicaPartitionState { partition_index: 0, leader_epoch, delete_partition: true };
            check_stop(known, log, &state).err().unwrap_or(ErrorCode::NONE)
        };
        let found = [-2, -1, 2, 3, 4].map(|epoch| check(known, LogState::Usable, epoch));
        let mut expected = [ErrorCode::NONE; 5];
        expected[2] = ErrorCode::FENCED_LEADER_EPOCH;
        assert_eq!(found, expected);
        assert_eq!(check(None, LogState::Usable, 0), ErrorCode::NONE);
        assert_eq!(check(known, LogState::Offline, 3), ErrorCode::KAFKA_STORAGE_ERROR);
    }

    #[test]
    fn invalid_topic_names_and_partition_numbers_are_rejected() {
        assert_eq!(check_name("t", 0), Ok(()));
        assert!(
            [("../t", 0), ("", 0), ("t", -1), ("t", i32::MAX)]
                .iter()
                .all(|(t, p)| check_name(t, *p).is_err())
        );
    }
}
