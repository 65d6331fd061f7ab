//! The metric families of the broker. Their names follow the usual rules of the Prometheus JMX
//! exporter for Kafka's MBeans.
//!
//! The number of samples is bounded. Only the first [`TOPICS_MAX`] topics and [`PARTITIONS_MAX`] partitions
//! by name have their own samples. The others are included only in the totals.

use broker::{
    BUCKETS_MS, CleaningCounts, ClientCounts, Flow, FlowCounts, Locality, PartitionSnapshot, Probe, Snapshot,
};
use protocol::{ErrorCode, versions};

use super::coordination_metrics;
use super::text::{Kind, Label, Text};

/// The maximum number of topics with their own samples.
const TOPICS_MAX: usize = 1_000;
/// The maximum number of partitions with their own samples.
const PARTITIONS_MAX: usize = 10_000;

/// Writes the broker's metric families.
pub(super) fn write(text: &mut Text, probe: &Probe) {
    text.gauge(
        "kafka_server_kafkaserver_brokerstate",
        "Kafka's BrokerState: 1 starting, 2 recovery, 3 running, 7 shutting down.",
        probe.stage().code(),
    );
    write_requests(text, probe);
    write_connections(text, probe);
    write_clients(text, &probe.clients());
    if let Some(snapshot) = probe.snapshot() {
        write_topics(text, &snapshot);
        write_racks(text, &snapshot);
        write_replicas(text, &snapshot);
        write_partitions(text, &snapshot.partitions);
        write_dirs(text, &snapshot);
        write_cleaner(text, &snapshot.cleaning);
        write_sessions(text, &snapshot);
        write_memory(text, &snapshot);
        write_groups(text, &snapshot);
        coordination_metrics::write(text, probe, &snapshot);
        write_metadata(text, &snapshot);
    }
}

fn write_requests(text: &mut Text, probe: &Probe) {
    let apis = probe.apis();
    let mut family = text.family(
        "kafka_network_requestmetrics_requests_total",
        Kind::Counter,
        "Completed requests, including those that need no response.",
    );
    for api in &apis {
        for (version, count) in &api.versions {
            family.sample(&[("request", api.name), ("version", &version.to_string())], count);
        }
    }

    let mut family = text.family(
        "kafka_network_requestmetrics_errors_total",
        Kind::Counter,
        "Error codes in responses, counted once for each error code field. NONE means success.",
    );
    for api in apis.iter().filter(|api| api.succeeded > 0) {
        family.sample(&[("request", api.name), ("error", ErrorCode::NONE.name())], api.succeeded);
    }
    for (key, code, count) in probe.errors() {
        let name = versions::api(key).map_or("Unknown", |api| api.name);
        family.sample(&[("request", name), ("error", ErrorCode(code).name())], count);
    }

    // The total time is the local time plus the remote time. Only the total has buckets.
    let mut family = text.family(
        "kafka_network_requestmetrics_totaltimems",
        Kind::Histogram,
        "Time from the start of handling a request until its response is ready to be sent, in ms.",
    );
    for api in &apis {
        let sum = (api.local + api.remote).as_secs_f64() * 1e3;
        family.histogram(&[("request", api.name)], &BUCKETS_MS, &api.times, sum);
    }
    for (name, help) in [
        ("localtimems", "Part of the request time in which the broker worked, in ms."),
        (
            "remotetimems",
            "Part of the request time in which the request waited, for replicas or new records, in ms.",
        ),
    ] {
        let name = format!("kafka_network_requestmetrics_{name}");
        let mut family = text.family(&name, Kind::Summary, help);
        for api in &apis {
            let time = if name.ends_with("localtimems") { api.local } else { api.remote };
            family.summary(&[("request", api.name)], time.as_secs_f64() * 1e3, api.times.iter().sum());
        }
    }

    let mut family = text.family(
        "kafka_network_requestmetrics_responsesendtimems",
        Kind::Summary,
        "Time from when a response is ready until it is fully written to the socket, in ms.",
    );
    for api in apis.iter().filter(|api| api.sent > 0) {
        family.summary(&[("request", api.name)], api.sending.as_secs_f64() * 1e3, api.sent);
    }
}

fn write_connections(text: &mut Text, probe: &Probe) {
    let connections = probe.connections();
    let mut family = text.family(
        "kafka_server_socket_server_metrics_connection_count",
        Kind::Gauge,
        "Open connections of a listener.",
    );
    for listener in &connections {
        family.sample(&[("listener", &listener.listener)], listener.opened - listener.closed);
    }

    let mut family = text.family(
        "kafka_server_socket_server_metrics_connection_creation_total",
        Kind::Counter,
        "Connections that a listener accepted.",
    );
    for listener in &connections {
        family.sample(&[("listener", &listener.listener)], listener.opened);
    }

    let mut family = text.family(
        "kafka_server_socket_server_metrics_connection_close_total",
        Kind::Counter,
        "Connections of a listener that have ended.",
    );
    for listener in &connections {
        family.sample(&[("listener", &listener.listener)], listener.closed);
    }
}

const FLOWS: [(Flow, &str, &str); 10] = [
    (Flow::BytesIn, "bytesin", "Bytes of batches that were appended."),
    (Flow::BytesOut, "bytesout", "Bytes of batches that were sent to consumers."),
    (Flow::BytesRejected, "bytesrejected", "Bytes of batches that were refused as too large."),
    (Flow::ReplicationBytesIn, "replicationbytesin", "Bytes of batches that were copied from leaders."),
    (Flow::ReplicationBytesOut, "replicationbytesout", "Bytes of batches that were sent to followers."),
    (Flow::MessagesIn, "messagesin", "Records that were appended."),
    (Flow::ProduceRequests, "totalproducerequests", "Partitions named in Produce requests."),
    (
        Flow::ProduceFailures,
        "failedproducerequests",
        "Partitions in Produce requests that failed for an unknown reason.",
    ),
    (Flow::FetchRequests, "totalfetchrequests", "Reads of a partition for Fetch requests."),
    (
        Flow::FetchFailures,
        "failedfetchrequests",
        "Reads of a partition for Fetch requests that failed for an unknown reason.",
    ),
];

fn write_topics(text: &mut Text, snapshot: &Snapshot) {
    for (flow, name, help) in FLOWS {
        let name = format!("kafka_server_brokertopicmetrics_{name}_total");
        let help =
            format!("{help} The sample without a topic is the sum of all topics, including deleted ones.");
        let mut family = text.family(&name, Kind::Counter, &help);
        family.sample(&[], snapshot.traffic.get(flow));
        for (topic, counts) in snapshot.topics.iter().take(TOPICS_MAX) {
            let counts: &FlowCounts = counts;
            family.sample(&[("topic", topic)], counts.get(flow));
        }
    }
    let beyond = snapshot.topics.len().saturating_sub(TOPICS_MAX);
    text.gauge(
        "minikafka_topics_without_metrics",
        "Topics that are omitted from the per-topic metrics.",
        beyond,
    );
}

fn write_clients(text: &mut Text, clients: &[ClientCounts]) {
    let mut write = |name, help, value: fn(&ClientCounts) -> f64| {
        let mut family = text.family(name, Kind::Counter, help);
        for client in clients {
            family.sample(&[("user", &client.user), ("client_id", &client.client_id)], value(client));
        }
    };
    write("minikafka_client_requests_total", "Requests of a user and client id.", |one| one.requests as f64);
    write("minikafka_client_produced_bytes_total", "Bytes of a client's Produce requests.", |one| {
        one.produced_bytes as f64
    });
    write("minikafka_client_fetched_bytes_total", "Bytes of the responses to a client's fetches.", |one| {
        one.fetched_bytes as f64
    });
    write(
        "minikafka_client_throttled_seconds_total",
        "Time for which quotas have delayed a client.",
        |one| one.throttled_ms as f64 / 1e3,
    );
}

fn write_racks(text: &mut Text, snapshot: &Snapshot) {
    let mut family = text.family(
        "minikafka_rack_bytes_out_total",
        Kind::Counter,
        "Bytes of batches that were sent to followers and consumers, by the reader's rack. The rack is empty \
         if the reader has none, or if no broker is in it.",
    );
    for count in &snapshot.racks {
        let reader = if count.is_follower { "follower" } else { "consumer" };
        let locality = match count.locality {
            Locality::SameRack => "same_rack",
            Locality::CrossRack => "cross_rack",
            Locality::Unknown => "unknown",
        };
        family.sample(&[("reader", reader), ("locality", locality), ("rack", &count.rack)], count.bytes);
    }
}

fn write_replicas(text: &mut Text, snapshot: &Snapshot) {
    let replicas = &snapshot.partitions;
    let count = |of: fn(&PartitionSnapshot) -> bool| replicas.iter().filter(|p| of(p)).count();
    for (name, help, value) in [
        ("partitioncount", "Replicas on this broker.", replicas.len()),
        ("leadercount", "Replicas that this broker leads.", count(|p| p.is_leader)),
        (
            "offlinereplicacount",
            "Replicas on this broker whose log directory has failed.",
            count(|p| p.is_offline),
        ),
        (
            "underreplicatedpartitions",
            "Partitions that this broker leads and that have replicas out of sync.",
            count(|p| p.is_leader && p.in_sync < p.replicas),
        ),
        (
            "underminisrpartitioncount",
            "Partitions that this broker leads, with fewer in-sync replicas than min.insync.replicas.",
            count(|p| p.is_leader && p.in_sync < p.min_in_sync),
        ),
        (
            "atminisrpartitioncount",
            "Partitions that this broker leads, with exactly min.insync.replicas in-sync replicas.",
            count(|p| p.is_leader && p.in_sync == p.min_in_sync),
        ),
        (
            "reassigningpartitions",
            "Partitions that this broker leads and whose replicas are being moved.",
            snapshot.reassigning,
        ),
    ] {
        text.gauge(&format!("kafka_server_replicamanager_{name}"), help, value);
    }

    text.gauge(
        "kafka_server_replicafetchermanager_maxlag",
        "Largest lag of a follower on this broker at its last fetch, in committed records.",
        replicas.iter().map(|p| p.lag).max().unwrap_or(0),
    );

    for (name, help, value) in [
        (
            "isrshrinks",
            "ISR shrinks of partitions that this broker leads.",
            snapshot.traffic.get(Flow::IsrShrinks),
        ),
        (
            "isrexpands",
            "ISR expansions of partitions that this broker leads.",
            snapshot.traffic.get(Flow::IsrExpands),
        ),
    ] {
        text.counter(&format!("kafka_server_replicamanager_{name}_total"), help, value);
    }
}

fn write_partitions(text: &mut Text, partitions: &[PartitionSnapshot]) {
    type Value = fn(&PartitionSnapshot) -> i64;
    let families: [(&str, &str, Value); 11] = [
        ("kafka_log_log_size", "Size of the .log files of a partition, in bytes.", |p| {
            i64::try_from(p.bytes).unwrap_or(i64::MAX)
        }),
        ("kafka_log_log_logstartoffset", "First offset of a partition's log.", |p| p.log_start),
        ("kafka_log_log_logendoffset", "Offset that the next record of a partition gets.", |p| p.log_end),
        ("minikafka_partition_high_watermark", "Offset below which consumers can read a partition.", |p| {
            p.high_watermark
        }),
        ("kafka_log_log_numlogsegments", "Segments of a partition's log.", |p| {
            i64::try_from(p.segments).unwrap_or(i64::MAX)
        }),
        (
            "kafka_cluster_partition_underreplicated",
            "1 if this broker leads the partition and not all its replicas are in sync, else 0.",
            |p| i64::from(p.is_leader && p.in_sync < p.replicas),
        ),
        (
            "kafka_cluster_partition_underminisr",
            "1 if this broker leads the partition and fewer replicas than min.insync.replicas are in sync, else 0.",
            |p| i64::from(p.is_leader && p.in_sync < p.min_in_sync),
        ),
        (
            "kafka_cluster_partition_atminisr",
            "1 if this broker leads the partition and exactly min.insync.replicas replicas are in sync, else 0.",
            |p| i64::from(p.is_leader && p.in_sync == p.min_in_sync),
        ),
        (
            "kafka_server_fetcherlagmetrics_consumerlag",
            "Lag of a follower on this broker at its last fetch, in committed records.",
            |p| p.lag,
        ),
        (
            "kafka_cluster_partition_replicascount",
            "Replicas of a partition if this broker leads it, else 0.",
            |p| {
                if p.is_leader { i64::try_from(p.replicas).unwrap_or(i64::MAX) } else { 0 }
            },
        ),
        ("kafka_cluster_partition_insyncreplicascount", "In-sync replicas of a partition.", |p| {
            i64::try_from(p.in_sync).unwrap_or(i64::MAX)
        }),
    ];

    // The Prometheus text format requires a family's samples to be contiguous, so iterate over the partitions
    // once per family.
    for (name, help, value) in families {
        let mut family = text.family(name, Kind::Gauge, help);
        for partition in partitions.iter().take(PARTITIONS_MAX) {
            let labels: [Label<'_>; 2] =
                [("topic", &partition.topic), ("partition", &partition.partition.to_string())];
            family.sample(&labels, value(partition));
        }
    }

    let beyond = partitions.len().saturating_sub(PARTITIONS_MAX);
    text.gauge(
        "minikafka_partitions_without_metrics",
        "Partitions that are omitted from the per-partition metrics.",
        beyond,
    );
}

fn write_dirs(text: &mut Text, snapshot: &Snapshot) {
    let flush_ms = snapshot.traffic.get(Flow::FlushNanoseconds) as f64 / 1e6;
    text.family(
        "kafka_log_logflushstats_logflushrateandtimems",
        Kind::Summary,
        "Time taken to flush logs to disk, in ms.",
    )
    .summary(&[], flush_ms, snapshot.traffic.get(Flow::Flushes));

    text.gauge(
        "kafka_log_logmanager_offlinelogdirectorycount",
        "Log directories that failed.",
        snapshot.dirs.iter().filter(|dir| dir.is_offline).count(),
    );
    let mut family = text.family(
        "kafka_log_logmanager_logdirectoryoffline",
        Kind::Gauge,
        "1 for a log directory that failed, else 0.",
    );
    for dir in &snapshot.dirs {
        family.sample(&[("logDirectory", &dir.path)], u8::from(dir.is_offline));
    }

    text.gauge(
        "minikafka_damaged_replicas",
        "Replicas with damaged records that are not repaired.",
        snapshot.partitions.iter().filter(|partition| partition.is_damaged).count(),
    );

    let mut family = text.family(
        "minikafka_log_dir_below_reserve",
        Kind::Gauge,
        "1 for a log directory that rejects records because its free space is below log.dir.reserved.space, else 0.",
    );
    for dir in &snapshot.dirs {
        family.sample(&[("logDirectory", &dir.path)], u8::from(dir.is_below_reserve));
    }
}

fn write_cleaner(text: &mut Text, cleaning: &CleaningCounts) {
    text.counter("minikafka_cleaned_logs_total", "Completed log compactions.", cleaning.logs);
    text.gauge(
        "kafka_log_logcleaner_max_clean_time_secs",
        "The longest time for the compaction of one log, in seconds.",
        cleaning.longest.as_secs_f64(),
    );
    let (before, after) = cleaning.last_bytes;
    text.gauge(
        "kafka_log_logcleaner_cleaner_recopy_percent",
        "The part of the last compacted log that was kept, in percent.",
        (after * 100).checked_div(before).unwrap_or(0),
    );
    text.gauge(
        "kafka_log_logcleanermanager_time_since_last_run_ms",
        "Time since the last compaction of a log, in ms; 0 if there was none.",
        cleaning.last_end.map_or(0, |end| end.elapsed().as_millis()),
    );
    text.gauge(
        "kafka_log_logcleanermanager_uncleanable_partitions_count",
        "Partitions with invalid records, which are not compacted before a restart.",
        cleaning.uncleanable,
    );
}

fn write_sessions(text: &mut Text, snapshot: &Snapshot) {
    let (sessions, partitions) = snapshot.fetch_sessions;
    text.gauge(
        "kafka_server_fetchsessioncache_numincrementalfetchsessions",
        "Incremental fetch sessions.",
        sessions,
    );
    text.gauge(
        "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached",
        "Partitions in incremental fetch sessions.",
        partitions,
    );
    text.counter(
        "kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total",
        "Incremental fetch sessions that were removed to make room for others.",
        snapshot.fetch_session_evictions,
    );
    text.counter(
        "minikafka_fetch_session_refusals_total",
        "Fetch requests that got no session because the cache was full.",
        snapshot.fetch_session_rejections,
    );

    let mut family = text.family(
        "kafka_server_delayedoperationpurgatory_purgatorysize",
        Kind::Gauge,
        "Waiting requests: Produce waits for replicas, Fetch waits for records.",
    );
    family.sample(&[("delayedOperation", "Fetch")], snapshot.waiting_fetches);
    family.sample(&[("delayedOperation", "Produce")], snapshot.waiting_produces);
}

fn write_memory(text: &mut Text, snapshot: &Snapshot) {
    let (used, limit) = snapshot.request_memory;
    for (name, help, bytes) in [
        ("memorypoolused", "Used bytes of the memory budget for requests in flight.", used),
        (
            "memorypoolavailable",
            "Free bytes of the memory budget for requests in flight.",
            limit.saturating_sub(used),
        ),
    ] {
        text.gauge(&format!("kafka_network_socketserver_{name}"), help, bytes);
    }
}

fn write_groups(text: &mut Text, snapshot: &Snapshot) {
    let classic = |state: Option<&str>| -> u64 {
        let classic = snapshot.groups.iter().filter(|((kind, _), _)| *kind == "classic");
        classic.filter(|((_, s), _)| state.is_none_or(|state| *s == state)).map(|(_, n)| n).sum()
    };
    for (name, state) in [
        ("", None),
        ("empty", Some("Empty")),
        ("preparingrebalance", Some("PreparingRebalance")),
        ("completingrebalance", Some("CompletingRebalance")),
        ("stable", Some("Stable")),
        ("dead", Some("Dead")),
    ] {
        let help = match state {
            None => "Classic groups that this broker coordinates.".to_owned(),
            Some(state) => format!("Classic groups that this broker coordinates, in the state {state}."),
        };
        let name = format!("kafka_coordinator_group_groupmetadatamanager_numgroups{name}");
        text.gauge(&name, &help, classic(state));
    }

    let mut family = text.family(
        "kafka_server_group_coordinator_metrics_group_count",
        Kind::Gauge,
        "Groups that this broker coordinates.",
    );
    for protocol in ["classic", "consumer", "share", "streams"] {
        let groups = snapshot.groups.iter().filter(|((kind, _), _)| *kind == protocol);
        family.sample(&[("protocol", protocol)], groups.map(|(_, n)| n).sum::<u64>());
    }
}

fn write_metadata(text: &mut Text, snapshot: &Snapshot) {
    text.gauge(
        "kafka_server_brokermetadatametrics_last_applied_record_offset",
        "Last metadata offset that the broker applied.",
        snapshot.applied_offset,
    );
    text.gauge(
        "kafka_server_brokermetadatametrics_last_applied_record_timestamp",
        "Timestamp of the last metadata record that the broker applied, in ms since 1970.",
        snapshot.applied_timestamp_ms,
    );
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn number_of_per_topic_and_per_partition_metric_series_is_capped() {
        let topics = (0..TOPICS_MAX + 7).map(|n| (Arc::from(format!("t{n:05}")), FlowCounts::default()));
        let partition = |n: usize| PartitionSnapshot {
            topic: "t".into(),
            partition: i32::try_from(n).unwrap(),
            is_leader: n.is_multiple_of(2),
            is_offline: false,
            is_damaged: false,
            in_sync: 1,
            replicas: 2,
            min_in_sync: 1,
            log_start: 0,
            high_watermark: 0,
            log_end: 0,
            lag: i64::try_from(n).unwrap(),
            bytes: 0,
            segments: 1,
            producers: 0,
            oldest_transaction_ms: None,
        };
        let partitions = (0..PARTITIONS_MAX + 8).map(partition).collect();
        let snapshot = Snapshot { topics: topics.collect(), partitions, ..Snapshot::default() };
        let mut text = Text::default();
        write_topics(&mut text, &snapshot);
        write_replicas(&mut text, &snapshot);
        write_partitions(&mut text, &snapshot.partitions);
        let text = text.finish();
        let samples = |start: &str| text.lines().filter(|line| line.starts_with(start)).count();
        assert_eq!(samples("kafka_server_brokertopicmetrics_bytesin_total{"), TOPICS_MAX);
        assert_eq!(samples("kafka_log_log_size{"), PARTITIONS_MAX);
        for line in [
            "minikafka_topics_without_metrics 7",
            "minikafka_partitions_without_metrics 8",
            "kafka_server_replicamanager_partitioncount 10008",
            "kafka_server_replicamanager_underreplicatedpartitions 5004",
            "kafka_server_replicafetchermanager_maxlag 10007",
        ] {
            assert_eq!(samples(line), 1, "{line}");
        }
    }
}
