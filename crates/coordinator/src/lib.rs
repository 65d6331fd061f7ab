//! The group, transaction and share coordinators.
//!
//! Each coordinator keeps its state in an internal topic. This crate knows nothing about replicas, files or
//! sockets, and relies on the broker for them:
//!
//! | The broker | Through |
//! |---|---|
//! | creates the coordinators, and calls one method for each request | [`group::GroupCoordinator`], [`transaction::TransactionCoordinator`], [`share::ShareCoordinator`], which return a [`ResponseFuture`] |
//! | reports leadership and high watermarks, and runs the timers | the methods that every [`Coordinator`] has |
//! | reads a partition when it becomes the leader | [`Load`] |
//! | appends the coordinators' records | its implementation of [`TopicLog`] |
//! | supplies the metadata | its implementations of [`group::TopicLookup`], [`share::ShareTopics`] and [`SourceRules`] |
//! | sends transaction markers | [`transaction::markers`] |
//!
//! Start reading at `runtime.rs`, which all three coordinators share.
//!
//! Log events use a target under `minikafka_broker`, because operators set the log level on that logger.

pub mod dev;
pub mod group;
mod pattern;
mod runtime;
pub mod share;
mod source_rules;
pub mod transaction;

pub use pattern::{Pattern, PatternError};
pub use runtime::marker::TransactionMarker;
pub use runtime::partition::partition_for;
pub use runtime::timers::Timers;
pub use runtime::{
    Appended, Coordinator, Load, LoadError, Now, ResponseFuture, Shard, TopicLog, TransactionWriter,
    write_error,
};
pub use source_rules::{Absence, LogRules, SourceRules};
