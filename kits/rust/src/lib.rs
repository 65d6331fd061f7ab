//! A Kafka cluster for each test, in the test's own process. It works with any Kafka client.
//!
//! ```no_run
//! use std::time::Duration;
//! use minikafka_kit::{Cluster, Result, topic};
//!
//! # async fn order(_: &str, _: u32) {}
//! async fn one_order_though_the_response_is_lost() -> Result<()> {
//!     let kafka = Cluster::builder().brokers(3).start().await?;
//!     kafka.topic("orders").partitions(3).await?;
//!     kafka.when("Produce").topic("orders").times(1).lose_response().await?;
//!     order(kafka.bootstrap(), 7).await;
//!     // A duplicate would arrive later, so the count must stay at 1.
//!     let once = kafka.expect(topic("orders").records(1));
//!     once.within(Duration::from_secs(5)).stays(Duration::from_secs(2)).await
//! }
//! ```
//!
//! When a call returns, its change has taken effect on every running broker. [`Cluster`] describes the end-of-test checks.

/// Methods of a builder that each set one field of its JSON, in `self.fields`.
macro_rules! setters {
    ($($(#[$doc:meta])+ $name:ident: $type:ty => $($key:literal).+;)+) => {
        $($(#[$doc])+
        pub fn $name(mut self, $name: $type) -> Self {
            self.fields$([$key])+ = serde_json::json!($name);
            self
        })+
    };
}

mod builder;
mod cluster;
mod error;
mod expect;
mod faults;
mod groups;
mod http;
mod ledger;
mod racks;
mod records;
mod report;
mod rules;
mod topics;
mod views;

pub use minikafka::SecurityProtocol;
pub use minikafka::{LinkState, NodeState};
pub use serde_json::{Value, json};

pub use self::builder::Builder;
pub use self::cluster::Cluster;
pub use self::error::{Error, ErrorKind, Result};
pub use self::expect::{
    Amount, Expect, Expectation, Filter, client, group, node, requests, rule, topic, transaction,
};
pub use self::faults::{Node, ZooKeeper};
pub use self::groups::{Group, NewOffset};
pub use self::racks::Rack;
pub use self::records::{Header, Record, StoredRecord};
pub use self::rules::{Rule, When};
pub use self::topics::{Partition, TopicChange};
pub use self::views::*;
