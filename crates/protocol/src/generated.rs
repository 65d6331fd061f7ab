//! The structs that `cargo xtask codegen` generates from Apache Kafka's schemas. `xtask/src/codegen/modules.rs` selects them.

// Fields have Kafka's names, and a comment only where the name is not enough. Every module has the same imports.
#![allow(missing_docs, unused_imports)]

#[rustfmt::skip]
pub(crate) mod apis;
#[rustfmt::skip]
pub(crate) mod records;
