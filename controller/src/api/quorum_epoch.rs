//! The common code of BeginQuorumEpoch and EndQuorumEpoch: their responses, and how a node handles the
//! requests.

/// Defines `handle`, `response` and `read_response` for the API `$api`, whose response type is `$response`.
///
/// The module that uses the macro must have `read_request`, and must import `PartitionData`, `TopicData` and
/// `NodeEndpoint` of the response.
macro_rules! quorum_epoch {
    ($api:ident, $response:ident) => {
        pub(super) async fn handle(
            controller: &$crate::handle::ControllerHandle,
            listener: &str,
            header: &protocol::request::RequestHeader,
            body: bytes::Bytes,
        ) -> Result<$crate::handle::EncodedResponse, $crate::handle::InvalidRequest> {
            use protocol::ErrorCode;
            use raft::message::{Request, Response};

            use $crate::api::{decode, encode, raft::send_to_raft};
            let version = header.api_version;
            let reject = |code: ErrorCode| encode(header, &$response::default().with_error_code(code.code()));
            let Some(raft_request) = read_request(version, &decode(header, body)?) else {
                return reject(ErrorCode::INVALID_REQUEST);
            };
            match send_to_raft(controller, listener, Request::$api(raft_request)).await {
                Ok(Response::$api(result)) => encode(header, &response(version, &result)),
                Ok(_) => reject(ErrorCode::UNKNOWN_SERVER_ERROR),
                Err(code) => reject(code),
            }
        }

        pub(super) fn response(version: i16, result: &raft::message::QuorumEpochResponse) -> $response {
            use $crate::api::raft::{leader_id, node_endpoints};
            if result.top_level_error.is_error() {
                return $response::default().with_error_code(result.top_level_error.code());
            }
            let partition = PartitionData::default()
                .with_error_code(result.error.code())
                .with_leader_id(leader_id(&result.leader))
                .with_leader_epoch(result.leader.epoch);
            let topic = TopicData::default().with_topic_name(topic_name()).with_partitions(vec![partition]);
            $response::default().with_topics(vec![topic]).with_node_endpoints(node_endpoints!(
                NodeEndpoint,
                &result.leader,
                1,
                version
            ))
        }

        /// Decodes a response; `None` if it is not about the metadata partition.
        pub(crate) fn read_response(
            listener: &str,
            result: &$response,
        ) -> Option<raft::message::QuorumEpochResponse> {
            use protocol::ErrorCode;
            use raft::message::{CurrentLeader, QuorumEpochResponse};

            use $crate::api::raft::{current_leader, only_partition};
            let top_level_error = ErrorCode(result.error_code);
            if top_level_error.is_error() {
                let leader = CurrentLeader::default();
                return Some(QuorumEpochResponse { top_level_error, error: ErrorCode::NONE, leader });
            }
            let partition = only_partition!(result, topic_name, partition_index)?;
            let (id, epoch) = (partition.leader_id, partition.leader_epoch);
            let leader = current_leader!(listener, id, epoch, result.node_endpoints);
            Some(QuorumEpochResponse { top_level_error, error: ErrorCode(partition.error_code), leader })
        }
    };
}

pub(super) use quorum_epoch;
