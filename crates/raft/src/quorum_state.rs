//! The `quorum-state` file, which stores the epoch, leader and vote across restarts. It is one line of JSON,
//! as in Apache Kafka.
//!
//! Version 0 is used at `kraft.version` 0, and version 1 (KIP-853) at higher levels. This module only encodes
//! and decodes the text. The driver writes the file on
//! [`Effect::PersistQuorumState`](crate::Effect::PersistQuorumState).

use serde::{Deserialize, Serialize};

use crate::message::wire_directory;
use crate::replica::ReplicaKey;

/// Name of the file in the directory `__cluster_metadata-0`.
pub const FILE_NAME: &str = "quorum-state";

/// The durable state of an election.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QuorumState {
    /// The leader of the epoch, if it is known.
    pub leader_id: Option<i32>,
    /// The epoch.
    pub leader_epoch: i32,
    /// The candidate that this node voted for in this epoch. A leader's vote for itself is not stored.
    pub voted: Option<ReplicaKey>,
    /// The voter ids, which only version 0 of the file has. If this is `None`, the file is written in version
    /// 1.
    pub current_voters: Option<Vec<i32>>,
    /// Whether this voter does not have the quorum's log yet. It is stored as an `appliedOffset` of -1, a
    /// field that Apache Kafka always sets to 0 and never reads. Version 1 does not need this flag.
    pub is_newcomer: bool,
}

/// The text is not a valid `quorum-state` file.
#[derive(Debug, thiserror::Error)]
pub enum QuorumStateError {
    /// The file is damaged.
    #[error("quorum-state: {0}")]
    Malformed(String),
    /// The file has an unknown version, so a newer release must have written it.
    #[error("quorum-state: unknown data_version {0}")]
    Version(i32),
}

impl QuorumState {
    /// The text of the file, without a newline.
    pub fn encode(&self) -> String {
        let leader_id = self.leader_id.unwrap_or(-1);
        let voted_id = self.voted.map_or(-1, |key| key.id);

        let text = match &self.current_voters {
            Some(voters) => serde_json::to_string(&FileV0 {
                cluster_id: String::new(),
                leader_id,
                leader_epoch: self.leader_epoch,
                voted_id,
                applied_offset: if self.is_newcomer { -1 } else { 0 },
                current_voters: voters.iter().map(|&voter_id| VoterV0 { voter_id }).collect(),
                data_version: 0,
            }),
            None => serde_json::to_string(&FileV1 {
                leader_id,
                leader_epoch: self.leader_epoch,
                voted_id,
                voted_directory_id: protocol::base64_id(wire_directory(self.voted)),
                data_version: 1,
            }),
        };
        text.expect("a struct of numbers and strings is always JSON")
    }

    /// Reads a file of either version.
    pub fn decode(text: &str) -> Result<QuorumState, QuorumStateError> {
        let error = |error: serde_json::Error| QuorumStateError::Malformed(error.to_string());
        let Version { data_version } = serde_json::from_str(text).map_err(error)?;

        let present = |id: i32| (id >= 0).then_some(id);
        match data_version {
            0 => {
                let file: FileV0 = serde_json::from_str(text).map_err(error)?;
                Ok(QuorumState {
                    leader_id: present(file.leader_id),
                    leader_epoch: file.leader_epoch,
                    voted: present(file.voted_id).map(|id| ReplicaKey { id, directory_id: None }),
                    current_voters: Some(file.current_voters.iter().map(|voter| voter.voter_id).collect()),
                    is_newcomer: file.applied_offset < 0,
                })
            }
            1 => {
                let file: FileV1 = serde_json::from_str(text).map_err(error)?;
                let directory = protocol::parse_base64_id(&file.voted_directory_id).ok_or_else(|| {
                    QuorumStateError::Malformed("votedDirectoryId is not a uuid".to_owned())
                })?;
                Ok(QuorumState {
                    leader_id: present(file.leader_id),
                    leader_epoch: file.leader_epoch,
                    voted: present(file.voted_id).map(|id| ReplicaKey::new(id, directory)),
                    current_voters: None,
                    is_newcomer: false,
                })
            }
            other => Err(QuorumStateError::Version(other)),
        }
    }
}

#[derive(Deserialize)]
struct Version {
    data_version: i32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct FileV0 {
    #[serde(default)]
    cluster_id: String,
    leader_id: i32,
    leader_epoch: i32,
    voted_id: i32,
    #[serde(default)]
    applied_offset: i64,
    #[serde(default, deserialize_with = "null_as_empty")]
    current_voters: Vec<VoterV0>,
    #[serde(rename = "data_version")]
    data_version: i32,
}

fn null_as_empty<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Vec<VoterV0>, D::Error> {
    Ok(Option::<Vec<VoterV0>>::deserialize(input)?.unwrap_or_default())
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct VoterV0 {
    voter_id: i32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct FileV1 {
    leader_id: i32,
    leader_epoch: i32,
    voted_id: i32,
    voted_directory_id: String,
    #[serde(rename = "data_version")]
    data_version: i32,
}
