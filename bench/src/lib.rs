//! The benchmark: a load generator, a minimal server that shows what the machine itself costs, and a table that compares
//! minikafka with it and with Apache Kafka.
//!
//! ```text
//!   section (columns) ── report, picture, results
//!        │
//!   measure/ (a module for each section), clients/ ── turns (the order of the sides)
//!        │
//!   load (frames, epoll) ── server: ours | floor/ (the minimal server) | Apache Kafka, alone or as a cluster of three
//!                              └── usage (processor time, switches, system calls)
//! ```
//!
//! [`ladder`], [`compare`] and [`instructions`] use the same servers, and have tables of their own. [`publish`] puts results
//! into the documentation.
//!
//! The sides of a cell run in turns, A B B A, so that other work on the machine affects them equally. The result is the
//! median of the ratios between the sides of each turn. A log stays below 256 MiB for each partition. A scratch file
//! touches the memory before it is measured, because the first use of a page costs ten times as much on a virtual machine.

pub mod balance;
pub mod cell;
pub mod clients;
pub mod commands;
pub mod compare;
pub mod dashboard;
pub mod floor;
pub mod frames;
pub mod instructions;
pub mod ladder;
pub mod load;
pub mod measure;
pub mod orders;
pub mod picture;
pub mod placement;
pub mod plan;
pub mod profile;
pub mod publish;
pub mod report;
pub mod results;
pub mod section;
pub mod server;
pub mod topic;
pub mod turns;
pub mod usage;
