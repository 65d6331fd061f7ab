//! Shared parts of the hand-written Produce, Fetch and ShareFetch responses: topic keys, leader hints and the
//! response header.

use std::sync::Arc;

use net::{FrameMark, Outbox};
use protocol::wire::FieldWriter;
use uuid::Uuid;

/// How a request identifies a topic. Produce and Fetch use the name up to version 12, and the id in later
/// versions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum TopicKey {
    Name(Arc<str>),
    Id(Uuid),
}

/// A partition in a request.
pub(crate) type PartitionKey = (TopicKey, i32);

/// The leader of a partition, as a hint in a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderHint {
    pub(crate) id: i32,
    pub(crate) epoch: i32,
}

/// The address of a node in a response.
pub(crate) struct NodeEndpoint {
    pub(crate) node_id: i32,
    pub(crate) host: String,
    pub(crate) port: i32,
    pub(crate) rack: Option<String>,
}

/// Looks up partition leaders and their addresses, which a response includes to redirect the client.
pub(crate) trait Leaders {
    /// The leader of a partition. The topic is given by name or id.
    fn leader_of(&self, name: Option<&str>, id: Option<Uuid>, partition: i32) -> Option<LeaderHint>;
    /// The nodes' addresses on the client's listener. Duplicates and unknown nodes are left out.
    fn node_endpoints(&self, ids: &[i32]) -> Vec<NodeEndpoint>;
}

/// Begins a response frame with its header. `flexible` must match the version of the response.
pub(crate) fn begin_response(out: &mut Outbox, correlation_id: i32, flexible: bool) -> FrameMark {
    let mark = out.begin_frame();
    out.buffer().extend_from_slice(&correlation_id.to_be_bytes());
    if flexible {
        out.buffer().push(0);
    }
    mark
}

/// Writes the tagged fields that end a Produce or Fetch response. They hold the addresses of the partition
/// leaders that the response redirects the client to.
pub(crate) fn put_node_endpoints(w: &mut FieldWriter<'_>, endpoints: &[NodeEndpoint]) {
    if endpoints.is_empty() {
        w.no_tags();
        return;
    }

    w.tags(1);
    w.tag(0, |w| {
        w.array(endpoints.len());
        for endpoint in endpoints {
            w.i32(endpoint.node_id);
            w.string(&endpoint.host);
            w.i32(endpoint.port);
            w.nullable_string(endpoint.rack.as_deref());
            w.no_tags();
        }
    });
}
