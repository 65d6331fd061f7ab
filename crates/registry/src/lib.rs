//! A Schema Registry with Confluent's REST API, for Avro, Protobuf and JSON Schema.
//!
//! ```text
//!   HTTP ─▶ service ─▶ api: (state, request) -> records, response ─▶ schema: parse, render, compare
//!              │  ▲
//!       append ▼  │ replay into `state`
//!         the `_schemas` topic
//! ```
//!
//! Only `service`, `kafka` and `server` wait or do IO.
//!
//! Invariants: the state changes only by replaying the topic, so a response never shows what is not replicated. An id never
//! gets a second schema.

mod api;
mod config;
mod error;
mod fencing;
mod json;
mod kafka;
mod limits;
mod record;
mod replay;
mod schema;
mod server;
mod service;
mod state;
mod wire;

pub use self::api::{MEDIA_TYPE, Request, Response, has_path};
pub use self::config::{Config, KEYS};
pub use self::limits::BODY_BYTES;
pub use self::schema::fuzz;
pub use self::server::serve;
pub use self::service::{Fetched, Registry, Suspended, Topic, TopicDescription, TopicError};
pub use self::wire::{Decoded, Decoder};

/// The default name of the topic.
pub const TOPIC: &str = "_schemas";
