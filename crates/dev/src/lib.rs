//! The control API of `minikafka dev`: fault injection, assertions, the clock and snapshots.
//!
//! ```text
//!   HTTP at any broker's port ─▶ http (guard, routes) ─▶ methods of Cluster ─▶ Slot ─▶ the node
//!   Kafka's clients ─▶ port ─▶ service (rules, request log) ─▶ the broker's own handlers
//! ```
//!
//! This crate is internal to minikafka, and has no stable API. Tests use `minikafka-kit`.
//!
//! Each feature is a module with its own types, [`Cluster`] methods and routes. The same types parse the
//! requests and generate the OpenAPI document.
//!
//! Invariants:
//! - When a call returns, its change has taken effect on every running broker that is connected and not
//!   fenced.
//! - Nothing in a request is ignored silently. An unknown field, a duplicate key and a body on a route that
//!   takes none are errors.
//! - The control API has its own runtime, so it keeps working while a node hangs or is frozen.

mod cluster;
mod duration;
mod http;

use std::sync::Arc;

use dashboard::problem;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

pub use self::cluster::*;
pub use self::duration::Span;
pub use self::problem::Problem;

/// Creates a cluster without starting its nodes. It accepts connections on `ports`, and serves HTTP on another
/// runtime, so that a slow response does not delay Kafka clients.
pub fn cluster(setup: Setup, ports: &Handle, http: &Handle) -> Arc<Cluster> {
    let (sender, connections) = mpsc::channel(setup.connections_per_stage());
    let cluster = Cluster::new(setup, ports.clone(), sender);
    http.spawn(http::serve(cluster.clone(), connections));
    cluster
}
