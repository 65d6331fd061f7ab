//! Keys of replication, topic defaults, quotas and metrics.
//!
//! Names, types and defaults are those of Apache Kafka 4.4. Keys are sorted by name.

use super::super::def::{ConfigDef, boolean, class, int, list, long, string};
use super::CLASSES;

pub(super) const KEYS: &[ConfigDef] = &[
    class("alter.config.policy.class.name"),
    int("alter.log.dirs.replication.quota.window.num")
        .or("11")
        .at_least(1)
        .does("Number of samples used to measure the rate of moves between log directories."),
    int("alter.log.dirs.replication.quota.window.size.seconds")
        .or("1")
        .at_least(1)
        .does("Duration of each sample for moves between log directories."),
    boolean("auto.create.topics.enable")
        .or("true")
        .does("Whether a missing topic is created when a client requests its metadata."),
    boolean("auto.leader.rebalance.enable")
        .or("true")
        .does("Whether leadership moves back to the preferred replica once it is in sync again."),
    class("client.quota.callback.class"),
    int("controller.quota.window.num")
        .or("11")
        .at_least(1)
        .does("Number of samples used for the controller_mutation_rate quota."),
    int("controller.quota.window.size.seconds")
        .or("1")
        .at_least(1)
        .does("Duration of each sample for the controller_mutation_rate quota."),
    class("create.topic.policy.class.name"),
    int("default.replication.factor").or("1").does("Default replication factor for new topics."),
    int("delete.records.purgatory.purge.interval.requests").or("1"),
    boolean("delete.topic.enable").or("true").does("Whether topics can be deleted."),
    int("fetch.max.bytes")
        .or("57671680")
        .at_least(1024)
        .does("Maximum size of a fetch response, even if the client requests more."),
    int("fetch.purgatory.purge.interval.requests").or("1000"),
    int("kafka.metrics.polling.interval.secs").or("10").at_least(1),
    list("kafka.metrics.reporters").or(""),
    long("leader.imbalance.check.interval.seconds")
        .or("300")
        .at_least(1)
        .does("How often the controller looks for partitions that are not led by their preferred replica."),
    list("metric.reporters").or("org.apache.kafka.common.metrics.JmxReporter").cluster_wide().lacks(CLASSES),
    int("metrics.num.samples").or("2").at_least(1),
    string("metrics.recording.level").or("INFO"),
    long("metrics.sample.window.ms").or("30000").at_least(1),
    int("min.insync.replicas")
        .or("1")
        .at_least(1)
        .cluster_wide()
        .does("Default for the topic property min.insync.replicas."),
    int("num.partitions").or("1").at_least(1).does("Default number of partitions for new topics."),
    int("num.replica.fetchers")
        .or("1")
        .cluster_wide()
        .idle("a broker uses one connection per leader and log directory"),
    int("producer.purgatory.purge.interval.requests").or("1000"),
    int("quota.window.num")
        .or("11")
        .at_least(1)
        .does("Number of samples used for client quotas and connection rates."),
    int("quota.window.size.seconds")
        .or("1")
        .at_least(1)
        .does("Duration of each sample for client quotas and connection rates."),
    int("replica.fetch.backoff.ms")
        .or("1000")
        .at_least(0)
        .does("How long a follower waits before it retries a failed fetch."),
    int("replica.fetch.max.bytes")
        .or("1048576")
        .at_least(0)
        .does("Maximum bytes per partition in a follower's fetch."),
    int("replica.fetch.min.bytes").or("1").does("Minimum bytes that a follower's fetch waits for."),
    int("replica.fetch.response.max.bytes")
        .or("10485760")
        .at_least(0)
        .does("Maximum bytes in a follower's fetch, across all partitions."),
    int("replica.fetch.wait.max.ms").or("500").does("How long a follower's fetch waits for new records."),
    long("replica.high.watermark.checkpoint.interval.ms")
        .or("5000")
        .does("How often high watermarks are checkpointed."),
    long("replica.lag.time.max.ms")
        .or("30000")
        .does("How long a follower can lag behind the leader before it is removed from the ISR."),
    string("replica.selector.class").does(
        "Selects the replica that consumers fetch from: the leader by default, or one in their rack with \
         Kafka's RackAwareReplicaSelector.",
    ),
    int("replica.socket.receive.buffer.bytes").or("65536"),
    int("replica.socket.timeout.ms").or("30000").does("Timeout for a follower's fetch requests."),
    int("replication.quota.window.num")
        .or("11")
        .at_least(1)
        .does("Number of samples used for replication throttling."),
    int("replication.quota.window.size.seconds")
        .or("1")
        .at_least(1)
        .does("Duration of each sample for replication throttling."),
    int("telemetry.max.bytes").or("1048576").at_least(1),
    boolean("unclean.leader.election.enable")
        .or("false")
        .cluster_wide()
        .does("Default for the topic property unclean.leader.election.enable."),
];

/// Keys that can only be set dynamically (`QuotaConfig.brokerQuotaConfigs`).
pub(super) const DYNAMIC_ONLY: &[ConfigDef] = &[
    long("leader.replication.throttled.rate").or("9223372036854775807").at_least(0).cluster_wide().does(
        "Maximum bytes per second that the broker sends for throttled replicas. Can only be set \
             dynamically.",
    ),
    long("follower.replication.throttled.rate").or("9223372036854775807").at_least(0).cluster_wide().does(
        "Maximum bytes per second that the broker fetches for throttled replicas. Can only be set \
             dynamically.",
    ),
    long("replica.alter.log.dirs.io.max.bytes.per.second")
        .or("9223372036854775807")
        .at_least(0)
        .cluster_wide()
        .does("Maximum bytes per second copied between log directories. Can only be set dynamically."),
];
