//! Reads the record keys of a Produce request, within the broker's limits on decompression.

use net::RequestOutcome;
use protocol::batch::batches;
use protocol::compress::{CLIENT_RATIO, max_decompressed};
use protocol::request::HeaderView;

use crate::api::produce::request::{ProduceRequest, ProducedTopic};
use crate::blocking::run_blocking;
use crate::server::BrokerService;

/// The maximum size of a request, before and after decompression, that is read directly on the async worker.
const INLINE_BYTES: usize = 64 * 1024;
/// How many bytes a request may decompress without taking a decompression slot.
const LIGHT_BYTES: usize = 1024 * 1024;

impl BrokerService {
    /// Calls `found` with the topic, partition and key of each record in a Produce request. A record may be
    /// reported more than once.
    ///
    /// # Errors
    ///
    /// The request needs a decompression slot, and none is free. The returned outcome waits for a slot.
    pub fn produced_keys(
        &self,
        header: &HeaderView,
        frame: &[u8],
        found: &mut dyn FnMut(&str, i32, &[u8]),
    ) -> Result<(), RequestOutcome> {
        let mut read = |allowance| self.read_keys(header, frame, allowance, found);

        // Try up to three times, with a higher decompression limit each time. The first attempt runs on this
        // thread, the second as blocking work, and the third in a decompression slot. So, as in record
        // validation, only a request that expands to a large size needs a slot.
        let is_done =
            (frame.len() <= INLINE_BYTES && read(INLINE_BYTES)) || run_blocking(|| read(LIGHT_BYTES));
        if !is_done {
            let _permit =
                self.ctx.decompressors.take().map_err(|freed| RequestOutcome::Early(Box::pin(freed)))?;
            run_blocking(|| read(usize::MAX));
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

            // Two limits apply. `limit` is the usual decompression limit for the records of one partition,
            // and `allowance` covers the whole request.
            for partition in topic.partitions {
                let bytes = partition.records.and_then(|range| frame.get(range)).unwrap_or_default();
                let mut limit = max_decompressed(bytes.len(), CLIENT_RATIO);

                for batch in batches(bytes).map_while(Result::ok) {
                    scratch.clear();
                    let records = match batch.open_records(limit.min(allowance), &mut scratch) {
                        Ok(records) => records,
                        // The batch may have failed only because `allowance` is too small, so let the caller
                        // retry with a higher allowance.
                        Err(_) if allowance < limit => return false,
                        // Skip the rest of the partition. The broker rejects records that cannot be read.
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
