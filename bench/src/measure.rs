//! The measurements, a module for each section of the table.

pub mod dev;
pub mod distance;
pub mod groups;
pub mod idle;
pub mod jobs;
pub mod latency;
pub mod rack;
pub mod registry;
pub mod requests;
pub mod restart;
pub mod slow_syncs;
pub mod startup;
pub mod tls;
pub mod transactions;
