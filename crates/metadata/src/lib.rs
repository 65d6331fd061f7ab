//! The metadata of the cluster as one immutable value: topics, partitions, brokers, configurations.
//!
//! Replaying records from the metadata log or a snapshot builds a `MetadataDelta`, which yields the next
//! `MetadataImage`. The `snapshot` module converts an image back into records.
//!
//! An image never changes and is cheap to clone. A delta is the step from one image to the next, with a list
//! of the changes. There is no IO, no clock and no random source: every result depends only on the arguments.

pub mod acls;
pub mod authorizer;
pub mod change_log;
pub mod config;
pub mod delta;
pub mod directory;
pub mod image;
pub mod loader;
pub mod local;
pub mod partition;
pub mod placement;
pub mod quotas;
pub mod replay;
pub mod restore;
pub mod snapshot;
pub mod tokens;
pub mod zookeeper;

pub use delta::MetadataDelta;
pub use image::MetadataImage;
pub use partition::PartitionRegistration;
pub use protocol::scram;
