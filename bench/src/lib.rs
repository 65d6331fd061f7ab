//! The benchmark: a load generator, a minimal server that shows what the machine itself costs, and a table that
//! compares minikafka with it and with Apache Kafka.
//!
//! ```text
//!   section (columns, bars) ── report, picture
//!        │
//!   requests (the cells)   latency   groups   tls   startup   idle   restart   clients     the measurements
//!        │        └───────────┴────────┴───────┴───────┴───────┴──────┴─────────┴── turns   the order of the sides
//!   load (frames, epoll) ── Server: ours | floor | Apache Kafka, alone or as a cluster of three
//!                               └── usage (processor time, switches, system calls)
//! ```
//!
//! [`ladder`] and [`compare`] use the same servers, and have tables of their own.
//!
//! The sides of a cell run in turns, A B B A, so that other work on the machine affects them equally. The result
//! is the median of the ratios between the sides of each turn. A log stays below 256 MiB for each partition. A
//! scratch file touches the memory before it is measured, because the first use of a page costs ten times as
//! much on a virtual machine.

pub mod cell;
pub mod clients;
pub mod compare;
pub mod dev;
pub mod floor;
pub mod frames;
pub mod groups;
pub mod idle;
pub mod ladder;
pub mod latency;
pub mod load;
pub mod picture;
pub mod placement;
pub mod plan;
pub mod profile;
pub mod rack;
pub mod report;
pub mod requests;
pub mod restart;
pub mod results;
pub mod section;
pub mod server;
pub mod startup;
pub mod tls;
pub mod topic;
pub mod transactions;
pub mod turns;
pub mod usage;
