//! The tables of `docs/performance.md`, with the commands that measure them, and the figures that the README repeats.

use crate::compare::sheet::{CONSUMED, FAILOVER, LATENCY, OTHERS, PRODUCED, SERVER_TIME};
use crate::server::Side::{self, Floor, Kafka, KafkaSynced, Ours, Rdkafka, Synced};

pub(super) struct Table {
    pub(super) heading: &'static str,
    /// The arguments of each run of the benchmark.
    pub(super) runs: &'static [&'static str],
    pub(super) sides: &'static [Side],
    pub(super) rows: &'static [Figure],
}

/// The label of a row, and the cell and the column of the results that it shows.
pub(super) type Figure = (&'static str, &'static str, &'static str);

const ONE_PARTITION: &str = "1 replica, 1 partition";
const BATCHES: &str = "produce-16KiB-1c-1p-5k";
const UNSYNCED: [Side; 2] = [Ours, Kafka];

/// The README's rows. Each is updated together with the table that has the same cell and column.
pub(super) const HEADLINES: &[(Figure, [Side; 2])] = &[
    (("Process start to first acknowledged record, ms", "startup", "record ms"), UNSYNCED),
    (("Idle memory (heap and stacks), MiB", "idle-0p-1c", "anon MiB"), UNSYNCED),
    (("Idle resident set, including mapped code, MiB", "idle-0p-1c", "RSS MiB"), UNSYNCED),
    (("`kafka-producer-perf-test`, 1 KiB records/s", ONE_PARTITION, PRODUCED.name), UNSYNCED),
    (("`kafka-consumer-perf-test`, 1 KiB records/s", ONE_PARTITION, CONSUMED.name), UNSYNCED),
    (("16 KiB batches when neither syncs, MB/s", BATCHES, "MB/s"), UNSYNCED),
    (("The same when both sync every write", BATCHES, "MB/s"), [Synced, KafkaSynced]),
    (("The same with the defaults, where only minikafka syncs", BATCHES, "MB/s"), [Synced, Kafka]),
];

pub(super) const TABLES: &[Table] = &[
    Table {
        heading: "Startup and memory",
        runs: &[
            "startup restart --vs kafka --rounds 3 --restart-gb 2",
            "idle --only idle-0p --only idle-1000p --vs kafka --rounds 1",
            // A peak covers the life of a process, so this workload runs alone, and both sides get the same load.
            "replicated --only 1MiB-60c --vs kafka --rounds 1 --seconds 60 --jvm-warm 0 --no-syscalls",
        ],
        sides: &[Ours, Kafka],
        rows: &[
            ("Process start to first acknowledged record, ms", "startup", "record ms"),
            ("Idle memory, MiB", "idle-0p-1c", "anon MiB"),
            ("Idle memory with 1,000 partitions, MiB", "idle-1000p-1c", "anon MiB"),
            ("Idle memory with 1,000 connections, MiB", "idle-0p-1000c", "anon MiB"),
            ("Idle resident set, including mapped code, MiB", "idle-0p-1c", "RSS MiB"),
            (
                "Peak resident set of three brokers together, replicating 1 MiB batches (Kafka: 1 GiB heap each), MiB",
                "replicated-1MiB-60c-60p-1k",
                "peak MiB",
            ),
            ("Idle CPU use with 1,000 partitions, %", "idle-1000p-1c", "cpu %"),
            ("Clean restart with 1,000 partitions and 2 GB, ms", "restart-clean", "served ms"),
            ("The same restart after `kill -9`, ms", "restart-unclean", "served ms"),
        ],
    },
    Table {
        heading: "With Apache Kafka's own tools",
        runs: &[
            "compare --records 1000000 --round-trips 5000 --replicas 1 --partitions 1 --limit 180 --tools-only",
        ],
        sides: &[Ours, Kafka],
        rows: &[
            ("Producer, records/s", ONE_PARTITION, PRODUCED.name),
            ("Consumer, records/s", ONE_PARTITION, CONSUMED.name),
            ("End-to-end latency, ms", ONE_PARTITION, LATENCY.name),
            ("Broker CPU time per produced record, µs", ONE_PARTITION, SERVER_TIME.name),
        ],
    },
    Table {
        heading: "CPU time per request",
        runs: &[
            "produce fetch --only 100B-1c-1p-1k --only produce-16KiB-1c-1p --only produce-16KiB-100c-1p \
             --only 1MiB-1c-1p --only KiB-lz4 --only 256KiB --vs floor,kafka --rounds 7 --seconds 0.5 --jvm-warm 15 \
             --no-syscalls",
            "replicated --only 16KiB-1c-1p --vs floor,kafka --rounds 11 --seconds 0.5 --jvm-warm 150 --no-syscalls",
        ],
        sides: &[Ours, Floor, Kafka],
        rows: &[
            ("Produce one 100-byte record, µs", "produce-100B-1c-1p-1k", "cpu us/req"),
            ("Produce 16 KiB, µs", "produce-16KiB-1c-1p-5k", "cpu us/req"),
            ("Produce 16 KiB from 100 connections, µs", "produce-16KiB-100c-1p-5k", "cpu us/req"),
            ("Produce 16 KiB to three replicas, µs", "replicated-16KiB-1c-1p-5k", "cpu us/req"),
            ("Produce 1 MiB, µs", "produce-1MiB-1c-1p-5k", "cpu us/req"),
            ("Produce 16 KiB with lz4 to 200 partitions, µs", "produce-16KiB-lz4-1c-200p-5k", "cpu us/req"),
            ("Produce 256 KiB with lz4, µs", "produce-256KiB-lz4-1c-1p-5k", "cpu us/req"),
            ("The same with snappy, µs", "produce-256KiB-snappy-1c-1p-5k", "cpu us/req"),
            ("The same with zstd, µs", "produce-256KiB-zstd-1c-1p-5k", "cpu us/req"),
            ("The same with gzip, µs", "produce-256KiB-gzip-1c-1p-5k", "cpu us/req"),
            ("The same with lz4, recompressed to zstd, µs", "recompress-256KiB-lz4-1c-1p-5k", "cpu us/req"),
            ("Fetch one 100-byte record, µs", "fetch-100B-1c-1p-1k", "cpu us/req"),
            ("Fetch 1 MiB, µs", "fetch-1MiB-1c-1p-1k", "cpu us/req"),
        ],
    },
    Table {
        heading: "Compaction and cold reads",
        runs: &["jobs --only 1M --only backlog --only new-replica --vs floor,kafka --rounds 3 --jvm-warm 25"],
        sides: &[Ours, Floor, Kafka],
        rows: &[
            ("Compact a log with a million keys, ns", "job-compaction-1M", "cpu ns/rec"),
            ("Serve a consumer from the disk, ns", "job-backlog", "cpu ns/rec"),
            ("Copy a log from the disk to a new replica, ns", "job-new-replica", "cpu ns/rec"),
        ],
    },
    Table {
        heading: "Latency beside heavy work",
        runs: &[
            "beside --only compaction-1M --only new-replica --only recompress --only produce --vs kafka --rounds 3 \
             --jvm-warm 15",
            // This read takes only a second, so one stall of the machine can decide a round.
            "beside --only backlog --vs kafka --rounds 15 --jvm-warm 15",
        ],
        sides: &[Ours, Kafka],
        rows: &[
            ("During compaction, µs", "beside-compaction-1M", "p99 us"),
            ("While a consumer reads from the disk, µs", "beside-backlog", "p99 us"),
            ("While a new replica is copied, µs", "beside-new-replica", "p99 us"),
            (
                "Beside four producers whose batches are recompressed, µs",
                "beside-recompress-16KiB-lz4",
                "p99 us",
            ),
            ("Beside four producers with gzip, µs", "beside-produce-256KiB-gzip", "p99 us"),
            ("Beside four producers of 1 MiB batches, µs", "beside-produce-1MiB", "p99 us"),
        ],
    },
    Table {
        heading: "TLS",
        runs: &["tls --vs kafka --rounds 11 --seconds 0.5 --jvm-warm 40"],
        sides: &[Ours, Kafka],
        rows: &[
            ("CPU time per request, µs", "tls", "cpu us/req"),
            ("Relative to plaintext", "tls", "times plain"),
        ],
    },
    Table {
        heading: "Synced writes",
        runs: &[
            "produce transactions --only 100B-1c-1p --only produce-16KiB-1c-1p --only 16KiB-100c-1p \
             --only produce-1MiB --only 200p --only transactions --synced --vs kafka-synced,ours,kafka --rounds 5 \
             --seconds 0.5 --jvm-warm 8 --no-syscalls",
            "replicated --only 16KiB --synced --vs kafka-synced,ours,kafka --rounds 5 --seconds 0.5 --jvm-warm 20 \
             --no-syscalls",
            "slow-syncs --synced --vs kafka-synced,ours,kafka --rounds 3 --seconds 1",
        ],
        sides: &[Synced, KafkaSynced, Ours, Kafka],
        rows: &[
            ("One 100-byte record at a time, thousand requests/s", "produce-100B-1c-1p-1k", "kreq/s"),
            ("The same with 64 in flight", "produce-100B-1c-1p-64k", "kreq/s"),
            ("16 KiB batches, MB/s", "produce-16KiB-1c-1p-5k", "MB/s"),
            ("The same from 100 connections", "produce-16KiB-100c-1p-5k", "MB/s"),
            ("The same with lz4 to 200 partitions", "produce-16KiB-lz4-1c-200p-5k", "MB/s"),
            ("The same to three replicas", "replicated-16KiB-1c-1p-5k", "MB/s"),
            ("The same to 100 partitions with three replicas", "replicated-16KiB-3c-100p-5k", "MB/s"),
            ("1 MiB batches, MB/s", "produce-1MiB-1c-1p-5k", "MB/s"),
            ("Transactions/s", "transactions", "txn/s"),
            ("5 ms syncs: one producer, requests/s", "slow-syncs-1r", "req/s of 1"),
            ("5 ms syncs: 16 producers", "slow-syncs-1r", "req/s of 16"),
            ("5 ms syncs: one producer, three replicas", "slow-syncs-3r", "req/s of 1"),
            ("5 ms syncs: 16 producers, three replicas", "slow-syncs-3r", "req/s of 16"),
        ],
    },
    Table {
        heading: "Failover",
        runs: &["compare --no-tools"],
        sides: &[Ours, Kafka],
        rows: &[("From `kill -9` until its partitions accept writes, ms", FAILOVER, OTHERS.name)],
    },
    Table {
        heading: "Distant racks",
        runs: &["distance --vs kafka --rounds 3"],
        sides: &[Ours, Kafka],
        rows: &[
            ("20 ms: `acks=all` write, round trips", "distance-20ms-large-buffers", "write trips"),
            (
                "20 ms: from the write to a consumer beside a follower, ms",
                "distance-20ms-large-buffers",
                "read ms",
            ),
            ("20 ms: replicated writes, MB/s", "distance-20ms-default-buffers", "MB/s"),
            ("20 ms: the same with larger socket buffers, MB/s", "distance-20ms-large-buffers", "MB/s"),
            ("100 ms: `acks=all` write, round trips", "distance-100ms-large-buffers", "write trips"),
            (
                "100 ms: from the write to a consumer beside a follower, ms",
                "distance-100ms-large-buffers",
                "read ms",
            ),
            ("100 ms: replicated writes, MB/s", "distance-100ms-default-buffers", "MB/s"),
            ("100 ms: the same with larger socket buffers, MB/s", "distance-100ms-large-buffers", "MB/s"),
            (
                "100 ms: copying a backlog, with larger socket buffers, MB/s",
                "distance-100ms-large-buffers",
                "backlog MB/s",
            ),
        ],
    },
    Table {
        heading: "A cluster for tests",
        runs: &["dev --rounds 7"],
        sides: &[Ours],
        rows: &[
            ("Process start to first fully replicated record, ms", "dev-kraft", "record ms"),
            ("The same in ZooKeeper mode, ms", "dev-zookeeper", "record ms"),
            ("First group join, ms", "dev-kraft", "join ms"),
            ("First transactional InitProducerId, ms", "dev-kraft", "txn ms"),
            ("Cluster reset with no clients connected, ms", "dev-kraft", "reset ms"),
            ("Clock advance that expires 1,000 segments and 10,000 offsets, ms", "dev-kraft", "advance ms"),
            ("Process start to first registered schema, with one broker, ms", "dev-registry", "first ms"),
            ("Memory of a standalone Schema Registry with 10,000 schemas, MiB", "dev-registry", "peak MiB"),
            ("Time of a schema lookup with 10,000 schemas, relative to 100", "dev-registry", "lookup ratio"),
            ("The same for a registration", "dev-registry", "register ratio"),
        ],
    },
    Table {
        heading: "The client library",
        runs: &["client --only 1KiB-1p-none --only 100B-10p-zstd --only latency --rounds 3"],
        sides: &[Ours, Rdkafka],
        rows: &[
            (
                "Produce 1 KiB records, one partition, thousand records/s",
                "client-1KiB-1p-none",
                "send krec/s",
            ),
            ("Consume them, thousand records/s", "client-1KiB-1p-none", "read krec/s"),
            (
                "Produce 100-byte records, 10 partitions, zstd, thousand records/s",
                "client-100B-10p-zstd",
                "send krec/s",
            ),
            ("Consume them, thousand records/s", "client-100B-10p-zstd", "read krec/s"),
            ("Median latency at one record per millisecond, µs", "client-latency-1000", "p50 us"),
            ("CPU time per record at that rate, µs", "client-latency-1000", "cpu us/msg"),
        ],
    },
];
