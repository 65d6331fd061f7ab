//! Counts the bytes of a Fetch or ShareFetch response by the rack of its recipient.

use std::sync::Arc;

use metadata::MetadataImage;
use protocol::{ErrorCode, StrBytes};

use super::read::{FollowerId, ReadResult};
use crate::connection_state::ConnectionState;
use crate::context::Context;
use crate::dev_hooks::reads::{FetchObserver, ServedFetch, ServedPartition};
use crate::metrics::Recipient;
use crate::wire::TopicKey;

/// The consumer or follower that has sent a fetch.
pub(crate) struct FetchRecipient {
    follower: Option<i32>,
    /// `client.rack`, or empty. It is counted even if this broker has no replica selector.
    rack: StrBytes,
    /// The observer, and its mark for the arrival of this fetch.
    observer: Option<(Arc<dyn FetchObserver>, u64)>,
}

impl FetchRecipient {
    pub(crate) fn new(connection: &ConnectionState, follower: Option<FollowerId>, rack: StrBytes) -> Self {
        Self {
            follower: follower.map(|follower| follower.id),
            // An empty slice would still keep the whole request in memory while the fetch is parked.
            rack: if rack.is_empty() { StrBytes::default() } else { rack },
            observer: connection
                .fetch_observer
                .as_ref()
                .map(|observer| (observer.clone(), observer.arrived())),
        }
    }

    /// Whether each response must cover all partitions of the fetch session, including the idle ones.
    pub(crate) fn needs_idle_partitions(&self) -> bool {
        self.observer.is_some() && self.follower.is_none()
    }

    /// Records a response in the metrics, and reports it to the connection's observer.
    pub(crate) fn count<'a>(&self, ctx: &Context, results: impl Iterator<Item = &'a ReadResult> + Clone) {
        let rack = Some(&*self.rack).filter(|rack| !rack.is_empty());

        if let Some((observer, arrival)) = &self.observer {
            let image = ctx.metadata.image();
            let partitions = &mut results.clone().filter_map(|result| served(&image, result));
            observer.served(ServedFetch { arrival: *arrival, follower: self.follower, rack, partitions });
        }

        let bytes: usize = if ctx.metrics.is_watched() { results.map(ReadResult::len).sum() } else { 0 };
        if bytes > 0 {
            let recipient = self.follower.map_or(Recipient::Consumer(rack), Recipient::Follower);
            ctx.metrics.racks.add(ctx.config.rack.as_deref(), recipient, &ctx.metadata.image(), bytes as u64);
        }
    }
}

fn served<'a>(image: &'a MetadataImage, result: &'a ReadResult) -> Option<ServedPartition<'a>> {
    if result.error != ErrorCode::NONE || result.preferred.is_some() || result.is_stalled {
        return None;
    }
    let topic: &str = match &result.key.0 {
        TopicKey::Name(name) => name,
        TopicKey::Id(id) => &image.topics.by_id(*id)?.name,
    };
    Some(ServedPartition { topic, index: result.key.1, bytes: result.len() })
}
