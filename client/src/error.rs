//! The client's errors. Each says whether it is retriable, and names the broker if there is one.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use net::client::ClientError;
use protocol::ErrorCode;
use protocol::versions::{self, ApiKey};

use crate::config::ConfigError;
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::records::RecordError;

/// The result of most calls.
pub type Result<T> = std::result::Result<T, Error>;

/// The error of a client call. It can be cloned, because one failure may affect many records.
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// use minikafka_client::{Error, ErrorCode};
///
/// match client.topic("orders").await {
///     Ok(topic) => println!("{} partitions", topic.partitions.len()),
///     Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
///         println!("no orders yet");
///     }
///     Err(Error::Authentication { node, reason }) => println!("{node} does not let us in: {reason}"),
///     Err(error) if error.is_retriable() => println!("later, perhaps: {error}"),
///     Err(error) => return Err(error),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A broker responded with an error code.
    #[error("{api} on {node}: {}", .message.as_deref().filter(|text| !text.is_empty()).unwrap_or_else(|| .code.message()))]
    Refused {
        /// The name of the API, such as `CreateTopics`.
        api: &'static str,
        /// The node that responded.
        node: Arc<Node>,
        /// The error code of the response.
        code: ErrorCode,
        /// The broker's error message.
        message: Option<String>,
    },
    /// Connecting to a broker failed, or a request got no usable response.
    #[error("{node}: {}", describe(.source))]
    Connection {
        /// The node that the client tried to reach.
        node: Arc<Node>,
        /// The underlying error.
        source: Arc<ClientError>,
    },
    /// SASL authentication failed, for example because of a wrong password.
    #[error("{node}: {reason}")]
    Authentication {
        /// The node that the client tried to reach.
        node: Arc<Node>,
        /// Why authentication failed.
        reason: String,
    },
    /// The TLS handshake failed, for example because of an untrusted certificate.
    #[error("{node}: SSL handshake failed: {reason}")]
    Tls {
        /// The node that the client tried to reach.
        node: Arc<Node>,
        /// What is wrong.
        reason: String,
    },
    /// A required node, topic, partition or leader is unavailable, or the client is not authorized to see it.
    #[error("{what}")]
    Missing {
        /// What is missing, as a sentence.
        what: String,
        /// The corresponding Kafka error code.
        code: ErrorCode,
    },
    /// A record is larger than `max.request.size` or `buffer.memory`.
    #[error("a record of {size} bytes is too large: the limit is {limit}")]
    TooLarge {
        /// The size of the record.
        size: usize,
        /// The smaller of the two limits.
        limit: usize,
    },
    /// The producer's buffer (`buffer.memory`) stayed full for `max.block.ms`.
    #[error("no buffer memory became available for the record within {} ms", .0.as_millis())]
    Full(Duration),
    /// Records of a partition cannot be read. The consumer can seek to a later offset.
    #[error("{partition} at offset {offset}: {source}")]
    Unreadable {
        /// The partition.
        partition: TopicPartition,
        /// The offset of the first record that cannot be read.
        offset: i64,
        /// What is wrong.
        source: RecordError,
    },
    /// Records were deleted before the consumer could read them, usually by retention. It goes on after them.
    #[error("records were deleted before they were read: {}", list(.0))]
    Gap(Vec<(TopicPartition, Range<i64>)>),
    /// A record was not processed in time, because its handler hangs or keeps failing. The group gets it again.
    #[error("{partition}: the record at offset {offset} was not processed within {} ms", .limit.as_millis())]
    Stuck {
        /// The partition.
        partition: TopicPartition,
        /// The offset of the record.
        offset: i64,
        /// `max.poll.interval.ms`, or for a [`Processor`](crate::Processor) also `transaction.timeout.ms`.
        limit: Duration,
    },
    /// This many records were still in progress when the consumer closed. The group gets them again.
    #[error("records were still in progress when the consumer closed: {0}")]
    Unfinished(usize),
    /// The partition is not assigned to this consumer.
    #[error("{0} is not assigned to this consumer")]
    NotAssigned(TopicPartition),
    /// The call is invalid in the producer's current transaction state.
    #[error("{0}")]
    Transaction(&'static str),
    /// A part of the transaction has failed. It can only be aborted.
    #[error("the transaction must be aborted: {0}")]
    MustAbort(Arc<Error>),
    /// The runtime shut down, or the producer or consumer was closed.
    #[error("closed")]
    Closed,
    /// The call timed out. It may still have taken effect.
    #[error("timed out after {} ms: {last}", .after.as_millis())]
    TimedOut {
        /// The timeout that expired.
        after: Duration,
        /// Why the last attempt failed.
        last: Arc<Error>,
    },
}

fn list(gaps: &[(TopicPartition, Range<i64>)]) -> String {
    let gaps =
        gaps.iter().map(|(partition, gap)| format!("{partition} from {} to {}", gap.start, gap.end - 1));
    Vec::from_iter(gaps).join(", ")
}

/// Describes a connection error without the node's address.
fn describe(error: &ClientError) -> String {
    match error {
        ClientError::Connect { source, .. } => source.to_string(),
        // Every broker supports Metadata, so this node must be a controller.
        ClientError::UnsupportedVersion { key: ApiKey::METADATA } => {
            "this is a controller's listener, but the request needs a broker's".to_owned()
        }
        ClientError::UnsupportedVersion { key } => {
            let name = versions::api(*key).map_or("this request", |api| api.name);
            format!(
                "this listener does not support {name}. It belongs to another kind of node, or to another release"
            )
        }
        error => error.to_string(),
    }
}

impl Error {
    pub(crate) fn missing(code: ErrorCode, what: impl Into<String>) -> Self {
        Error::Missing { what: what.into(), code }
    }

    pub(crate) fn connection(node: &Arc<Node>, source: ClientError) -> Self {
        let node = node.clone();
        match source {
            ClientError::Authentication(reason) => Error::Authentication { node, reason },
            ClientError::Tls(reason) => Error::Tls { node, reason },
            source => Error::Connection { node, source: Arc::new(source) },
        }
    }

    /// Whether the node offers no version of the API that this call can use.
    pub fn is_unsupported(&self) -> bool {
        match self {
            Error::Connection { source, .. } => matches!(**source, ClientError::UnsupportedVersion { .. }),
            error => error.code() == Some(ErrorCode::UNSUPPORTED_VERSION),
        }
    }

    /// Whether retrying the same call may succeed.
    pub fn is_retriable(&self) -> bool {
        match self {
            Error::Config(_)
            | Error::Authentication { .. }
            | Error::Tls { .. }
            | Error::TooLarge { .. }
            | Error::Unreadable { .. }
            | Error::Gap(_)
            | Error::Stuck { .. }
            | Error::Unfinished(_)
            | Error::NotAssigned(_)
            | Error::Transaction(_)
            | Error::MustAbort(_)
            | Error::Closed => false,
            Error::Refused { code, .. } => code.is_retriable(),
            Error::Connection { source, .. } => {
                !matches!(**source, ClientError::UnsupportedVersion { .. } | ClientError::Malformed { .. })
            }
            Error::Missing { code, .. } => *code != ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            Error::Full(_) | Error::TimedOut { .. } => true,
        }
    }

    /// Returns the Kafka error code, if there is one. For a timeout, returns the code of the last attempt.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Refused { code, .. } | Error::Missing { code, .. } => Some(*code),
            Error::TimedOut { last, .. } | Error::MustAbort(last) => last.code(),
            _ => None,
        }
    }

    /// The broker that the error came from, if any.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// if let Err(error) = client.topic("orders").await {
    ///     println!("{:?} has the reason in its log", error.node().map(|node| &node.host));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn node(&self) -> Option<&Node> {
        match self {
            Error::Refused { node, .. }
            | Error::Connection { node, .. }
            | Error::Authentication { node, .. }
            | Error::Tls { node, .. } => Some(node),
            Error::TimedOut { last, .. } | Error::MustAbort(last) => last.node(),
            _ => None,
        }
    }
}

/// Whether a coordinator's error ends a group membership for good. The crate's documentation lists these.
pub(crate) fn ends_membership(error: &Error) -> bool {
    const FATAL: [ErrorCode; 8] = [
        ErrorCode::FENCED_INSTANCE_ID,
        ErrorCode::UNRELEASED_INSTANCE_ID,
        ErrorCode::INVALID_GROUP_ID,
        ErrorCode::INVALID_SESSION_TIMEOUT,
        ErrorCode::INVALID_REGULAR_EXPRESSION,
        ErrorCode::INVALID_REQUEST,
        ErrorCode::UNSUPPORTED_ASSIGNOR,
        ErrorCode::UNSUPPORTED_VERSION,
    ];
    match error {
        Error::Connection { source, .. } => matches!(**source, ClientError::UnsupportedVersion { .. }),
        error => error.code().is_some_and(|code| FATAL.contains(&code)),
    }
}
