//! What `minikafka dev` needs to run several nodes in one process, and to inject faults between them. Under
//! `minikafka start`, each of these hooks does nothing.

pub(crate) mod backlog;
mod leniency;
pub mod links;
pub(crate) mod network;
pub mod process;

pub use backlog::{Accepted, Backlog, Recalled};
pub use leniency::{Leniency, Waits};
