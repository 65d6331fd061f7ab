//! Searches the records of a Produce request for a key, within the broker's limits on decompression.

use std::collections::{HashMap, HashSet};

use net::RequestOutcome;
use protocol::batch::batches;
use protocol::compress::{CLIENT_RATIO, max_decompressed};
use protocol::request::HeaderView;

use crate::api::produce::request::{ProduceRequest, ProducedTopic};
use crate::limits::heavy_requests::aside;
use crate::server::BrokerService;

impl BrokerService {
    /// Runs `work` in a decompression slot, while another thread serves the other connections.
    ///
    /// # Errors
    ///
    /// No slot is free. The outcome makes the request wait for one.
    pub fn decompressing<T>(&self, work: impl FnOnce() -> T) -> Result<T, RequestOutcome> {
        let _turn = self.ctx.unpackers.take().map_err(|freed| RequestOutcome::Early(Box::pin(freed)))?;
        Ok(aside(work))
    }

    /// The selected partitions of a Produce request that get a record with a wanted key, by topic.
    ///
    /// Call it within [`Self::decompressing`].
    pub fn partitions_with_key(
        &self,
        header: &HeaderView,
        frame: &[u8],
        is_selected: &dyn Fn(&str, i32) -> bool,
        is_wanted: &dyn Fn(&[u8]) -> bool,
    ) -> HashMap<String, HashSet<i32>> {
        let (image, mut found) = (self.image(), HashMap::<_, HashSet<_>>::new());
        for topic in ProduceRequest::read(header, frame).into_iter().flat_map(|request| request.topics) {
            let known = match &topic.topic {
                ProducedTopic::Name(name) => image.topics.by_name(name),
                ProducedTopic::Id(id) => image.topics.by_id(*id),
            };
            let Some(name) = known.map(|known| known.name.as_str()) else { continue };
            for partition in
                topic.partitions.into_iter().filter(|partition| is_selected(name, partition.index))
            {
                let records = partition.records.and_then(|range| frame.get(range));
                if records.is_some_and(|records| has_key(records, is_wanted)) {
                    found.entry(name.to_owned()).or_default().insert(partition.index);
                }
            }
        }
        found
    }
}

/// Records that cannot be read have no key. The broker refuses them.
fn has_key(bytes: &[u8], is_wanted: &dyn Fn(&[u8]) -> bool) -> bool {
    let (mut limit, mut scratch) = (max_decompressed(bytes.len(), CLIENT_RATIO), Vec::new());
    for batch in batches(bytes).map_while(Result::ok) {
        let Ok(records) = batch.open_records(limit, &mut scratch) else { return false };
        if records.map_while(Result::ok).any(|record| record.key.is_some_and(is_wanted)) {
            return true;
        }
        limit = limit.saturating_sub(scratch.len());
    }
    false
}
