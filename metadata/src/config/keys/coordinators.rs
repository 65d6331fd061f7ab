//! Keys of the group, offset, transaction and share coordinators.
//!
//! Names, types and defaults are those of Apache Kafka 4.4. Keys are sorted by name.

use super::super::def::{ConfigDef, boolean, class, int, list, long, short, string};
use super::BUFFERS;

pub(super) const KEYS: &[ConfigDef] = &[
    int("add.partitions.to.txn.retry.backoff.max.ms").or("100").at_least(0).does(
        "How long the broker waits for a producer's previous transaction to complete before it tells the \
         client to retry.",
    ),
    int("add.partitions.to.txn.retry.backoff.ms")
        .or("20")
        .at_least(1)
        .does("Backoff between attempts to add a partition while the previous transaction is completing."),
    boolean("errors.deadletterqueue.auto.create.topics.enable")
        .newer()
        .or("false")
        .cluster_wide()
        .does("Whether a share group's dead-letter topic is created automatically."),
    string("errors.deadletterqueue.topic.name.prefix")
        .newer()
        .or("dlq.")
        .cluster_wide()
        .does("Required prefix for the names of dead-letter topics."),
    int("group.consumer.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .cluster_wide()
        .does("Minimum time between assignment updates in a consumer group. Apache Kafka's default is 1000."),
    list("group.consumer.assignors")
        .or("uniform,range")
        .does("Server-side assignors available to consumer groups. The first is the default."),
    int("group.consumer.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .does("Heartbeat interval for members of a group that uses the consumer protocol."),
    int("group.consumer.max.assignment.interval.ms")
        .newer()
        .or("15000")
        .at_least(0)
        .does("Upper limit for a group's consumer.assignment.interval.ms."),
    int("group.consumer.max.heartbeat.interval.ms")
        .or("15000")
        .at_least(1)
        .does("Upper limit for a group's consumer.heartbeat.interval.ms."),
    int("group.consumer.max.session.timeout.ms")
        .or("60000")
        .at_least(1)
        .does("Upper limit for a group's consumer.session.timeout.ms."),
    int("group.consumer.max.size")
        .or("2147483647")
        .at_least(1)
        .does("Maximum number of members in a group that uses the consumer protocol."),
    string("group.consumer.migration.policy")
        .or("bidirectional")
        .one_of_any_case(&["disabled", "downgrade", "upgrade", "bidirectional"])
        .does(
            "Whether a non-empty group can be upgraded from the classic protocol to the consumer protocol, \
             and downgraded again.",
        ),
    int("group.consumer.min.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .does("Lower limit for a group's consumer.assignment.interval.ms."),
    int("group.consumer.min.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .does("Lower limit for a group's consumer.heartbeat.interval.ms."),
    int("group.consumer.min.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .does("Lower limit for a group's consumer.session.timeout.ms."),
    int("group.consumer.regex.refresh.interval.ms")
        .or("600000")
        .at_least(10_000)
        .internal()
        .does("How often regular expression subscriptions are matched against the topics again."),
    int("group.consumer.session.timeout.ms").or("45000").at_least(1).does(
        "Time without a heartbeat after which a member is removed from a group that uses the consumer \
             protocol.",
    ),
    int("group.coordinator.append.linger.ms").or("-1").at_least(-1),
    int("group.coordinator.background.threads").newer().or("2").at_least(1),
    int("group.coordinator.cached.buffer.max.bytes")
        .newer()
        .or("1048588")
        .at_least(524_288)
        .cluster_wide()
        .idle(BUFFERS),
    list("group.coordinator.rebalance.protocols")
        .or("classic,consumer,streams")
        .list_of(&["classic", "consumer", "share", "streams", "unknown"])
        .does("Enabled rebalance protocols. The classic protocol cannot be disabled."),
    int("group.coordinator.threads").or("4").at_least(1),
    int("group.initial.rebalance.delay.ms")
        .or("3000")
        .does("How long an empty classic group waits for more members before its first rebalance."),
    int("group.max.session.timeout.ms")
        .or("1800000")
        .does("Maximum session timeout that a member of a classic group can request."),
    int("group.max.size").or("2147483647").at_least(1).does("Maximum number of members in a classic group."),
    int("group.min.session.timeout.ms")
        .or("6000")
        .does("Minimum session timeout that a member of a classic group can request."),
    int("group.share.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .cluster_wide()
        .does("Minimum time between assignment updates in a share group. Apache Kafka's default is 1000."),
    list("group.share.assignors").or("simple"),
    int("group.share.delivery.count.limit")
        .or("5")
        .between(2, 10)
        .does("Maximum number of delivery attempts for a record. After that, the record is archived."),
    int("group.share.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .does("Heartbeat interval for members of a share group."),
    int("group.share.max.assignment.interval.ms")
        .newer()
        .or("15000")
        .at_least(0)
        .does("Upper limit for a group's share.assignment.interval.ms."),
    int("group.share.max.delivery.count.limit")
        .newer()
        .or("10")
        .between(5, 25)
        .does("Upper limit for a group's share.delivery.count.limit."),
    int("group.share.max.heartbeat.interval.ms")
        .or("15000")
        .at_least(1)
        .does("Upper limit for a group's share.heartbeat.interval.ms."),
    int("group.share.max.partition.max.record.locks")
        .newer()
        .or("4000")
        .between(2000, 10_000)
        .does("Upper limit for a group's share.partition.max.record.locks."),
    int("group.share.max.record.lock.duration.ms")
        .or("60000")
        .between(30_000, 3_600_000)
        .does("Upper limit for a group's share.record.lock.duration.ms."),
    int("group.share.max.session.timeout.ms")
        .or("60000")
        .at_least(1)
        .does("Upper limit for a group's share.session.timeout.ms."),
    int("group.share.max.share.sessions")
        .or("2000")
        .at_least(1)
        .does("Maximum number of share sessions on this broker. Each member that fetches from it uses one."),
    int("group.share.max.size")
        .or("200")
        .between(1, 1000)
        .does("Maximum number of members in a share group."),
    int("group.share.min.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .does("Lower limit for a group's share.assignment.interval.ms."),
    int("group.share.min.delivery.count.limit")
        .newer()
        .or("2")
        .between(2, 5)
        .does("Lower limit for a group's share.delivery.count.limit."),
    int("group.share.min.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .does("Lower limit for a group's share.heartbeat.interval.ms."),
    int("group.share.min.partition.max.record.locks")
        .newer()
        .or("100")
        .between(100, 2000)
        .does("Lower limit for a group's share.partition.max.record.locks."),
    int("group.share.min.record.lock.duration.ms")
        .or("15000")
        .between(1000, 30_000)
        .does("Lower limit for a group's share.record.lock.duration.ms."),
    int("group.share.min.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .does("Lower limit for a group's share.session.timeout.ms."),
    int("group.share.partition.max.record.locks")
        .or("2000")
        .between(100, 10_000)
        .does("Maximum number of in-flight records per partition in a share group."),
    int("group.share.record.lock.duration.ms")
        .or("30000")
        .between(1000, 3_600_000)
        .does("How long a member has to acknowledge a record before it is delivered again."),
    int("group.share.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .does("Time without a heartbeat after which a member is removed from a share group."),
    int("group.streams.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .cluster_wide()
        .does("Minimum time between assignment updates in a streams group. Apache Kafka's default is 1000."),
    list("group.streams.assignors").newer().or("sticky"),
    int("group.streams.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .does("Heartbeat interval for members of a streams group."),
    int("group.streams.initial.rebalance.delay.ms")
        .or("3000")
        .at_least(0)
        .newer()
        .does("How long an empty streams group waits for more members before its first assignment."),
    int("group.streams.max.assignment.interval.ms")
        .newer()
        .or("15000")
        .at_least(0)
        .does("Upper limit for a group's streams.assignment.interval.ms."),
    int("group.streams.max.heartbeat.interval.ms")
        .or("15000")
        .at_least(1)
        .does("Upper limit for a group's streams.heartbeat.interval.ms."),
    int("group.streams.max.session.timeout.ms")
        .or("60000")
        .at_least(1)
        .does("Upper limit for a group's streams.session.timeout.ms."),
    int("group.streams.max.size")
        .or("2147483647")
        .at_least(1)
        .does("Maximum number of members in a streams group."),
    int("group.streams.max.standby.replicas")
        .or("2")
        .at_least(0)
        .does("Upper limit for a group's streams.num.standby.replicas."),
    int("group.streams.min.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .does("Lower limit for a group's streams.assignment.interval.ms."),
    int("group.streams.min.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .does("Lower limit for a group's streams.heartbeat.interval.ms."),
    int("group.streams.min.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .does("Lower limit for a group's streams.session.timeout.ms."),
    int("group.streams.num.standby.replicas")
        .or("0")
        .at_least(0)
        .does("Number of standby replicas for each stateful task of a streams group."),
    list("group.streams.rack.aware.assignment.tags").newer().or("").does(
        "Client tags that members of a streams group should set. Missing tags are reported to the member.",
    ),
    int("group.streams.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .does("Time without a heartbeat after which a member is removed from a streams group."),
    class("group.streams.topology.description.plugin.class").newer(),
    int("offset.metadata.max.bytes")
        .or("4096")
        .does("Maximum size of the metadata string in an offset commit."),
    int("offsets.commit.timeout.ms")
        .or("5000")
        .at_least(1)
        .does("How long an offset commit waits to be replicated."),
    int("offsets.load.buffer.size").or("5242880").at_least(1),
    long("offsets.retention.check.interval.ms")
        .or("600000")
        .at_least(1)
        .does("How often the broker checks for expired offsets."),
    int("offsets.retention.minutes")
        .or("10080")
        .at_least(1)
        .does("How long committed offsets are kept after their group becomes empty."),
    int("offsets.topic.compression.codec")
        .or("0")
        .between(0, 4)
        .does("Compression codec for __consumer_offsets: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd."),
    int("offsets.topic.num.partitions")
        .or("50")
        .at_least(1)
        .does("Partition count used when __consumer_offsets is created."),
    short("offsets.topic.replication.factor")
        .or("3")
        .at_least(1)
        .does("Replication factor used when __consumer_offsets is created."),
    int("offsets.topic.segment.bytes")
        .or("104857600")
        .at_least(1)
        .does("Segment size used when __consumer_offsets is created."),
    int("producer.id.expiration.check.interval.ms")
        .or("600000")
        .at_least(1)
        .internal()
        .does("How often the broker checks for expired producer IDs."),
    int("producer.id.expiration.ms")
        .or("86400000")
        .at_least(1)
        .cluster_wide()
        .does("How long a partition keeps the state of an idle idempotent producer."),
    int("share.coordinator.append.linger.ms").or("-1").at_least(-1),
    int("share.coordinator.cached.buffer.max.bytes")
        .newer()
        .or("1048588")
        .at_least(524_288)
        .cluster_wide()
        .idle(BUFFERS),
    int("share.coordinator.load.buffer.size").or("5242880").at_least(1),
    int("share.coordinator.snapshot.update.records.per.snapshot")
        .or("500")
        .at_least(0)
        .does("Number of update records written between snapshots of a share partition's state."),
    int("share.coordinator.state.topic.compression.codec")
        .or("0")
        .does("Compression codec for __share_group_state: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd."),
    short("share.coordinator.state.topic.min.isr")
        .or("2")
        .at_least(1)
        .does("Minimum ISR size used when __share_group_state is created."),
    int("share.coordinator.state.topic.num.partitions")
        .or("50")
        .at_least(1)
        .does("Partition count used when __share_group_state is created."),
    short("share.coordinator.state.topic.replication.factor")
        .or("3")
        .at_least(1)
        .does("Replication factor used when __share_group_state is created."),
    int("share.coordinator.state.topic.segment.bytes")
        .or("104857600")
        .at_least(1)
        .does("Segment size used when __share_group_state is created."),
    int("share.coordinator.threads").or("1").at_least(1),
    int("share.coordinator.write.timeout.ms")
        .or("5000")
        .at_least(1)
        .does("How long a write to __share_group_state waits to be replicated."),
    int("share.fetch.purgatory.purge.interval.requests").or("1000"),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms")
        .or("10000")
        .at_least(1)
        .does("How often the coordinator aborts transactions that have timed out."),
    int("transaction.max.timeout.ms")
        .or("900000")
        .at_least(1)
        .does("Maximum transaction.timeout.ms that a producer can request."),
    boolean("transaction.partition.verification.enable").or("true").cluster_wide().does(
        "Whether a leader verifies with the coordinator that a partition was added to the transaction \
             before appending to it.",
    ),
    int("transaction.remove.expired.transaction.cleanup.interval.ms")
        .or("3600000")
        .at_least(1)
        .does("How often the coordinator removes expired transactional IDs."),
    int("transaction.state.log.load.buffer.size").or("5242880").at_least(1),
    int("transaction.state.log.min.isr")
        .or("2")
        .at_least(1)
        .does("Minimum ISR size used when __transaction_state is created."),
    int("transaction.state.log.num.partitions")
        .or("50")
        .at_least(1)
        .does("Partition count used when __transaction_state is created."),
    short("transaction.state.log.replication.factor")
        .or("3")
        .at_least(1)
        .does("Replication factor used when __transaction_state is created."),
    int("transaction.state.log.segment.bytes")
        .or("104857600")
        .at_least(1)
        .does("Segment size used when __transaction_state is created."),
    boolean("transaction.two.phase.commit.enable").or("false"),
    int("transactional.id.expiration.ms")
        .or("604800000")
        .at_least(1)
        .does("How long an unused transactional ID is kept."),
];
