//! The source of the broker's metadata: the metadata log, or control requests in ZooKeeper mode.

pub(crate) mod zookeeper;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use metadata::MetadataDelta;

pub use coordinator::{Absence, LogRules, SourceRules};

/// The committed metadata as a sequence of changes, in order and
/// without gaps. The first delta starts from the empty image.
pub trait MetadataSource: Send + 'static {
    /// The next change. `None` when the node stops. This method is cancel safe.
    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<Arc<MetadataDelta>>> + Send + '_>>;

    /// The guarantees that this source provides for its metadata.
    fn rules(&self) -> Arc<dyn SourceRules>;
}
