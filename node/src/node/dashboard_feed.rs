//! Passes metadata changes on to the control API and the dashboard.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use broker::{MetadataSource, SourceRules};
use dev::Slot;
use metadata::delta::MetadataDelta;

/// A metadata source that also passes each delta to the node's [`Slot`], its link to the control API.
struct ObservedSource {
    source: Box<dyn MetadataSource>,
    slot: Arc<Slot>,
}

/// Wraps `source`, so that `slot` is notified of every metadata change.
pub(crate) fn notify_slot(slot: Arc<Slot>, source: Box<dyn MetadataSource>) -> Box<dyn MetadataSource> {
    Box::new(ObservedSource { source, slot })
}

impl MetadataSource for ObservedSource {
    fn rules(&self) -> Arc<dyn SourceRules> {
        self.source.rules()
    }

    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<Arc<MetadataDelta>>> + Send + '_>> {
        Box::pin(async {
            let delta = self.source.next().await?;
            self.slot.hear(&delta);
            Some(delta)
        })
    }
}
