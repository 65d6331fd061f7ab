//! Lets the control API read topics, logs, groups and transactions, and send requests without a connection.
//!
//! The async methods must run on the broker's runtime.

mod groups;
mod logs;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use coordinator::partition_for;
use metadata::image::resource_type;
use net::{ConnectionInfo, Outbox, RequestOutcome, Service};
use protocol::messages::DescribeConfigsRequest;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use protocol::request::{RequestHeader, parse_response_header};
use protocol::{Encodable, ErrorCode, Principal, Request, StrBytes, guard};

pub use self::groups::{SeenGroup, SeenMember};
pub use self::logs::{LedLog, LogPiece};
use crate::api;
use crate::connection_state::ConnectionState;
pub use crate::dev_hooks::changes::ChangeListener;
use crate::metadata_cache::{self, GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::metrics::OpenConnection;
use crate::server::BrokerService;

/// The state of a transactional id at its coordinator.
#[derive(Clone, Copy, Debug)]
pub struct SeenTransaction {
    /// Kafka's name for the transaction's state.
    pub state: &'static str,
    /// The producer's `transaction.timeout.ms`.
    pub timeout_ms: i32,
}

/// Why [`BrokerService::request`] got no response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The request cannot be encoded, or the response cannot be decoded.
    #[error("{0}")]
    Codec(String),
    /// The broker would have closed the connection instead of responding. The string says why.
    #[error("{0}")]
    Closed(String),
    /// The request was forwarded to the controller, and got no response.
    #[error("the controller does not respond")]
    NoController,
    /// The request is a Produce with acks=0.
    #[error("the request has no response")]
    NoResponse,
}

impl RequestError {
    fn codec(error: impl ToString) -> Self {
        Self::Codec(error.to_string())
    }
}

/// Whether a topic is one of Kafka's internal topics.
pub fn is_internal(topic: &str) -> bool {
    metadata_cache::is_internal(topic)
}

/// The topic whose leaders coordinate groups.
pub const GROUPS_TOPIC: &str = GROUP_METADATA_TOPIC;
/// The topic whose leaders coordinate transactions.
pub const TRANSACTIONS_TOPIC: &str = TRANSACTION_STATE_TOPIC;

/// The partition of a coordinator's topic that owns a group id or a transactional id.
pub fn partition_of_id(id: &str, partitions: usize) -> i32 {
    partition_for(id, i32::try_from(partitions).unwrap_or(i32::MAX))
}

impl BrokerService {
    /// Handles a request in-process, without authorization or quotas. The response must not contain records.
    ///
    /// # Errors
    ///
    /// There is no response that can be decoded. See [`RequestError`].
    pub async fn request<Q: Request + Encodable>(
        &self,
        version: i16,
        request: Q,
    ) -> Result<Q::Response, RequestError> {
        let mut frame = BytesMut::new();
        RequestHeader::put(Q::KEY, version, 0, Some("dev"), &mut frame);
        request.encode(&mut frame, version).map_err(RequestError::codec)?;
        let response = self.respond(frame).await?;
        let (_, body) = parse_response_header(Q::KEY, version, &response).map_err(RequestError::codec)?;
        guard::decode_response::<Q>(version, response.slice(body..)).map_err(RequestError::codec)
    }

    /// Dispatches a request frame, and returns the response without its size field.
    async fn respond(&self, mut frame: BytesMut) -> Result<Bytes, RequestError> {
        // The handlers need a connection, so create a local one that serves only this request.
        let localhost = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let principal = Arc::new(Principal::anonymous());
        let handshake = net::tcp::Handshake::Plain;
        let info =
            ConnectionInfo { listener: "".into(), peer: localhost, local: localhost, handshake, principal };
        let mut connection = ConnectionState::new(&info, None, OpenConnection::default());

        // `RequestOutcome::Early` means that the request cannot be handled yet. Wait, and dispatch it again.
        let mut out = loop {
            let mut out = Outbox::new();
            let outcome = api::dispatch(&self.ctx, &mut connection, &mut frame, &mut out);
            self.turn_ended(&mut connection);
            match outcome {
                RequestOutcome::Responded => break out,
                RequestOutcome::Early(wait) => wait.await,
                RequestOutcome::Pending(pending)
                | RequestOutcome::Exclusive(pending)
                | RequestOutcome::Last(pending) => {
                    break pending.await.ok_or(RequestError::NoController)?;
                }
                RequestOutcome::NoResponse => return Err(RequestError::NoResponse),
                RequestOutcome::Close(reason) => return Err(RequestError::Closed(reason)),
            }
        };

        Ok(Bytes::from(std::mem::take(out.buffer())).split_off(size_of::<i32>()))
    }

    /// All properties of a topic, as DescribeConfigs returns them. They come from the broker's metadata even
    /// in ZooKeeper mode, because ZooKeeper may be unavailable.
    pub fn topic_configs(&self, topic: &str) -> Vec<DescribeConfigsResourceResult> {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(resource_type::TOPIC)
            .with_resource_name(StrBytes::from_string(topic.to_owned()))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let described = self.ctx.settings_source.describe(&self.ctx.metadata.image(), &request);
        described.results.into_iter().flat_map(|result| result.configs).collect()
    }

    /// The state of a transactional id. `None` if the id is unknown.
    ///
    /// # Errors
    ///
    /// This broker is not currently the id's coordinator.
    pub fn seen_transaction(&self, id: &str) -> Result<Option<SeenTransaction>, ErrorCode> {
        let known = self.ctx.transactions.describe(id)?;
        Ok(known.map(|known| SeenTransaction { state: known.state.name(), timeout_ms: known.timeout_ms }))
    }
}
