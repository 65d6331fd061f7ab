//! What the coordinators may conclude from a metadata image. That depends on whether the metadata comes from
//! the KRaft log or from a controller in ZooKeeper mode.

use metadata::image::Gaps;
use storage::TopicPartition;

use crate::runtime::ResponseFuture;

/// The differences between KRaft mode and ZooKeeper mode that affect groups, topic creation and the log
/// cleaner.
pub trait SourceRules: Send + Sync + 'static {
    /// The newest version of a committed offset's value that the other brokers of the cluster can read.
    fn offset_version(&self) -> i16;

    /// How to interpret a topic that is missing from an image.
    fn absence(&self) -> Absence;

    /// Returns the names that must not be created automatically, because what is left of a lost topic has
    /// them. The new topic would displace its records and overwrite its configuration.
    fn lost_topics(&self, _names: Vec<String>, _gaps: Gaps) -> ResponseFuture<Vec<String>> {
        ResponseFuture::ready(Vec::new())
    }

    /// Whether metadata reaches the broker that has registered with this epoch, if its heartbeats are accepted.
    fn reaches_broker(&self, _broker_epoch: i64) -> bool {
        true
    }

    /// Asks the metadata source whether these replicas are still in the ISR. A follower calls this once its
    /// own metadata has listed them in the ISR for several heartbeats.
    fn confirms_isr(&self, partition: &TopicPartition, replicas: Vec<i32>) -> ResponseFuture<bool>;
}

/// How to interpret a topic that is missing from an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// The topic does not exist.
    Deleted,
    /// The topic may exist, unless the controller has announced its deletion to this broker.
    Unconfirmed,
}

/// The rules of KRaft mode. Every metadata image is complete, so a missing topic has been deleted. The ISR
/// needs no confirmation either, because a broker whose heartbeats are accepted is following the metadata
/// log.
pub struct LogRules;

impl SourceRules for LogRules {
    fn offset_version(&self) -> i16 {
        i16::MAX
    }

    fn absence(&self) -> Absence {
        Absence::Deleted
    }

    fn confirms_isr(&self, _: &TopicPartition, _: Vec<i32>) -> ResponseFuture<bool> {
        ResponseFuture::ready(true)
    }
}
