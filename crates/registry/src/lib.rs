//! A Schema Registry with Confluent's REST API, for Avro, Protobuf and JSON Schema.
//!
//! ```text
//!   HTTP ─▶ service ─▶ api: (state, request) -> records, response ─▶ schema: parse, render, compare
//!              │  ▲
//!       append ▼  │ replay into `state`
//!         the `_schemas` topic
//! ```
//!
//! `api`, `schema` and `state` neither wait nor do IO. `schemas`, `remote` and `wire` are the side of a
//! client: they fetch schemas from any registry, and convert records for the console tools and the dashboard.
//!
//! Invariants: the state changes only by replaying the topic, so a response never shows what is not
//! replicated. An id never gets a second schema.

mod access;
mod api;
pub mod bitnami;
mod config;
mod error;
mod fencing;
mod field;
pub mod http;
mod json;
mod kafka;
mod limits;
mod record;
mod remote;
mod replay;
mod schema;
mod schemas;
mod server;
mod service;
mod state;
mod wire;
mod workers;

pub use self::api::{MEDIA_TYPE, Request, Response, has_path};
pub use self::config::{Config, KEYS, Listener, https_settings};
pub use self::field::has_field;
pub use self::limits::BODY_BYTES;
pub use self::record::Reference;
pub use self::remote::Remote;
pub use self::schema::{EncodeOptions, Feature, Format, Style, fuzz};
pub use self::schemas::{
    SchemaText, Schemas, Transport, UNREACHABLE, in_context_of, schema_path, split_context, subject_path,
    subject_query,
};
pub use self::server::Server;
pub use self::service::{
    Fetched, Registry, SYNC_CONFIG, Suspended, Syncs, Topic, TopicDescription, TopicError,
};
pub use self::wire::{Codec, Decoded, Decoder, SchemaId};

/// The default name of the topic.
pub const TOPIC: &str = "_schemas";
