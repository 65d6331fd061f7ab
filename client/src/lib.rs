//! An async client for Apache Kafka and minikafka, built on tokio. It does not use librdkafka, and without
//! its default [features](#cargo-features) it needs no C compiler.
//!
//! A [`Client`] holds the configuration and metadata for one cluster. Use it to create a [`Producer`], a
//! [`Consumer`], a [`ShareConsumer`] or an [`Admin`] client. Keys and values are bytes.
//!
//! This program writes a record, and prints the topic's records until Ctrl-C. It needs tokio's `macros`,
//! `rt-multi-thread` and `signal` features, and a broker that auto-creates topics, such as `minikafka dev`.
//!
//! ```no_run
//! use minikafka_client::{Client, Received, Record, Result};
//!
//! #[tokio::main]
//! async fn main() -> Result<()> {
//!     let client = Client::builder().bootstrap_servers("localhost:9092").group_id("billing").build()?;
//!
//!     // The first await buffers the record, and the second waits for the acknowledgement.
//!     let producer = client.producer()?;
//!     let delivery = producer.send(Record::to("orders").key("ada").value("12 EUR")).await?;
//!     println!("written at offset {:?}", delivery.await?.offset);
//!
//!     let mut consumer = client.consumer()?;
//!     consumer.subscribe(["orders"])?;
//!     consumer.run(tokio::signal::ctrl_c(), bill).await
//! }
//!
//! async fn bill(order: &Received) -> Result<()> {
//!     println!("read {:?}", order.value);
//!     Ok(())
//! }
//! ```
//!
//! # Which consumer to use
//!
//! Each `run` calls your handler until a shutdown or an error, and then commits and leaves the group.
//!
//! | To process records | Use | A record counts as processed |
//! |---|---|---|
//! | one after the other | [`Consumer::run`] | when the handler returns `Ok` |
//! | concurrently, or with retries | [`Worker`] | when the handler returns `Ok` |
//! | exactly once, with Kafka as the output | [`Processor::run`] | when its transaction commits |
//! | as a queue, with more workers than partitions | [`ShareConsumer::run`] | when the handler returns `Ok` |
//! | in your own loop | [`Consumer::recv`], [`Consumer::poll`] | when you ask for more, or commit |
//! | in your own tasks | [`ConcurrentConsumer`], [`PartitionedConsumer`] | when you mark it |
//!
//! A [`ConsumerHandle`] commits, pauses, seeks and reports the lag from any other task.
//!
//! # Delivery guarantees
//!
//! **Producers are idempotent by default**, so their retries neither duplicate nor reorder the records of a
//! partition. Setting `acks` to 0 or 1, or `retries` to 0, turns idempotence off. [`Producer::send`] buffers a
//! record. It is written once its [`Delivery`] returns `Ok`.
//! [`Producer::flush`] returns an error that no delivery has returned. A record that times
//! out (`delivery.timeout.ms`) may still have been written, so sending it again can create a duplicate.
//!
//! **Consumers deliver at least once.** Only processed records are committed, also in a rebalance and in
//! [`Consumer::close`]. A new group starts at the oldest record, and skips those of aborted transactions. If
//! records are deleted before they are read, the consumer returns [`Error::Gap`] once, and goes on at the oldest
//! that is left. A record that is not processed within `max.poll.interval.ms` causes [`Error::Stuck`].
//!
//! **A [`Processor`] writes exactly once.** To run the transactions yourself, set a `transactional.id`, and add
//! the consumer's offsets to each with [`Producer::send_offsets`]. Records from `recv` and `poll` are then not
//! auto-committed, and [`Producer::abort`] makes them come again, also for a consumer without a group.
//!
//! **A record belongs to the assignment that delivered it.** Once its partition has been revoked or lost,
//! commits and transactions for it fail with [`Error::NotAssigned`], even if the consumer has that partition
//! again.
//!
//! # Errors
//!
//! The client retries unreachable brokers, moved leaders and moved coordinators by itself. A consumer returns
//! other errors, such as a denied permission or a failed login, and then backs off and tries again, so your
//! own loop can log them and go on. `run` ends with the first error.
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
//! - If [`Producer::send`] is cancelled, the record is not sent, unless a later send for its topic has already
//!   completed. Dropping a [`Delivery`] does not cancel its record.
//! - A cancelled admin call or commit may still take effect. A transaction whose
//!   [`Producer::send_offsets`] was cancelled may or may not have those offsets.
//! - A dropped [`Producer`] keeps sending its buffered records for as long as the runtime runs.
//! - A dropped consumer leaves its group without committing, so its latest records come again. If the runtime is
//!   ending, that delays it by up to a second.
//!
//! # Configuration
//!
//! Use the typed methods of [`ClientBuilder`], or pass Kafka's property names to [`ClientBuilder::set`].
//! [`Config::KEYS`] lists the properties, and [`Config::set_all`] applies the entries of a Java properties
//! file. Defaults follow the Java client, except for `auto.offset.reset=earliest`,
//! `isolation.level=read_committed`, `partition.assignment.strategy=cooperative-sticky`,
//! `share.acquire.mode=record_limit` and `allow.auto.create.topics=false`. The last affects only consumers: a producer creates a missing topic if the
//! broker allows it. Literals for unsigned properties need a suffix, as in `100_usize`.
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
//! # Coming from librdkafka
//!
//! [`ClientBuilder::set`] and [`ClientBuilder::properties_file`] also take these names of librdkafka. Any
//! other unknown property is an error that names it.
//!
//! | Area | Properties |
//! |---|---|
//! | Connections | `metadata.broker.list`, `socket.timeout.ms`, `topic.metadata.refresh.interval.ms` |
//! | Producers | `compression.codec`, `max.in.flight`, `message.max.bytes`, `message.send.max.retries`, `message.timeout.ms`, `partitioner`, `queue.buffering.max.kbytes`, `queue.buffering.max.ms`, `request.required.acks` |
//! | Consumers | `fetch.message.max.bytes`, `fetch.wait.max.ms`, and values of `auto.offset.reset` such as `smallest` |
//! | SASL | `sasl.mechanisms`, `sasl.username`, `sasl.password`, `sasl.oauthbearer.client.id`, `sasl.oauthbearer.client.secret` |
//! | TLS, with PEM files or text | `ssl.ca.location`, `ssl.ca.pem`, `ssl.certificate.location`, `ssl.certificate.pem`, `ssl.key.location`, `ssl.key.pem` |
//! | Only with the value that this client follows | `enable.auto.offset.store=true`, `enable.partition.eof=false`, `enable.ssl.certificate.verification=true`, `sasl.oauthbearer.method=oidc`, `socket.keepalive.enable=true` |
//! | Ignored, with a warning | `api.version.request`, `batch.num.messages`, `broker.address.family`, `queue.buffering.max.messages` |
//!
//! These differences matter when you replace a program that uses librdkafka:
//!
//! - **Most keys go to another partition**, unless you set `partitioner=consistent_random` or
//!   [`KeyHash::Crc32`].
//! - A new group starts at the oldest record. To share a group with members that have librdkafka's default
//!   assignors, set `partition.assignment.strategy=range`.
//! - Producers are idempotent, so `max.in.flight` can be at most 5 unless you set `enable.idempotence=false`.
//! - `request.timeout.ms` and `socket.timeout.ms` are one property: how long to wait for a response.
//! - Each broker address needs its port, and `ssl.ca.location` must be a file, not a directory.
//!
//! Host name verification is disabled only by an empty `ssl.endpoint.identification.algorithm`, not by
//! `none`.
//!
//! # Cargo features
//!
//! All features are on by default. Without one, whatever needs it returns an error that names the feature.
//! Plaintext connections, PLAIN, SCRAM, token callbacks, gzip and snappy need none.
//!
//! | Feature | Adds | Needs a C compiler |
//! |---|---|---|
//! | `tls` | TLS through rustls, with PEM certificates. Without `aws-lc`, choose a provider with `ClientBuilder::crypto_provider` | no |
//! | `aws-lc` | `tls`, with aws-lc as the default crypto provider | yes |
//! | `keystores` | `tls`, JKS and PKCS12 files, and encrypted keys | yes |
//! | `oauth` | `tls`, and tokens from `sasl.oauthbearer.token.endpoint.url` | yes |
//! | `patterns` | [`Consumer::subscribe_pattern`] | no |
//! | `lz4`, `zstd` | Writing and reading batches with that codec | yes |
//!
//! # TLS and SCRAM
//!
//! Security properties are set by name, as in Java. [`Config::SECURITY_KEYS`] lists them, including those for
//! client certificates, PLAIN and OAUTHBEARER. [`ClientBuilder::oauth_token`] takes tokens from your code.
//! Kerberos is not supported.
//!
//! ```no_run
//! use minikafka_client::Client;
//!
//! let client = Client::builder()
//!     .bootstrap_servers("kafka.example.com:9093")
//!     .set("security.protocol", "SASL_SSL")?
//!     .set("ssl.truststore.type", "PEM")?
//!     .set("ssl.truststore.location", "ca.pem")?
//!     .set("sasl.mechanism", "SCRAM-SHA-512")?
//!     .set("sasl.username", "ada")?
//!     .set("sasl.password", "secret")?
//!     .build()?;
//! # Ok::<(), minikafka_client::Error>(())
//! ```
//!
//! `sasl.jaas.config` works too, in place of the user name and password.
//!
//! Without a truststore, the system's CA certificates are trusted. A TLS error that says `UnknownIssuer` or
//! `CaUsedAsEndEntity` means that the truststore lacks the broker's certificate or its CA.
//!
//! `build` loads the files but does not connect, so [`Error::Tls`] and [`Error::Authentication`] appear on
//! first use.
//!
//! To copy these properties between configurations, assign [`Config::security`].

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
mod inputs;
mod leaders;
/// The request and response structs for [`Client::call`].
pub use protocol::messages;
mod metadata;
mod node;
mod partition;
mod partitioner;
mod processor;
mod producer;
mod records;
mod retry;
mod share;
#[cfg(test)]
mod spawned;
mod target;
mod text;
#[cfg(all(test, not(any(feature = "tls", feature = "patterns", feature = "lz4", feature = "zstd"))))]
mod without_features;
mod worker;

pub use admin::*;
pub use answers::Ask;
pub use assignor::{Assignor, Strategies};
pub use client::{Answer, Client};
pub use config::security::SecurityConfig;
pub use config::token::OauthToken;
pub use config::{
    Acks, AcquireMode, ClientBuilder, Config, ConfigError, FromText, GroupProtocol, IsolationLevel,
    OffsetReset,
};
pub use consumer::{
    ConcurrentConsumer, Consumer, ConsumerHandle, ConsumerStatistics, GroupCredentials, PartitionStatistics,
    PartitionStream, PartitionedConsumer, PendingRecord, Rebalance, RebalanceListener,
};
pub use error::{Error, Result};
pub use metadata::{Partition, Topic};
pub use net::client::ClientError;
pub use node::Node;
pub use partition::TopicPartition;
pub use partitioner::{Choose, KeyHash, Partitioner, partition_for_key};
pub use processor::Processor;
pub use producer::{Delivery, OwnedRecord, Position, Producer, Record};
pub use protocol::acl::{Operation, PatternType, Permission, ResourceType};
pub use protocol::batch::{BatchError, HeaderRef, OpenRecordsError, RecordFormatError};
pub use protocol::compress::{Codec, DecompressError};
pub use protocol::scram::ScramMechanism;
pub use protocol::{ErrorCode, Principal};
pub use records::{Received, RecordError};
pub use share::{Acknowledge, ShareConsumer, SharedRecord};
pub use target::Target;
pub use worker::{Order, Worker};

// Third-party types that appear in records, metadata and raw requests.
#[doc(no_inline)]
pub use bytes::Bytes;
#[doc(no_inline)]
pub use protocol::StrBytes;
#[cfg(feature = "tls")]
#[doc(no_inline)]
pub use rustls;
#[doc(no_inline)]
pub use uuid::Uuid;
