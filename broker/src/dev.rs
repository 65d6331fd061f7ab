//! The broker's side of the control API of `dev`. Nothing here is called under `minikafka start`.
//!
//! Each submodule adds the methods for one feature to [`BrokerService`].

mod clock;
pub mod injection;
pub mod reads;
mod replicas;
pub mod request_log;
pub mod selector;
mod snapshots;

use std::sync::Arc;

use metadata::MetadataImage;
use net::tasks::Tasks;
use net::{Bounds, Listener};

pub use self::clock::{AgeJob, AgeReport, ClusterClock};
pub use crate::clock::advances::SavedAges;
use crate::dev_hooks::faults::Faults;
use crate::metadata_cache::MetadataCache;
use crate::metrics::ClientCounts;
use crate::server::BrokerService;

/// A layer between a broker's listeners and its API handlers, through which `dev` injects faults.
pub trait Front: Send + Sync {
    /// The injected faults for the broker that is starting on this thread.
    fn faults(&self) -> Arc<dyn Faults>;

    /// Serves a listener, and passes its requests to `broker`. Any tasks are spawned in `tasks`.
    fn serve(
        &self,
        listener: Listener,
        name: Arc<str>,
        broker: Arc<BrokerService>,
        bounds: Arc<Bounds>,
        tasks: &Tasks,
    );

    /// The settings that make brokers wait for slow nodes and for auto-created topics. All brokers of the
    /// cluster share them.
    fn leniency(&self) -> net::dev::Leniency;

    /// The clock that all brokers of the cluster share.
    fn clock(&self) -> Option<Arc<ClusterClock>>;
}

impl BrokerService {
    /// The metadata that clients of this broker see.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.ctx.metadata.image()
    }

    /// The traffic of each user and client id. `None` if the metrics are off.
    pub fn clients(&self) -> Option<Vec<ClientCounts>> {
        let metrics = &self.ctx.metrics;
        metrics.is_watched().then(|| metrics.clients.counts(net::monotonic_ms()))
    }

    /// Waits until the metadata that this broker's clients see satisfies `predicate`. The returned future
    /// does not keep the broker alive.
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

/// Whether Metadata responses list the broker `node`.
pub fn is_in_metadata(image: &MetadataImage, node: i32) -> bool {
    MetadataCache::alive(image).any(|broker| broker.id == node)
}
