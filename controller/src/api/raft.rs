//! Helpers for the wire formats of the Raft APIs. Most of these APIs name a single partition, the metadata
//! log, and report the current leader in their responses.

use protocol::messages::{BrokerId, TopicName};
use protocol::{ErrorCode, StrBytes};
use raft::Endpoint;
use raft::message::{CurrentLeader, Request, Response};

use crate::handle::ControllerHandle;

/// The topic of the metadata log.
pub(super) const TOPIC: &str = "__cluster_metadata";

/// The topic name, for responses.
pub(crate) fn topic_name() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

/// A nullable string of a request.
pub(super) fn text(value: &Option<StrBytes>) -> Option<String> {
    value.as_ref().map(StrBytes::to_string)
}

/// The leader's id on the wire; -1 if there is none.
pub(super) fn leader_id(leader: &CurrentLeader) -> BrokerId {
    BrokerId(leader.id.unwrap_or(-1))
}

/// Extracts the only partition of a request or response. Evaluates to `None` unless the message names
/// partition 0 of the metadata topic and nothing else.
macro_rules! only_partition {
    ($request:expr, $name:ident, $index:ident) => {
        match $request.topics.as_slice() {
            [topic] if topic.$name.as_str() == $crate::api::raft::TOPIC => {
                match topic.partitions.as_slice() {
                    [partition] if partition.$index == 0 => Some(partition),
                    _ => None,
                }
            }
            _ => None,
        }
    };
}

/// Builds the `NodeEndpoints` list of a response, with the leader's endpoint as a `$type`. The list is empty
/// if the leader or its endpoint is unknown, or if `$version` is below `$least`.
macro_rules! node_endpoints {
    ($type:ty, $leader:expr, $least:expr, $version:expr) => {{
        let leader: &raft::message::CurrentLeader = $leader;
        let known = leader.id.zip(leader.endpoint.as_ref()).filter(|_| $version >= $least);
        let endpoints = known.map(|(id, endpoint)| {
            <$type>::default()
                .with_node_id(protocol::messages::BrokerId(id))
                .with_host(protocol::StrBytes::from_string(endpoint.host.clone()))
                .with_port(endpoint.port.into())
        });
        endpoints.into_iter().collect()
    }};
}

/// Extracts the current leader from a response. The leader's endpoint is taken to be for `$listener`, the
/// listener that the request was sent to.
macro_rules! current_leader {
    ($listener:expr, $id:expr, $epoch:expr, $endpoints:expr) => {{
        let id = Some($id.0).filter(|id| *id >= 0);
        let endpoint = $endpoints.iter().find(|endpoint| Some(endpoint.node_id.0) == id);
        let endpoint = endpoint
            .and_then(|endpoint| $crate::api::raft::endpoint($listener, &endpoint.host, endpoint.port));
        raft::message::CurrentLeader { id, epoch: $epoch, endpoint }
    }};
}

/// The endpoints of a leader or voter in a request.
macro_rules! endpoints {
    ($listeners:expr) => {{
        let endpoints = $listeners.iter().map(|listener| raft::Endpoint {
            name: listener.name.to_string(),
            host: listener.host.to_string(),
            port: listener.port,
        });
        endpoints.collect()
    }};
}

/// Converts Raft endpoints to `$type`, the listener type of a request.
macro_rules! listeners {
    ($type:ty, $endpoints:expr) => {{
        let listeners = $endpoints.iter().map(|endpoint: &raft::Endpoint| {
            <$type>::default()
                .with_name(protocol::StrBytes::from_string(endpoint.name.clone()))
                .with_host(protocol::StrBytes::from_string(endpoint.host.clone()))
                .with_port(endpoint.port)
        });
        listeners.collect()
    }};
}

pub(super) use {current_leader, endpoints, listeners, node_endpoints, only_partition};

/// An endpoint of the leader; `None` if the port is invalid.
pub(super) fn endpoint(listener: &str, host: &StrBytes, port: impl TryInto<u16>) -> Option<Endpoint> {
    Some(Endpoint { name: listener.to_owned(), host: host.to_string(), port: port.try_into().ok()? })
}

/// The cluster id on the wire.
pub(super) fn cluster_id(id: &Option<String>) -> Option<StrBytes> {
    id.clone().map(StrBytes::from_string)
}

/// Sends a request to the Raft node. `Err` if the node has stopped.
pub(super) async fn send_to_raft(
    controller: &ControllerHandle,
    listener: &str,
    request: Request,
) -> Result<Response, ErrorCode> {
    controller.raft(listener, request).await.ok_or(ErrorCode::BROKER_NOT_AVAILABLE)
}
