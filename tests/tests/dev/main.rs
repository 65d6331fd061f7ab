//! The control API of `minikafka dev`, with which tests inspect a cluster and inject faults over HTTP.

// A test of both modes is a plain function, in which clippy does not see a test.
#![allow(clippy::unwrap_used)]

mod broker_ids;
mod chaos;
mod clock;
mod dashboard;
mod disks;
mod expect;
mod explore;
mod groups;
mod http;
mod late_markers;
mod leaders;
mod links;
mod nodes;
mod racks;
mod readiness;
mod request_log;
mod rules;
mod schema_registry;
mod security_protocol;
mod settings;
mod situations;
mod snapshots;
mod topics;
mod zookeeper_server;
