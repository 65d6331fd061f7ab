//! Encodes and decodes Kafka's bytes: requests, responses, records and batches.
//!
//! Everything here is a pure function of its arguments: no IO, no clock, no randomness. Bytes from outside
//! are checked before any memory is allocated for them ([`guard`] for requests, [`wire`] for records). The only
//! shared state is the budget for large allocations ([`memory`]).
//!
//! Only this crate uses `kafka-protocol` directly. Other crates use its messages through [`messages`].

#[macro_use]
mod message;
#[macro_use]
mod schema;
mod generated;

pub mod acl;
#[cfg(feature = "server")]
pub mod api_versions;
pub mod batch;
pub mod compress;
#[cfg(feature = "server")]
pub mod diagnosis;
pub mod error_code;
#[cfg(feature = "server")]
pub mod features;
pub mod frame;
pub mod guard;
pub mod id;
pub mod internal_topics;
#[cfg(feature = "server")]
pub mod java;
pub mod memory;
pub mod messages;
pub mod old_versions;
pub mod principal;
pub mod records;
pub mod request;
#[cfg(feature = "server")]
pub mod response_parts;
pub mod scram;
pub mod throttle;
pub mod versions;
pub mod wire;

pub use error_code::ErrorCode;
pub use id::{base64_id, parse_base64_id};
#[cfg(feature = "server")]
pub use memory::long_response;
pub use principal::Principal;

/// The input of [`Decodable`]: `Bytes`, `BytesMut` or a slice.
pub use kafka_protocol::protocol::buf::ByteBuf;
/// The traits of [`messages`], and their string type. It is UTF-8 that shares the memory of the frame.
pub use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request, StrBytes};

/// The version of minikafka, which is also the first heading in `CHANGELOG.md`.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
