//! The client's errors. Each says whether it is retriable, and names the broker if there is one.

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
///
/// [`Error`] has an example.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a call failed. Clones share their parts, because one failure may concern many records.
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// use minikafka_client::{Error, ErrorCode};
///
/// match client.topic("orders").await {
///     Ok(topic) => println!("{} partitions", topic.partitions.len()),
///     Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => println!("no orders yet"),
///     Err(Error::Authentication { node, reason }) => println!("{node} does not let us in: {reason}"),
///     Err(error) if error.is_retriable() => println!("later, perhaps: {error}"),
///     Err(error) => return Err(error),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The configuration cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A broker answered with an error.
    #[error("{api} on {node}: {}", .message.as_deref().filter(|text| !text.is_empty()).unwrap_or_else(|| .code.message()))]
    Refused {
        /// Kafka's name of the request.
        api: &'static str,
        /// Who answered.
        node: Arc<Node>,
        /// The error code of the response.
        code: ErrorCode,
        /// What the broker says about it.
        message: Option<String>,
    },
    /// There is no connection to a broker, or it ended before the response.
    #[error("{node}: {}", describe(.source))]
    Connection {
        /// Who was asked.
        node: Arc<Node>,
        /// What happened.
        source: Arc<ClientError>,
    },
    /// The broker has refused the user or the password, or this client cannot log in.
    #[error("{node}: {reason}")]
    Authentication {
        /// Who was asked.
        node: Arc<Node>,
        /// What the broker says.
        reason: String,
    },
    /// There is no secure connection: one side does not trust the other, or they have nothing in common.
    #[error("{node}: SSL handshake failed: {reason}")]
    Tls {
        /// Who was asked.
        node: Arc<Node>,
        /// What is wrong.
        reason: String,
    },
    /// The cluster does not have the node, topic, partition or leader that is needed, or does not show it to this client.
    #[error("{what}")]
    Missing {
        /// What is missing, as a sentence.
        what: String,
        /// Kafka's code for it.
        code: ErrorCode,
    },
    /// A record is larger than `max.request.size` or `buffer.memory`.
    #[error("a record of {size} bytes is too large: the limit is {limit}")]
    TooLarge {
        /// The size of the record.
        size: usize,
        /// The lower one of the two.
        limit: usize,
    },
    /// `buffer.memory` was full for so long.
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
    /// The consumer does not read this partition.
    #[error("{0} is not assigned to this consumer")]
    NotAssigned(TopicPartition),
    /// The call does not fit the state of the producer's transaction.
    #[error("{0}")]
    Transaction(&'static str),
    /// A part of the transaction has failed. It can only be aborted.
    #[error("the transaction must be aborted: {0}")]
    MustAbort(Arc<Error>),
    /// The runtime ended, or the producer or consumer was closed.
    #[error("closed")]
    Closed,
    /// The time for a call is over.
    #[error("timed out after {} ms: {last}", .after.as_millis())]
    TimedOut {
        /// The time that the call had.
        after: Duration,
        /// Why the last attempt failed.
        last: Arc<Error>,
    },
}

/// What happened on a connection, without its address.
fn describe(error: &ClientError) -> String {
    match error {
        ClientError::Connect { source, .. } => source.to_string(),
        // Every broker supports Metadata.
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

    /// Whether the same call may succeed later, without a change.
    ///
    /// [`Error`] has an example.
    pub fn is_retriable(&self) -> bool {
        match self {
            Error::Config(_)
            | Error::Authentication { .. }
            | Error::Tls { .. }
            | Error::TooLarge { .. }
            | Error::Unreadable { .. }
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

    /// Kafka's error code, if there is one. After a timeout, it is that of the last attempt.
    ///
    /// [`Error`] has an example.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Refused { code, .. } | Error::Missing { code, .. } => Some(*code),
            Error::TimedOut { last, .. } | Error::MustAbort(last) => last.code(),
            _ => None,
        }
    }

    /// The broker that the error is about.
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
