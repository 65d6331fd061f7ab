//! Reads the record keys of a Produce request, within the broker's limits on decompression.

use net::RequestOutcome;
use protocol::batch::batches;
use protocol::compress::{CLIENT_RATIO, max_decompressed};
use protocol::request::HeaderView;

use crate::api::produce::request::{ProduceRequest, ProducedTopic};
use crate::blocking::aside;
use crate::server::BrokerService;

/// How many bytes of records are read on the thread that serves the connection.
const INLINE_BYTES: usize = 64 * 1024;
/// How many bytes a request may decompress without a slot.
const LIGHT_BYTES: usize = 1024 * 1024;

impl BrokerService {
    /// Passes the topic, partition and key of each record in a Produce request to `found`, possibly twice.
    ///
    /// # Errors
    ///
    /// The request needs a decompression slot, and none is free. The outcome makes it wait for one.
    pub fn produced_keys(
        &self,
        header: &HeaderView,
        frame: &[u8],
        found: &mut dyn FnMut(&str, i32, &[u8]),
    ) -> Result<(), RequestOutcome> {
        let mut read = |allowance| self.read_keys(header, frame, allowance, found);
        // As in validation, only a request that decompresses much waits behind others that do.
        let is_done = (frame.len() <= INLINE_BYTES && read(INLINE_BYTES)) || aside(|| read(LIGHT_BYTES));
        if !is_done {
            let _permit = self.ctx.unpackers.take().map_err(|freed| RequestOutcome::Early(Box::pin(freed)))?;
            aside(|| read(usize::MAX));
        }
        Ok(())
    }

    /// Returns whether all batches could be read by decompressing at most `allowance` bytes.
    fn read_keys(
        &self,
        header: &HeaderView,
        frame: &[u8],
        mut allowance: usize,
        found: &mut dyn FnMut(&str, i32, &[u8]),
    ) -> bool {
        let (image, mut scratch) = (self.image(), Vec::new());
        for topic in ProduceRequest::read(header, frame).into_iter().flat_map(|request| request.topics) {
            let known = match &topic.topic {
                ProducedTopic::Name(name) => image.topics.by_name(name),
                ProducedTopic::Id(id) => image.topics.by_id(*id),
            };
            let Some(name) = known.map(|known| known.name.as_str()) else { continue };
            for partition in topic.partitions {
                let bytes = partition.records.and_then(|range| frame.get(range)).unwrap_or_default();
                let mut limit = max_decompressed(bytes.len(), CLIENT_RATIO);
                for batch in batches(bytes).map_while(Result::ok) {
                    scratch.clear();
                    let records = match batch.open_records(limit.min(allowance), &mut scratch) {
                        Ok(records) => records,
                        Err(_) if allowance < limit => return false,
                        // The broker refuses records that cannot be read.
                        Err(_) => break,
                    };
                    for key in records.map_while(Result::ok).filter_map(|record| record.key) {
                        found(name, partition.index, key);
                    }
                    limit = limit.saturating_sub(scratch.len());
                    allowance = allowance.saturating_sub(scratch.len());
                }
            }
        }
        true
    }
}
