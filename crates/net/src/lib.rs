//! The network layer: listeners, connections with pipelined requests, and the tasks that they run in.
//!
//! This crate does not know what a request means. A [`Service`] gets one frame at a time and writes its
//! response into an [`Outbox`]. This crate keeps the responses in request order, sends many of them with one
//! write, and sends file ranges with `sendfile`. [`client`] has the connections that this node opens itself.
//! The workspace crates that this one depends on do not use tokio.
//!
//! The client library builds this crate without the feature `server`, and so gets only the outgoing
//! connections.

#[cfg(feature = "server")]
mod budget;
#[cfg(feature = "server")]
mod cancellation;
pub mod client;
mod clock;
#[cfg(feature = "server")]
mod connection;
#[cfg(feature = "server")]
pub mod dev;
mod dns;
#[cfg(feature = "oauth")]
pub mod http;
#[cfg(feature = "server")]
pub mod lifeline;
#[cfg(feature = "server")]
mod listener;
pub mod logging;
#[cfg(feature = "server")]
mod login;
#[cfg(feature = "server")]
mod outbox;
#[cfg(feature = "server")]
mod platform;
#[cfg(feature = "tls")]
mod pool;
#[cfg(feature = "server")]
pub mod probe;
#[cfg(feature = "server")]
mod quotas;
#[cfg(feature = "server")]
mod read_buffer;
#[cfg(feature = "server")]
mod service;
#[cfg(feature = "server")]
mod spare_workers;
pub mod tasks;
#[cfg(feature = "tls")]
pub mod tls;
mod transport;

#[cfg(feature = "server")]
pub use budget::in_use::{allocatable_bytes, memory_in_use};
#[cfg(feature = "server")]
pub use budget::{MemoryBudget, Reservation};
pub use clock::{monotonic_ms, wall_ms};
#[cfg(feature = "server")]
pub use connection::{Bounds, ConnectionLimits};
pub use dns::resolve;
#[cfg(feature = "server")]
pub use dns::{
    LOOPBACK, addresses_to_bind, bind_first, canonical_host_name, default_gateway, loopback_address,
};
#[cfg(feature = "server")]
pub use http::site::{HttpConnection, HttpHandler, HttpPeer, is_http};
#[cfg(feature = "server")]
pub use listener::{BindError, Listener, Reserved, listen};
pub use logging::pause::LogPause;
#[cfg(feature = "server")]
pub use login::{Protection, SaslListener};
#[cfg(feature = "server")]
pub use outbox::{FileRange, FileSource, FrameMark, Outbox, SENDFILE_MIN_BYTES};
#[cfg(feature = "server")]
pub use quotas::{ConnectionQuotas, ListenerQuota, QuotaSettings};
#[cfg(feature = "server")]
pub use security::sasl::server::Credentials;
#[cfg(feature = "server")]
pub use service::{
    ConnectionInfo, ConnectionSetup, EarlyResponse, PendingResponse, RequestOutcome, RetainedMemory, Service,
};
#[cfg(feature = "server")]
pub use spare_workers::SpareWorkers;
pub use transport::tcp;

/// Looks up a property, such as `ssl.keystore.location`.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;
