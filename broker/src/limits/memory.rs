//! Divides the memory of a node into shares, from which the default memory limits are derived. In a
//! container, the node's memory is the container's limit.
//!
//! Invariant: work that has used up its share waits or slows down. Only group members are rejected, because
//! they cannot wait. Whatever holds a large batch claims its memory from the process ([`protocol::memory`]).
//! An explicitly set property overrides the corresponding share.

use std::fmt;

use metadata::config::{BrokerConfig as BrokerSettings, Layers};

/// The share of the node's memory for requests. This share and those below are counted in parts of [`WHOLE`].
const REQUESTS: usize = 8;
const GROUP_MEMBERS: usize = 8;
const CLEANER: usize = 4;
const REPLICA_FETCHES: usize = 3;
const FETCH_SESSIONS: usize = 2;
/// The share for everything else: the program itself, connections, decompression, and state that cannot be
/// evicted (metadata, partitions, producers and committed offsets).
const REST: usize = 7;
const WHOLE: usize = REQUESTS + GROUP_MEMBERS + CLEANER + REPLICA_FETCHES + FETCH_SESSIONS + REST;

/// The memory that one partition in a fetch session uses, in bytes.
const SESSION_PARTITION_BYTES: usize = 400;
/// Enough memory for 100,000 partitions in fetch sessions. The memory limit for all sessions is the larger of
/// this value and a tenth of the request memory, capped at the [`FETCH_SESSIONS`] share.
const AMPLE_SESSION_BYTES: usize = 100_000 * SESSION_PARTITION_BYTES;
/// The expected memory use for decompressing one large batch.
const DECOMPRESSION_BYTES: usize = 16 << 20;
/// The maximum number of large batches that are decompressed at once. It matches the number of request
/// handler threads in Apache Kafka.
const MAX_DECOMPRESSIONS: usize = 8;

/// The limits that follow from a node's memory and its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryShares {
    total_bytes: usize,
    /// `queued.max.request.bytes`.
    pub(crate) request_bytes: usize,
    /// `log.cleaner.dedupe.buffer.size`.
    pub(crate) cleaner_bytes: usize,
    /// The memory for the responses that this broker's replica fetchers receive, from all leaders together.
    /// `None` if `replica.fetch.response.max.bytes` is set, in which case that property is the limit.
    replica_fetch_bytes: Option<usize>,
    /// Whether a follower may ask for more of a partition than `replica.fetch.max.bytes`, because that is not set.
    pub(crate) raises_replica_fetches: bool,
    /// The maximum number of partitions in all fetch sessions together.
    pub(crate) session_partitions: usize,
    /// The memory for the metadata and assignments of all group members.
    pub(crate) member_bytes: usize,
    /// How many connections may decompress large batches at once.
    pub(crate) decompressions: usize,
}

impl MemoryShares {
    /// Divides `total_bytes` into shares. No resulting limit is higher than Kafka's default.
    pub(crate) fn new(total_bytes: usize, layers: &Layers<'_>) -> Self {
        let settings = BrokerSettings::of(layers);
        let share = |parts: usize| total_bytes / WHOLE * parts;

        let queued = usize::try_from(settings.queued_max_request_bytes).ok().filter(|bytes| *bytes > 0);
        let request_bytes = queued.unwrap_or(share(REQUESTS));
        let session_bytes = (request_bytes / 10).max(AMPLE_SESSION_BYTES);
        let dedupe_bytes = usize::try_from(settings.log_cleaner_dedupe_buffer_size).unwrap_or(0);

        Self {
            total_bytes,
            request_bytes,
            cleaner_bytes: match layers.is_set("log.cleaner.dedupe.buffer.size") {
                true => dedupe_bytes,
                false => dedupe_bytes.min(share(CLEANER)),
            },
            replica_fetch_bytes: (!layers.is_set("replica.fetch.response.max.bytes"))
                .then(|| share(REPLICA_FETCHES)),
            raises_replica_fetches: !layers.is_set("replica.fetch.max.bytes"),
            session_partitions: session_bytes.min(share(FETCH_SESSIONS)) / SESSION_PARTITION_BYTES,
            member_bytes: queued.map_or(share(GROUP_MEMBERS), |bytes| bytes / 4),
            decompressions: (share(REST) / DECOMPRESSION_BYTES).clamp(1, MAX_DECOMPRESSIONS),
        }
    }

    /// The maximum size of one replica fetch response, in bytes. The memory for these responses is divided
    /// evenly among `fetchers` fetchers, each with two requests in flight.
    pub(crate) fn bytes_per_replica_fetch(&self, fetchers: usize) -> i32 {
        let bytes = self.replica_fetch_bytes.map(|bytes| bytes / fetchers.max(1) / 2);
        bytes.and_then(|bytes| i32::try_from(bytes).ok()).unwrap_or(i32::MAX)
    }
}

impl fmt::Display for MemoryShares {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [total, requests, cleaner, members] =
            [self.total_bytes, self.request_bytes, self.cleaner_bytes, self.member_bytes]
                .map(|bytes| bytes >> 20);
        write!(
            f,
            "This node has {total} MiB of memory. It allows {requests} MiB for requests, {cleaner} MiB for compaction, "
        )?;
        if let Some(bytes) = self.replica_fetch_bytes {
            write!(f, "{} MiB for replica fetches, ", bytes >> 20)?;
        }
        write!(
            f,
            "{members} MiB for group members and {} partitions in fetch sessions",
            self.session_partitions
        )
    }
}

#[cfg(test)]
mod tests {
    use metadata::config::StaticConfig;

    use super::*;

    fn shares(total_mib: usize, properties: &[(&str, &str)]) -> MemoryShares {
        let properties = properties.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        MemoryShares::new(total_mib << 20, &Layers::of(&StaticConfig::new(properties.collect()).unwrap()))
    }

    #[test]
    fn small_container_lowers_the_defaults() {
        let shares = shares(128, &[]);
        assert_eq!(
            shares.to_string(),
            "This node has 128 MiB of memory. It allows 32 MiB for requests, 16 MiB for compaction, \
             12 MiB for replica fetches, 32 MiB for group members and 20971 partitions in fetch sessions"
        );
        assert_eq!(shares.bytes_per_replica_fetch(2), 3 << 20);
    }

    #[test]
    fn large_machine_has_kafkas_defaults() {
        assert_eq!(shares(2048, &[]).cleaner_bytes, 128 << 20);
    }

    #[test]
    fn explicit_settings_win_even_if_they_repeat_kafkas_defaults() {
        let settings = [
            ("log.cleaner.dedupe.buffer.size", "134217728"),
            ("replica.fetch.response.max.bytes", "10485760"),
            ("queued.max.request.bytes", "4000"),
        ];
        let shares = shares(128, &settings);
        assert_eq!((shares.cleaner_bytes, shares.bytes_per_replica_fetch(2)), (128 << 20, i32::MAX));
        assert_eq!((shares.request_bytes, shares.member_bytes), (4000, 1000));
    }
}
