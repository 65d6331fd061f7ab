//! The changes that the dashboard can make to a cluster.

use std::collections::BTreeMap;

use client::{NewTopic, Topic, TopicPartition};

/// A change that the dashboard has validated.
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum Change {
    CreateTopic(NewTopic),
    DeleteTopic(String),
    /// Without a value, the default applies again.
    SetConfig {
        topic: String,
        name: String,
        value: Option<String>,
    },
    GrowTopic {
        topic: String,
        partitions: i32,
    },
    EmptyTopic(Topic),
    SetOffsets {
        group: String,
        offsets: BTreeMap<TopicPartition, i64>,
    },
    /// Deletes the group's offsets for all partitions of the topic.
    DeleteOffsets {
        group: String,
        topic: Topic,
    },
    DeleteGroup(String),
}
