//! The parts of the process-level tests: real nodes, clients of other projects, and a raw client for exact timing.
//!
//! ```text
//!   tests/*/    ──  scenario ──  Program (a client under tests/clients, spoken to in JSON lines)
//!        │                          │
//!        └────────  Node  ──────────┘     minikafka or Apache Kafka, same properties file
//! ```
//!
//! `cargo test` runs the tests that need only Rust. `cargo xtask test` also runs those with other [needs], which it
//! downloads into `target/test-setup`. `MINIKAFKA_TEST_TARGET=apache` runs the same tests against Apache Kafka 4.4.0, to
//! prove that the tests are right. The tests do not sleep for a fixed time. A wait ends with the expected event, or fails
//! at its deadline and prints the output so far.
//!
//! | modules | purpose |
//! |---|---|
//! | `node`, `cluster`, `dev`, `zookeeper` | the servers under test |
//! | `clients`, `kafka_tools`, `wire`, `znodes` | clients of other projects, Kafka's tools, and raw clients |
//! | `faults`, `chaos`, `failover`, `exactly_once` | disk faults, and scenarios that kill processes under load |
//! | `age` | waves of short-lived clients, under which a broker must not grow |
//! | `verify` | checks what clients saw, and what a node still has |
//! | `compare` | compares responses and the output of tools with Apache Kafka's |

pub mod age;
pub mod browser;
pub mod certificates;
pub mod chaos;
pub mod clients;
pub mod cluster;
pub mod compare;
pub mod dev;
pub mod exactly_once;
pub mod failover;
pub mod faults;
pub mod kafka_tools;
pub mod load;
pub mod needs;
pub mod neighbour;
pub mod node;
pub mod random;
pub mod report;
pub mod schema_registry;
pub mod scrape;
pub mod setup;
pub mod verify;
pub mod wait;
pub mod wire;
pub mod znodes;
pub mod zookeeper;
