//! Tracks the metadata that a broker in ZooKeeper mode knows to be missing. In KRaft mode, an image has no
//! gaps.

use imbl::OrdSet;

use super::ConfigResource;

/// Metadata that is missing or unreadable. Such a gap must never cause records or committed offsets to be
/// deleted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Gaps {
    /// The topics and brokers whose configuration is not known. The image may have old values for them, or
    /// none.
    pub configs: OrdSet<ConfigResource>,
    /// The topics that have disappeared or changed their id, although the controller has announced no
    /// deletion. A name stays here until a topic with that name is deleted.
    pub vanished_topics: OrdSet<String>,
}
