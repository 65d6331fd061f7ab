//! The metric families about transactions, share groups and the states of groups, with the names of Kafka's
//! MBeans.

use std::collections::BTreeMap;

use broker::{Probe, ShareSnapshot, Snapshot, TransactionSnapshot};

use super::text::{Kind, Text};

/// The maximum number of share partitions with their own samples.
const SHARE_PARTITIONS_MAX: usize = 1_000;
/// The maximum number of committed offsets with their own samples.
const OFFSETS_MAX: usize = 10_000;

/// Writes the coordinators' metric families.
pub(super) fn write(text: &mut Text, probe: &Probe, snapshot: &Snapshot) {
    write_offsets(text, probe);
    write_states(text, &snapshot.groups);
    write_transactions(text, &snapshot.transactions);
    write_shares(text, &snapshot.shares);
}

/// Writes the committed offsets. There is no lag metric, because the lag needs the partition's high
/// watermark, and the coordinator's broker may not have a replica of the partition.
fn write_offsets(text: &mut Text, probe: &Probe) {
    let selected = probe.committed_offsets(OFFSETS_MAX);

    let help = "Committed offset of a group that this broker coordinates.";
    let mut family = text.family("minikafka_group_committed_offset", Kind::Gauge, help);
    // A client can commit -1 to say that it has no offset.
    for ((group, topic, partition), offset) in selected.offsets.iter().filter(|(_, offset)| **offset >= 0) {
        family.sample(&[("group", group), ("topic", topic), ("partition", &partition.to_string())], offset);
    }

    let help = "Groups whose committed offsets are omitted from the metrics, entirely or in part.";
    text.gauge("minikafka_groups_without_metrics", help, selected.omitted_groups);
}

fn write_states(text: &mut Text, groups: &BTreeMap<(&'static str, &'static str), u64>) {
    let kinds: [(&str, &str, &[&str]); 3] = [
        ("consumer", "Consumer groups", &["Empty", "Assigning", "Reconciling", "Stable", "Dead"]),
        ("share", "Share groups", &["Empty", "Stable", "Dead"]),
        ("streams", "Streams groups", &["Empty", "NotReady", "Assigning", "Reconciling", "Stable", "Dead"]),
    ];
    for (kind, what, states) in kinds {
        let name = format!("kafka_server_group_coordinator_metrics_{kind}_group_count");
        let help = format!("{what} that this broker coordinates.");
        let mut family = text.family(&name, Kind::Gauge, &help);
        for state in states {
            let count = groups.get(&(kind, *state)).copied().unwrap_or(0);
            family.sample(&[("state", state)], count);
        }
    }
}

fn write_transactions(text: &mut Text, transactions: &TransactionSnapshot) {
    text.gauge(
        "kafka_server_replicamanager_produceridcount",
        "Producer IDs tracked by the replicas on this broker.",
        transactions.producers,
    );
    text.gauge(
        "kafka_server_replicamanager_partitionswithlatetransactionscount",
        "Partitions that this broker leads, with a transaction that has been open 5 minutes longer than \
         transaction.max.timeout.ms.",
        transactions.late,
    );

    let (markers, ends) = transactions.backlog;
    text.gauge(
        "kafka_coordinator_transaction_transactionmarkerchannelmanager_unknowndestinationqueuesize",
        "Transaction markers that are waiting for a partition leader or a retry.",
        markers,
    );
    text.gauge(
        "kafka_coordinator_transaction_transactionmarkerchannelmanager_logappendretryqueuesize",
        "Transactions whose markers are all written, but whose completion is not yet in the transaction log.",
        ends,
    );

    let verifications = transactions.verifications;
    text.counter(
        "kafka_server_addpartitionstotxnmanager_verificationfailurerate_total",
        "Transaction verifications that failed.",
        verifications.rejected,
    );
    text.family(
        "kafka_server_addpartitionstotxnmanager_verificationtimems",
        Kind::Summary,
        "Time taken to verify that a partition belongs to a transaction, in ms.",
    )
    .summary(&[], verifications.time.as_secs_f64() * 1e3, verifications.completed);
}

fn write_shares(text: &mut Text, shares: &ShareSnapshot) {
    let (sessions, partitions) = shares.sessions;
    text.gauge("kafka_server_sharesessioncache_sharesessionscount", "Share sessions.", sessions);
    text.gauge(
        "kafka_server_sharesessioncache_sharepartitionscount",
        "Partitions in share sessions.",
        partitions,
    );

    let mut family = text.family(
        "kafka_server_sharegroupmetrics_recordacknowledgements_total",
        Kind::Counter,
        "Records that members of share groups have acknowledged or renewed. Reject includes offsets without a record.",
    );
    for (kind, count) in ["Accept", "Release", "Reject", "Renew"].into_iter().zip(shares.acknowledged) {
        family.sample(&[("ackType", kind)], count);
    }

    for (name, help) in [
        (
            "inflightmessagecount",
            "In-flight records, from the first unacknowledged one to the last one delivered.",
        ),
        ("inflightbatchcount", "Ranges of in-flight records that have the same state."),
    ] {
        let name = format!("kafka_server_sharepartitionmetrics_{name}");
        let mut family = text.family(&name, Kind::Gauge, help);
        for partition in shares.partitions.iter().take(SHARE_PARTITIONS_MAX) {
            let number = partition.partition.to_string();
            let labels = [("group", &*partition.group), ("topic", &partition.topic), ("partition", &number)];
            let ranges = i64::try_from(partition.ranges).unwrap_or(i64::MAX);
            family.sample(&labels, if name.ends_with("batchcount") { ranges } else { partition.records });
        }
    }
}
