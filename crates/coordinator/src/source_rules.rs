//! What may be concluded from a metadata image, which depends on where the image comes from.

use std::sync::Arc;

use storage::TopicPartition;

use crate::runtime::Reply;

/// What differs between KRaft mode and ZooKeeper mode for groups and the cleaner. Otherwise they run the same code in both.
pub trait SourceRules: Send + Sync + 'static {
    /// The newest version of a committed offset's value that the other brokers of the cluster can read.
    fn offset_version(&self) -> i16;

    /// What it means that an image lacks a topic.
    fn absence(&self) -> Absence;

    /// Of these topics, which the image lacks, returns those that are really deleted.
    fn deleted(&self, names: Vec<Arc<str>>) -> Reply<Vec<Arc<str>>>;

    /// Whether these replicas are still in the ISR. A follower asks this after its metadata has shown them there for
    /// some heartbeats.
    fn confirms_isr(&self, partition: &TopicPartition, replicas: Vec<i32>) -> Reply<bool>;
}

/// What it means that an image lacks a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// The topic does not exist.
    Deleted,
    /// The topic may exist. Only [`SourceRules::deleted`] can tell.
    Unconfirmed,
}

/// The rules of the metadata log. Each image is complete, and a broker whose heartbeats are accepted follows the log.
pub struct LogRules;

impl SourceRules for LogRules {
    fn offset_version(&self) -> i16 {
        i16::MAX
    }

    fn absence(&self) -> Absence {
        Absence::Deleted
    }

    fn deleted(&self, names: Vec<Arc<str>>) -> Reply<Vec<Arc<str>>> {
        Reply::ready(names)
    }

    fn confirms_isr(&self, _: &TopicPartition, _: Vec<i32>) -> Reply<bool> {
        Reply::ready(true)
    }
}
