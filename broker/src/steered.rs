//! The broker's side of the control API of `dev`. Nothing here is called under `minikafka start`.
//!
//! Each area adds its methods to [`BrokerService`] in a module of this one.

mod clock;
pub mod journal;
pub mod reads;
pub mod refusals;
mod replicas;
pub mod selector;
mod snapshots;

use std::sync::Arc;

use metadata::MetadataImage;
use net::tasks::Tasks;
use net::{Bounds, Listener};

pub use self::clock::{AgeJob, AgeReport, ClusterClock};
pub use crate::clock::advances::SavedAges;
use crate::hooks::faults::Faults;
use crate::metadata_cache::MetadataCache;
use crate::server::BrokerService;

/// Stands between the listeners of a broker and its handlers.
pub trait Front: Send + Sync {
    /// The faults of the broker that starts on this thread.
    fn faults(&self) -> Arc<dyn Faults>;

    /// Serves a listener with tasks of `tasks`, and passes its requests to `broker`.
    fn serve(
        &self,
        listener: Listener,
        name: Arc<str>,
        broker: Arc<BrokerService>,
        bounds: Arc<Bounds>,
        tasks: &Tasks,
    );

    /// The settings that the brokers of the cluster share.
    fn leniency(&self) -> net::Leniency;

    /// The time that the brokers of the cluster share.
    fn clock(&self) -> Option<Arc<ClusterClock>>;
}

impl BrokerService {
    /// The metadata that clients of this broker see.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.ctx.metadata.image()
    }

    /// Waits until clients of this broker see metadata that `predicate`. The wait does not keep the broker alive.
    pub fn wait_for_image<F: Fn(&MetadataImage) -> bool>(
        self: Arc<Self>,
        predicate: F,
    ) -> impl Future<Output = Arc<MetadataImage>> + use<F> {
        let metadata = self.ctx.metadata.clone();
        async move {
            loop {
                let image = metadata.image();
                if predicate(&image) {
                    return image;
                }
                metadata.wait_for(image.provenance.last_offset + 1).await;
            }
        }
    }
}

/// Whether clients are told of this broker.
pub fn is_in_metadata(image: &MetadataImage, node: i32) -> bool {
    MetadataCache::alive(image).any(|broker| broker.id == node)
}
