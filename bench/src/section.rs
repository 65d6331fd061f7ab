//! The sections of the table with their columns.

/// A column of a section.
pub struct Column {
    /// The heading of the column.
    pub name: &'static str,
    /// Digits after the decimal point.
    pub digits: usize,
    /// Whether the table shows the ratio of minikafka to the other sides.
    pub ratio: bool,
    /// Whether the column shows the smallest value of the rounds instead of their median.
    pub least: bool,
}

const fn column(name: &'static str, digits: usize) -> Column {
    Column { name, digits, ratio: false, least: false }
}

const fn compared(name: &'static str, digits: usize) -> Column {
    Column { name, digits, ratio: true, least: false }
}

/// A group of cells with the same columns.
pub struct Section {
    /// The heading of the section.
    pub name: &'static str,
    /// Its columns.
    pub columns: &'static [Column],
    /// The column that the picture shows.
    pub drawn: usize,
}

/// Produce and fetch at full load.
pub const REQUESTS: Section = Section {
    name: "requests",
    columns: &[
        compared("cpu us/req", 2),
        Column { name: "least", digits: 2, ratio: false, least: true },
        column("cpu s/GB", 3),
        column("cpu ns/rec", 0),
        compared("kreq/s", 1),
        column("MB/s", 0),
        column("switches/req", 2),
        column("calls/req", 2),
        column("futex/req", 2),
        column("anon MiB", 1),
        column("peak MiB", 1),
        column("others", 2),
    ],
    drawn: 0,
};

/// Produce requests to a cluster of three. Processor time and memory are the sum of all three
/// nodes. Bytes are counted once.
pub const REPLICATED: Section = Section {
    name: "replicated",
    columns: &[
        column("cpu us/req", 2),
        Column { name: "least", digits: 2, ratio: false, least: true },
        compared("cpu s/GB", 3),
        column("cpu ns/rec", 0),
        compared("kreq/s", 1),
        column("MB/s", 0),
        column("switches/req", 2),
        column("calls/req", 2),
        column("futex/req", 2),
        column("anon MiB", 1),
        column("peak MiB", 1),
        column("others", 2),
    ],
    drawn: 2,
};

/// Time from the planned send time of a record to its arrival at a consumer.
pub const LATENCY: Section = Section { name: "latency", columns: LATENCIES, drawn: 0 };

/// Latency on a cluster of three. Records are written to the leader and read from it.
pub const REPLICATED_LATENCY: Section = Section { name: "replicated latency", columns: LATENCIES, drawn: 0 };

/// Time from the acknowledgement of a single record to its arrival at a consumer that reads from a follower.
pub const RACK: Section = Section {
    name: "near rack",
    columns: &[compared("p50 us", 0), column("max us", 0), column("records", 0)],
    drawn: 0,
};

/// One partition whose three replicas are in distant racks, with a consumer beside a follower.
pub const DISTANCE: Section = Section {
    name: "distant racks",
    columns: &[
        compared("write trips", 2),
        compared("paused trips", 2),
        compared("read ms", 0),
        compared("MB/s", 1),
        compared("backlog MB/s", 1),
    ],
    drawn: 2,
};

const LATENCIES: &[Column] = &[
    compared("p50 us", 0),
    compared("p99 us", 0),
    column("p99.9 us", 0),
    column("max us", 0),
    column("kmsg/s", 1),
    column("cpu us/msg", 2),
    column("others", 2),
];

/// A heavy job from start to end. With several nodes, processor time and memory are their sum.
pub const JOBS: Section = Section {
    name: "jobs",
    columns: &[compared("cpu ns/rec", 0), compared("seconds", 2), column("peak MiB", 1)],
    drawn: 0,
};

/// The latency of a small producer during a heavy job, and the thousands of records per second of that job.
pub const BESIDE: Section = Section {
    name: "beside a job",
    columns: &[compared("p50 us", 0), compared("p99 us", 0), column("max us", 0), compared("job krec/s", 0)],
    drawn: 1,
};

/// Produce requests per second with slow syncs, from 1 and from 16 producers.
pub const SLOW_SYNCS: Section = Section {
    name: "slow syncs",
    columns: &[compared("req/s of 1", 0), compared("req/s of 16", 0), column("16 to 1", 1)],
    drawn: 1,
};

/// Transactions of 100 records, from one producer.
pub const TRANSACTIONS: Section = Section {
    name: "transactions",
    columns: &[compared("us/txn", 0), compared("cpu us/txn", 1), column("txn/s", 0), column("others", 2)],
    drawn: 0,
};

/// Produce requests of 16 KiB on a connection with TLS. "times plain" compares the processor time with that on a plain
/// connection to the same server.
pub const TLS: Section = Section {
    name: "TLS",
    columns: &[
        compared("cpu us/req", 2),
        column("times plain", 2),
        compared("us/req", 2),
        column("kreq/s", 1),
        column("plain us/req", 2),
        column("others", 2),
    ],
    drawn: 0,
};

/// Records through client libraries, at full speed. Times are those of one record, in ns.
pub const CLIENTS: Section = Section {
    name: "clients",
    columns: &[
        compared("send ns", 0),
        compared("send cpu", 0),
        column("send krec/s", 0),
        compared("read ns", 0),
        compared("read cpu", 0),
        column("read krec/s", 0),
    ],
    drawn: 0,
};

/// The way of single records from one producer to one consumer, at 1,000 records per second.
pub const CLIENT_LATENCY: Section = Section {
    name: "client latency",
    columns: &[compared("p50 us", 0), compared("p99 us", 0), compared("cpu us/msg", 1)],
    drawn: 0,
};

/// Heartbeats of many groups that are at rest.
pub const GROUPS: Section = Section {
    name: "groups",
    columns: &[
        compared("cpu us/beat", 1),
        column("user us/beat", 1),
        compared("kbeat/s", 1),
        column("anon MiB", 1),
        column("others", 2),
    ],
    drawn: 0,
};

/// Time from the death of a coordinator to the first heartbeat that another one answers, over all groups.
pub const GROUPS_FAILOVER: Section = Section {
    name: "groups failover",
    columns: &[compared("first ms", 0), column("p50 ms", 0), compared("last ms", 0)],
    drawn: 0,
};

/// Start with an empty, formatted directory, measured from exec.
pub const STARTUP: Section =
    Section { name: "start-up", columns: &[compared("accept ms", 1), compared("record ms", 1)], drawn: 1 };

/// What a test waits for in a cluster of `dev`. The first two columns count from exec.
pub const DEV: Section = Section {
    name: "dev",
    columns: &[
        column("ready ms", 1),
        column("record ms", 1),
        column("join ms", 1),
        column("txn ms", 1),
        column("reset ms", 1),
        column("advance ms", 0),
        column("3 replicas", 0),
    ],
    drawn: 1,
};

/// The Schema Registry. The ratios compare 10,000 schemas with 100, and the memory is that of its own process with 10,000.
pub const REGISTRY: Section = Section {
    name: "registry",
    columns: &[
        column("first ms", 1),
        column("lookup ratio", 2),
        column("register ratio", 2),
        column("peak MiB", 1),
    ],
    drawn: 0,
};

/// Memory and processor time of an idle server.
pub const IDLE: Section = Section {
    name: "idle",
    columns: &[compared("anon MiB", 1), column("RSS MiB", 1), compared("cpu %", 3), column("threads", 0)],
    drawn: 0,
};

/// Start with a full directory, measured from exec.
pub const RESTART: Section = Section {
    name: "restart",
    columns: &[compared("accept ms", 1), compared("served ms", 0), column("cpu s", 2), column("anon MiB", 1)],
    drawn: 1,
};
