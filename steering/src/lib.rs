//! The control API of `minikafka dev`: fault injection, assertions, the clock and snapshots.
//!
//! ```text
//!   HTTP at any broker's port ─▶ http (guard, routes) ─▶ methods of Cluster ─▶ Slot ─▶ the node
//!   Kafka's clients ─▶ port ─▶ service (rules, request log) ─▶ the broker's own handlers
//! ```
//!
//! Each area is a module with its types, its methods of [`Cluster`], and its rows of the table of routes. The types parse
//! the requests and generate the OpenAPI file.
//!
//! Invariants: when a call returns, its change has taken effect on every running broker. Nothing in a request is ignored. The
//! control API has its own runtime, so a node that hangs or is frozen does not stop it.

mod cluster;
mod duration;
mod http;
mod problem;

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::mpsc;

pub use self::cluster::*;
pub use self::duration::Span;
pub use self::problem::Problem;

/// Connections that may wait until HTTP is served on them.
const VISITS_WAITING: usize = 256;

/// A cluster whose nodes have not started. `runtime` accepts its connections and serves HTTP.
pub fn cluster(setup: Setup, runtime: &Handle) -> Arc<Cluster> {
    let (sender, visits) = mpsc::channel(VISITS_WAITING);
    let cluster = Cluster::new(setup, runtime.clone(), sender);
    runtime.spawn(http::serve(cluster.clone(), visits));
    cluster
}
