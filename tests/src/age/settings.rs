//! Broker properties that make days pass in about a minute. Memory limits and failure detection keep their defaults.

/// For both modes.
pub(super) const COMMON: &[(&str, &str)] = &[
    ("auto.create.topics.enable", "false"),
    ("auto.leader.rebalance.enable", "false"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.replication.factor", "3"),
    // Logs, including those of the internal topics.
    ("log.roll.ms", "15000"),
    ("log.initial.task.delay.ms", "1000"),
    ("log.retention.check.interval.ms", "2000"),
    ("log.segment.delete.delay.ms", "1000"),
    ("log.cleaner.backoff.ms", "2000"),
    ("log.cleaner.delete.retention.ms", "10000"),
    ("log.cleaner.min.cleanable.ratio", "0.1"),
    // What is kept for clients.
    ("producer.id.expiration.ms", "30000"),
    ("producer.id.expiration.check.interval.ms", "2000"),
    ("transactional.id.expiration.ms", "30000"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "2000"),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", "2000"),
    ("offsets.retention.minutes", "1"),
    ("offsets.retention.check.interval.ms", "2000"),
    // Kafka evicts a session only from a full cache, so the cache must fill up during the warm-up.
    ("max.incremental.fetch.session.cache.slots", "200"),
];

/// For the metadata log and the group types that only KRaft mode has.
pub(super) const KRAFT: &[(&str, &str)] = &[
    ("metadata.log.max.snapshot.interval.ms", "20000"),
    ("metadata.log.segment.ms", "20000"),
    ("metadata.max.retention.ms", "20000"),
    ("group.consumer.min.heartbeat.interval.ms", "500"),
    ("group.consumer.heartbeat.interval.ms", "500"),
    ("group.consumer.min.session.timeout.ms", "15000"),
    ("group.consumer.session.timeout.ms", "15000"),
    ("group.share.min.heartbeat.interval.ms", "500"),
    ("group.share.heartbeat.interval.ms", "500"),
    ("group.share.min.session.timeout.ms", "15000"),
    ("group.share.session.timeout.ms", "15000"),
    ("group.streams.min.session.timeout.ms", "15000"),
    ("group.streams.session.timeout.ms", "15000"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    // A partition is pruned by its number of records, which a single one reaches soonest.
    ("share.coordinator.state.topic.num.partitions", "1"),
];
