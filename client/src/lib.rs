//! An async client for Apache Kafka and minikafka, built on tokio. It does not use librdkafka, but needs a C
//! compiler to build aws-lc, lz4 and zstd.
//!
//! A [`Client`] holds the configuration and metadata for one cluster. Use it to create a [`Producer`], a
//! [`Consumer`], a [`ShareConsumer`] or an [`Admin`] client. Keys and values are bytes.
//!
//! This program writes a record and reads it back. It needs tokio's `macros` and `rt-multi-thread` features,
//! and a broker that auto-creates topics, such as `minikafka dev`.
//!
//! ```no_run
//! use minikafka_client::{Client, OffsetReset, Record, Result};
//!
//! #[tokio::main]
//! async fn main() -> Result<()> {
//!     let client = Client::builder()
//!         .bootstrap_servers("localhost:9092")
//!         .group_id("billing")
//!         .auto_offset_reset(OffsetReset::Earliest)
//!         .build()?;
//!
//!     // The first await buffers the record, and the second waits for the acknowledgement.
//!     let producer = client.producer()?;
//!     let delivery = producer.send(Record::to("orders").key("ada").value("12 EUR")).await?;
//!     println!("written at offset {:?}", delivery.await?.offset);
//!
//!     let mut consumer = client.consumer()?;
//!     consumer.subscribe(["orders"])?;
//!     println!("read {:?}", consumer.recv().await?.value);
//!     consumer.close().await
//! }
//! ```
//!
//! # Delivery guarantees
//!
//! **Producers are idempotent by default**, so their retries neither duplicate nor reorder the records of a
//! partition. Setting `acks` to 0 or 1, or `retries` to 0, turns idempotence off. [`Producer::send`] only
//! buffers a record: await its [`Delivery`] to learn whether it was written. A record that times out
//! (`delivery.timeout.ms`) may still have been written, so sending it again can create a duplicate. Call
//! [`Producer::flush`] before the program exits. It waits for all buffered records, but does not report their
//! errors.
//!
//! **Consumers deliver at least once by default.** A record becomes eligible for auto-commit when you ask for
//! the next one, unsubscribe or call [`Consumer::close`], so finish processing it first. If you hand records
//! to other tasks, set `enable.auto.commit=false` and use [`Consumer::commit_offsets`]. A new group starts at
//! the end of each partition unless you set `auto.offset.reset=earliest`.
//!
//! **For exactly-once processing**, set a `transactional.id`, disable auto-commit, and add the consumer's
//! offsets to each transaction with [`Producer::send_offsets`]. Consumers need
//! `isolation.level=read_committed` to skip aborted records. After [`Producer::abort`], seek the consumer
//! back, or the next commit skips the input of the aborted transaction.
//!
//! **A record belongs to the assignment that delivered it.** Once its partition has been revoked or lost,
//! commits and transactions for it fail with [`Error::NotAssigned`], even if the consumer has that partition
//! again. Abort and seek back as usual: the consumer does not go back further than what the group has
//! committed since.
//!
//! # Errors
//!
//! The client retries unreachable brokers, moved leaders and moved coordinators by itself. A consumer returns
//! other errors, such as a denied permission or a failed login, and then backs off and tries again, so you
//! can log them and go on.
//!
//! Only these end a consumer's or share consumer's membership for good: `FENCED_INSTANCE_ID`,
//! `UNRELEASED_INSTANCE_ID`, `INVALID_GROUP_ID`, `INVALID_SESSION_TIMEOUT`, `INVALID_REGULAR_EXPRESSION`,
//! `INVALID_REQUEST`, `UNSUPPORTED_ASSIGNOR`, and a group protocol that the brokers do not support.
//! [`Consumer::recv`] returns such an error once and [`Error::Closed`] after it, and [`Consumer::stream`]
//! ends.
//!
//! # Cancellation
//!
//! `tokio::select!` and `tokio::time::timeout` cancel a call by dropping its future.
//!
//! - [`Consumer::recv`], [`Consumer::poll`] and [`ShareConsumer::recv`] are cancel safe: no record is lost.
//! - If [`Producer::send`] is cancelled, the record is not sent. Dropping a [`Delivery`] only discards the
//!   result, and the record is still sent.
//! - A cancelled admin call or commit may still take effect. If [`Producer::send_offsets`] is cancelled,
//!   abort the transaction.
//! - A dropped [`Producer`] keeps sending its buffered records for as long as the runtime runs.
//! - A dropped [`Consumer`] leaves its group without committing. Use [`Consumer::close`] instead.
//!
//! # Configuration
//!
//! Use the typed methods of [`ClientBuilder`], or pass Kafka's property names to [`ClientBuilder::set`].
//! [`Config::KEYS`] lists the properties, and [`Config::set_all`] applies the entries of a Java properties
//! file. Defaults follow the Java client, except that `allow.auto.create.topics` is `false`. That property
//! affects only consumers: a producer creates a missing topic if the broker allows it. Literals for unsigned
//! properties need a suffix, as in `100_usize`.
//!
//! ```
//! use std::time::Duration;
//!
//! use minikafka_client::Client;
//!
//! let client = Client::builder()
//!     .bootstrap_servers("kafka-1:9092,kafka-2:9092")
//!     .linger(Duration::from_millis(20))
//!     .max_poll_records(100_usize)
//!     .set("compression.type", "zstd")?
//!     .client_rack("eu-west-1a")
//!     .build()?;
//! # Ok::<(), minikafka_client::Error>(())
//! ```
//!
//! With `client.rack`, a [`Consumer`] fetches from a replica in its own rack if there is one, and falls back
//! to the leader if that replica fails. The brokers must set `broker.rack` and
//! `replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector`. The client does not
//! report which replica served a record.
//!
//! The client logs through `tracing`: joins, assignments and offset resets at INFO, and truncation, failed
//! auto-commits and unreachable brokers at WARN. It mentions each unreachable address at most every 30
//! seconds.
//!
//! If a broker throttles the client, its next requests to that broker wait, and their timeouts are extended.
//!
//! # TLS and SCRAM
//!
//! Security properties are set by name, as in Java. [`Config::SECURITY_KEYS`] lists them, including those for
//! client certificates, PLAIN and OAUTHBEARER. Kerberos is not supported.
//!
//! ```no_run
//! use minikafka_client::Client;
//!
//! let login = "org.apache.kafka.common.security.scram.ScramLoginModule required \
//!              username=\"ada\" password=\"secret\";";
//! let client = Client::builder()
//!     .bootstrap_servers("kafka.example.com:9093")
//!     .set("security.protocol", "SASL_SSL")?
//!     .set("ssl.truststore.type", "PEM")?
//!     .set("ssl.truststore.location", "ca.pem")?
//!     .set("sasl.mechanism", "SCRAM-SHA-512")?
//!     .set("sasl.jaas.config", login)?
//!     .build()?;
//! # Ok::<(), minikafka_client::Error>(())
//! ```
//!
//! Without a truststore, the system's CA certificates are trusted. A TLS error that says `UnknownIssuer` or
//! `CaUsedAsEndEntity` means that the truststore lacks the broker's certificate or its CA.
//!
//! `build` loads the files but does not connect, so [`Error::Tls`] and [`Error::Authentication`] appear on
//! first use.
//!
//! To copy these properties between configurations, use [`Config::set_security`]. Assigning to
//! [`Config::security`] also replaces `retries` and three other properties.

#![warn(unnameable_types)]

// Logic such as the metadata cache and the retry policy does no IO, and takes the time as an argument. Thin
// async wrappers do the waiting and sending.

mod admin;
mod answers;
mod assignor;
mod client;
mod config;
mod connections;
mod consumer;
mod error;
mod fairness;
mod leaders;
pub mod messages;
mod metadata;
mod node;
mod partition;
mod partitioner;
mod producer;
mod records;
mod retry;
mod share;
#[cfg(test)]
mod spawned;
mod target;
mod text;

pub use admin::*;
pub use answers::Ask;
pub use assignor::{Assignor, Strategies};
pub use client::{Answer, Client};
pub use config::security::SecurityConfig;
pub use config::{
    Acks, ClientBuilder, Config, ConfigError, FromText, GroupProtocol, IsolationLevel, OffsetReset,
};
pub use consumer::{Consumer, GroupCredentials, Rebalance, RebalanceListener};
pub use error::{Error, Result};
pub use metadata::{Partition, Topic};
pub use net::client::ClientError;
pub use node::Node;
pub use partition::TopicPartition;
pub use partitioner::{Choose, Partitioner, partition_for_key};
pub use producer::{Delivery, Position, Producer, Record};
pub use protocol::acl::{Operation, PatternType, Permission, ResourceType};
pub use protocol::batch::{BatchError, HeaderRef, OpenRecordsError, RecordFormatError};
pub use protocol::compress::{Codec, DecompressError};
pub use protocol::scram::ScramMechanism;
pub use protocol::{ErrorCode, Principal};
pub use records::{Received, RecordError};
pub use share::{Acknowledge, ShareConsumer, SharedRecord};
pub use target::Target;

// Third-party types that appear in records, metadata and raw requests.
#[doc(no_inline)]
pub use bytes::Bytes;
#[doc(no_inline)]
pub use protocol::StrBytes;
#[doc(no_inline)]
pub use uuid::Uuid;
