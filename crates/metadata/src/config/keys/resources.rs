//! Keys of groups and of client-metrics subscriptions.

use super::super::def::{Check, ConfigDef, boolean, int, list, long, same, string};

/// Group configuration keys (KIP-848, KIP-932, KIP-1071). Many default to the broker key `group.<name>`.
pub(super) const GROUP: &[ConfigDef] = &[
    int("consumer.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .falls_back_to(&[same("group.consumer.assignment.interval.ms")])
        .does("Minimum time between assignment updates in a consumer group."),
    boolean("consumer.assignor.offload.enable").newer().or("true").internal(),
    int("consumer.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .falls_back_to(&[same("group.consumer.heartbeat.interval.ms")])
        .does("Heartbeat interval for members of a group that uses the consumer protocol."),
    int("consumer.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .falls_back_to(&[same("group.consumer.session.timeout.ms")])
        .does("Time without a heartbeat after which a member is removed from a group that uses the consumer \
             protocol."),
    boolean("errors.deadletterqueue.copy.record.enable")
        .newer()
        .or("false")
        .does("Whether dead-letter records include the key and value of the original record."),
    string("errors.deadletterqueue.topic.name")
        .newer()
        .or("")
        .does("Dead-letter topic for records that the share group rejects or that exceed the delivery limit."),
    int("share.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .falls_back_to(&[same("group.share.assignment.interval.ms")])
        .does("Minimum time between assignment updates in a share group."),
    boolean("share.assignor.offload.enable").newer().or("true").internal(),
    string("share.auto.offset.reset")
        .or("latest")
        .does("Where a new share group starts reading: earliest, latest, or `by_duration:<ISO 8601 duration>`."),
    int("share.delivery.count.limit")
        .newer()
        .or("5")
        .at_least(2)
        .falls_back_to(&[same("group.share.delivery.count.limit")])
        .does("How many times a record can be delivered before it is archived."),
    int("share.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .falls_back_to(&[same("group.share.heartbeat.interval.ms")])
        .does("Heartbeat interval for members of a share group."),
    string("share.isolation.level")
        .or("read_uncommitted")
        .one_of_any_case(&["read_committed", "read_uncommitted"])
        .does("Whether the share group receives records from open and aborted transactions (read_uncommitted) \
             or not (read_committed)."),
    int("share.partition.max.record.locks")
        .newer()
        .or("2000")
        .at_least(100)
        .falls_back_to(&[same("group.share.partition.max.record.locks")])
        .does("Maximum number of in-flight records per partition in a share group."),
    int("share.record.lock.duration.ms")
        .or("30000")
        .at_least(1000)
        .falls_back_to(&[same("group.share.record.lock.duration.ms")])
        .does("How long a member has to acknowledge a record before it is delivered again."),
    boolean("share.renew.acknowledge.enable")
        .newer()
        .or("true")
        .does("Whether members of the share group can renew a record's acquisition lock."),
    int("share.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .falls_back_to(&[same("group.share.session.timeout.ms")])
        .does("Time without a heartbeat after which a member is removed from a share group."),
    long("streams.acceptable.recovery.lag").newer().or("10000").at_least(0).internal(),
    int("streams.assignment.interval.ms")
        .newer()
        .or("0")
        .at_least(0)
        .falls_back_to(&[same("group.streams.assignment.interval.ms")])
        .does("Minimum time between assignment updates in a streams group."),
    string("streams.assignor.name")
        .newer()
        .falls_back_to(&[same("group.streams.assignors")])
        .does("Task assignor of the streams group. Only sticky is available."),
    boolean("streams.assignor.offload.enable").newer().or("true").internal(),
    int("streams.heartbeat.interval.ms")
        .or("5000")
        .at_least(1)
        .falls_back_to(&[same("group.streams.heartbeat.interval.ms")])
        .does("Heartbeat interval for members of a streams group."),
    int("streams.initial.rebalance.delay.ms")
        .or("3000")
        .at_least(0)
        .newer()
        .falls_back_to(&[same("group.streams.initial.rebalance.delay.ms")])
        .does("How long an empty streams group waits for more members before its first assignment."),
    int("streams.num.standby.replicas")
        .or("0")
        .at_least(0)
        .falls_back_to(&[same("group.streams.num.standby.replicas")])
        .does("Number of standby replicas for each stateful task of a streams group."),
    int("streams.num.warmup.replicas").newer().or("2").at_least(0).internal(),
    list("streams.rack.aware.assignment.tags")
        .newer()
        .or("")
        .check(Check::NonEmpty)
        .falls_back_to(&[same("group.streams.rack.aware.assignment.tags")])
        .does("Client tags that members of a streams group should set. Missing tags are reported to the member."),
    int("streams.session.timeout.ms")
        .or("45000")
        .at_least(1)
        .falls_back_to(&[same("group.streams.session.timeout.ms")])
        .does("Time without a heartbeat after which a member is removed from a streams group."),
    int("streams.task.offset.interval.ms").newer().or("60000").at_least(1).internal(),
];

/// Keys of a client-metrics subscription (KIP-714).
pub(super) const CLIENT_METRICS: &[ConfigDef] =
    &[int("interval.ms").or("300000"), list("match").or(""), list("metrics").or("")];
