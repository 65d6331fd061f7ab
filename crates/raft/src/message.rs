//! The requests and responses of the Raft protocol as plain values. They always refer to the metadata
//! partition, so they have no topics and no framing.
//!
//! The driver converts them to and from Kafka's messages, and itself responds to requests for any partition
//! other than `__cluster_metadata-0`. A `-1` or a zero UUID in Kafka's messages is `None` here.

use bytes::Bytes;
use uuid::Uuid;

use crate::replica::{Endpoint, OffsetAndEpoch, ReplicaKey};
use protocol::ErrorCode;

/// A request of the Raft protocol.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Vote (key 52).
    Vote(VoteRequest),
    /// BeginQuorumEpoch (key 53).
    BeginQuorumEpoch(BeginQuorumEpochRequest),
    /// EndQuorumEpoch (key 54).
    EndQuorumEpoch(EndQuorumEpochRequest),
    /// Fetch (key 1).
    Fetch(FetchRequest),
    /// FetchSnapshot (key 59).
    FetchSnapshot(FetchSnapshotRequest),
    /// AddRaftVoter (key 80).
    AddVoter(AddVoterRequest),
    /// RemoveRaftVoter (key 81).
    RemoveVoter(RemoveVoterRequest),
    /// UpdateRaftVoter (key 82).
    UpdateVoter(UpdateVoterRequest),
    /// ApiVersions (key 18). This node only sends it, to learn which levels of `kraft.version` the peer
    /// supports.
    KRaftVersions,
}

/// The response to the [`Request`] of the same name.
#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    /// The response to Vote.
    Vote(VoteResponse),
    /// The response to BeginQuorumEpoch.
    BeginQuorumEpoch(QuorumEpochResponse),
    /// The response to EndQuorumEpoch.
    EndQuorumEpoch(QuorumEpochResponse),
    /// The response to Fetch.
    Fetch(FetchResponse),
    /// The response to FetchSnapshot.
    FetchSnapshot(FetchSnapshotResponse),
    /// The response to AddRaftVoter.
    AddVoter(VoterChangeResponse),
    /// The response to RemoveRaftVoter.
    RemoveVoter(VoterChangeResponse),
    /// The response to UpdateRaftVoter.
    UpdateVoter(UpdateVoterResponse),
    /// The response to ApiVersions: the range of `kraft.version` that the peer supports, or (0, 0) if the
    /// peer does not list that feature.
    KRaftVersions {
        /// Lowest level.
        min: i16,
        /// Highest level.
        max: i16,
    },
}

/// The leader information that Raft responses carry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CurrentLeader {
    /// The leader, if it is known.
    pub id: Option<i32>,
    /// The epoch of the node that responds.
    pub epoch: i32,
    /// The leader's endpoint for the listener that received the request (NodeEndpoints, tag 0).
    pub endpoint: Option<Endpoint>,
}

/// Vote; version 2 adds `pre_vote` (KIP-996).
#[derive(Debug, Clone, PartialEq)]
pub struct VoteRequest {
    /// The cluster id of the sender; `None` is accepted.
    pub cluster_id: Option<String>,
    /// The voter that the request is for (`VoterId` and `VoterDirectoryId`, from version 1 on).
    pub voter: Option<ReplicaKey>,
    /// The epoch of the election.
    pub epoch: i32,
    /// The candidate.
    pub candidate: ReplicaKey,
    /// Epoch of the candidate's last record.
    pub last_epoch: i32,
    /// The candidate's log end offset.
    pub last_offset: i64,
    /// Whether this is a non-binding pre-vote.
    pub pre_vote: bool,
}

/// The response to Vote.
#[derive(Debug, Clone, PartialEq)]
pub struct VoteResponse {
    /// The top-level error (INCONSISTENT_CLUSTER_ID or UNSUPPORTED_VERSION).
    pub top_level_error: ErrorCode,
    /// The partition-level error code.
    pub error: ErrorCode,
    /// The epoch and the leader that the responding node knows.
    pub leader: CurrentLeader,
    /// Whether the vote is granted.
    pub vote_granted: bool,
}

/// BeginQuorumEpoch: the sender has become the leader.
#[derive(Debug, Clone, PartialEq)]
pub struct BeginQuorumEpochRequest {
    /// The cluster id of the sender; `None` is accepted.
    pub cluster_id: Option<String>,
    /// The voter that the request is for (from version 1 on).
    pub voter: Option<ReplicaKey>,
    /// The leader.
    pub leader_id: i32,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// The leader's listeners (from version 1 on). If they are empty, the receiver looks them up in the voter
    /// set.
    pub leader_endpoints: Vec<Endpoint>,
}

/// EndQuorumEpoch: the sender gives up its leadership.
#[derive(Debug, Clone, PartialEq)]
pub struct EndQuorumEpochRequest {
    /// The cluster id of the sender; `None` is accepted.
    pub cluster_id: Option<String>,
    /// The leader that resigns.
    pub leader_id: i32,
    /// The epoch that the leader resigns from.
    pub leader_epoch: i32,
    /// The listeners of the resigning leader. Apache Kafka leaves them empty.
    pub leader_endpoints: Vec<Endpoint>,
    /// The preferred successors, best first. In version 0 (PreferredSuccessors) they have no directory ids.
    pub preferred_candidates: Vec<ReplicaKey>,
}

/// The response to BeginQuorumEpoch and EndQuorumEpoch.
#[derive(Debug, Clone, PartialEq)]
pub struct QuorumEpochResponse {
    /// The top-level error.
    pub top_level_error: ErrorCode,
    /// The partition-level error code.
    pub error: ErrorCode,
    /// The epoch and the leader that the responding node knows.
    pub leader: CurrentLeader,
}

/// A Fetch of the metadata partition.
#[derive(Debug, Clone, PartialEq)]
pub struct FetchRequest {
    /// The cluster id of the sender; `None` is accepted.
    pub cluster_id: Option<String>,
    /// The fetching replica. A client that is not a replica uses the id -1.
    pub replica: ReplicaKey,
    /// How long the leader may wait for data, in ms.
    pub max_wait_ms: i32,
    /// `MaxBytes` of the request.
    pub max_bytes: i32,
    /// The current epoch, as far as the sender knows (`CurrentLeaderEpoch`).
    pub current_leader_epoch: i32,
    /// The log end offset of the replica. All records below it are durable there.
    pub fetch_offset: i64,
    /// The epoch of the replica's last record.
    pub last_fetched_epoch: i32,
    /// The high watermark that the replica knows: -1 for none, `i64::MAX` if the version does not have this
    /// field.
    pub high_watermark: i64,
}

/// The response to Fetch.
#[derive(Debug, Clone, PartialEq)]
pub struct FetchResponse {
    /// The top-level error.
    pub top_level_error: ErrorCode,
    /// The partition-level error code.
    pub error: ErrorCode,
    /// The epoch and the leader that the responding node knows.
    pub leader: CurrentLeader,
    /// The high watermark, -1 if it is unknown.
    pub high_watermark: i64,
    /// The log start offset of the responding node.
    pub log_start_offset: i64,
    /// Set if the logs have diverged: the replica must truncate its log to this position.
    pub diverging_epoch: Option<OffsetAndEpoch>,
    /// Set if the replica must first fetch this snapshot.
    pub snapshot_id: Option<OffsetAndEpoch>,
    /// Batches, beginning at the fetch offset.
    pub records: Bytes,
}

/// FetchSnapshot: a part of a snapshot.
#[derive(Debug, Clone, PartialEq)]
pub struct FetchSnapshotRequest {
    /// The cluster id of the sender; `None` is accepted.
    pub cluster_id: Option<String>,
    /// The replica that fetches.
    pub replica: ReplicaKey,
    /// Size of the largest response in bytes.
    pub max_bytes: i32,
    /// The current epoch, as far as the sender knows (`CurrentLeaderEpoch`).
    pub current_leader_epoch: i32,
    /// The id of the snapshot.
    pub snapshot_id: OffsetAndEpoch,
    /// Position of the first requested byte.
    pub position: i64,
}

/// The response to FetchSnapshot.
#[derive(Debug, Clone, PartialEq)]
pub struct FetchSnapshotResponse {
    /// The top-level error.
    pub top_level_error: ErrorCode,
    /// The partition-level error code.
    pub error: ErrorCode,
    /// The epoch and the leader that the responding node knows.
    pub leader: CurrentLeader,
    /// The id of the snapshot, as in the request.
    pub snapshot_id: OffsetAndEpoch,
    /// The size of the whole snapshot in bytes.
    pub size: i64,
    /// The position of the first byte in `bytes`.
    pub position: i64,
    /// A part of the file, which may begin and end anywhere in a batch.
    pub bytes: Bytes,
}

/// AddRaftVoter (KIP-853).
#[derive(Debug, Clone, PartialEq)]
pub struct AddVoterRequest {
    /// The cluster id. The admin tool does not send it.
    pub cluster_id: Option<String>,
    /// Time limit for the commit, in ms.
    pub timeout_ms: i32,
    /// The new voter. It must have a directory id.
    pub voter: ReplicaKey,
    /// The controller listeners of the new voter.
    pub endpoints: Vec<Endpoint>,
    /// If true, the response is sent after the commit, and otherwise after the append. Always true before
    /// version 1.
    pub ack_when_committed: bool,
}

/// RemoveRaftVoter (KIP-853).
#[derive(Debug, Clone, PartialEq)]
pub struct RemoveVoterRequest {
    /// The cluster id. The admin tool does not send it.
    pub cluster_id: Option<String>,
    /// The exact key of the voter.
    pub voter: ReplicaKey,
}

/// UpdateRaftVoter (KIP-853): a voter sends its listeners and supported versions to the leader.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateVoterRequest {
    /// The cluster id of the sender; `None` is accepted.
    pub cluster_id: Option<String>,
    /// The sender's epoch.
    pub current_leader_epoch: i32,
    /// The sender.
    pub voter: ReplicaKey,
    /// The controller listeners of the sender.
    pub endpoints: Vec<Endpoint>,
    /// The lowest `kraft.version` that the sender supports.
    pub min_kraft_version: i16,
    /// The highest `kraft.version` that the sender supports.
    pub max_kraft_version: i16,
}

/// The response to AddRaftVoter and RemoveRaftVoter.
#[derive(Debug, Clone, PartialEq)]
pub struct VoterChangeResponse {
    /// The result of the change.
    pub error: ErrorCode,
    /// The reason, if the error code does not explain it.
    pub message: Option<String>,
}

impl VoterChangeResponse {
    /// A response with an error and its reason.
    pub fn because(error: ErrorCode, message: impl Into<String>) -> VoterChangeResponse {
        VoterChangeResponse { error, message: Some(message.into()) }
    }
}

impl From<ErrorCode> for VoterChangeResponse {
    fn from(error: ErrorCode) -> VoterChangeResponse {
        VoterChangeResponse { error, message: None }
    }
}

/// The response to UpdateRaftVoter.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateVoterResponse {
    /// The result of the update.
    pub error: ErrorCode,
    /// The epoch and the leader that the responding node knows (tag 0).
    pub leader: CurrentLeader,
}

/// The directory id for a message: zero if it is unknown.
pub fn wire_directory(key: Option<ReplicaKey>) -> Uuid {
    key.map_or(Uuid::nil(), |key| key.directory_or_zero())
}
