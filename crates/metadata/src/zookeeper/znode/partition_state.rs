//! `/brokers/topics/T/partitions/P/state`: the leader and the ISR of a partition.
//!
//! The version of the znode is the partition epoch. So each change of a partition writes this znode exactly
//! once.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, to_json};
use crate::partition::LeaderRecoveryState;

const KIND: &str = "state of a partition";

/// The state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionStateZnode {
    /// The epoch of the controller that wrote the state.
    pub controller_epoch: i32,
    /// The leader; -1 for none.
    pub leader: i32,
    /// The leader epoch, which increases with every leader election.
    pub leader_epoch: i32,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// Whether the leader must still recover from an unclean election.
    pub leader_recovery_state: LeaderRecoveryState,
}

#[derive(Serialize, Deserialize)]
struct Json {
    controller_epoch: i32,
    leader: i32,
    #[serde(default)]
    version: i32,
    // Kafka writes this field only while the leader is recovering. The field does not exist before Kafka 3.2.
    #[serde(default, skip_serializing_if = "is_recovered")]
    leader_recovery_state: i8,
    leader_epoch: i32,
    isr: Vec<i32>,
}

fn is_recovered(state: &i8) -> bool {
    *state == LeaderRecoveryState::Recovered.code()
}

impl PartitionStateZnode {
    /// Returns the path of the state of a partition.
    pub fn path(topic: &str, partition: i32) -> String {
        format!("/brokers/topics/{topic}/partitions/{partition}/state")
    }

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        to_json(&Json {
            controller_epoch: self.controller_epoch,
            leader: self.leader,
            version: 1,
            leader_recovery_state: self.leader_recovery_state.code(),
            leader_epoch: self.leader_epoch,
            isr: self.isr.clone(),
        })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let json: Json = from_json(KIND, data)?;
        let code = json.leader_recovery_state;
        let state = LeaderRecoveryState::from_code(code);
        Ok(Self {
            controller_epoch: json.controller_epoch,
            leader: json.leader,
            leader_epoch: json.leader_epoch,
            isr: json.isr,
            leader_recovery_state: state
                .ok_or_else(|| ZnodeError::new(KIND, format!("unknown recovery state {code}")))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_recovery_state_round_trips() {
        let text = r#"{"controller_epoch":2,"leader":1,"version":1,"leader_recovery_state":1,"leader_epoch":5,"isr":[1]}"#;
        let state = PartitionStateZnode::decode(text.as_bytes()).unwrap();
        assert_eq!(state.leader_recovery_state, LeaderRecoveryState::Recovering);
        assert_eq!(state.encode(), text);
    }
}
