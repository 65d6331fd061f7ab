//! The network layer: listeners, connections with pipelined requests, and the tasks that they run in.
//!
//! This crate does not know what a request means. A [`Service`] gets one frame at a time and writes its
//! response into an [`Outbox`]. This crate keeps the responses in request order, sends many of them with one
//! write, and sends file ranges with `sendfile`. [`client`] has the connections that this node opens itself.
//! The workspace crates that this one depends on do not use tokio.

mod backlog;
mod budget;
mod cancellation;
pub mod client;
mod clock;
mod connection;
mod dns;
pub mod http;
mod leniency;
pub mod links;
mod listener;
pub mod logging;
mod login;
mod network;
mod outbox;
mod platform;
mod pool;
pub mod process;
mod quotas;
pub mod reach;
mod read_buffer;
mod service;
mod spare_workers;
pub mod tasks;
pub mod tls;
mod transport;

pub use backlog::{Accepted, Backlog, Recalled};
pub use budget::process_memory::{MemoryClaim, ProcessMemory};
pub use budget::{MemoryBudget, Reservation};
pub use clock::{monotonic_ms, wall_ms};
pub use connection::{Bounds, ConnectionLimits};
pub use dns::{addresses_to_bind, bind_first, canonical_host_name, default_gateway};
pub use http::site::{HttpConnection, HttpHandler, HttpPeer, is_http};
pub use leniency::{Leniency, Waits};
pub use listener::{BindError, Listener, Reserved, accept, bind, listen};
pub use logging::pause::LogPause;
pub use login::{Protection, SaslListener};
pub use outbox::{FileRange, FileSource, FrameMark, Outbox, SENDFILE_MIN_BYTES};
pub use quotas::{ConnectionQuotas, ListenerQuota, QuotaSettings};
pub use security::sasl::server::Credentials;
pub use service::{
    ConnectionInfo, ConnectionSetup, EarlyResponse, PendingResponse, RequestOutcome, RetainedMemory, Service,
};
pub use spare_workers::SpareWorkers;
pub use transport::tcp;
