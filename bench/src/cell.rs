//! The cells of the benchmark. A cell is a kind of request, a batch shape, and numbers of connections,
//! partitions and open requests.

use std::fmt;
use std::str::FromStr;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use protocol::batch::BatchBuilder;
use protocol::compress::Codec;

use crate::orders::Orders;

/// The configuration of a topic that recompresses.
pub const RECOMPRESSING: &[(&str, &str)] = &[("compression.type", "zstd")];

/// What the clients do in a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Produce requests. Each has one batch of the cell's shape.
    Produce,
    /// The same for a topic with [`RECOMPRESSING`].
    Recompress,
    /// Fetch requests. Each asks one partition for as many bytes as a batch of the cell's shape.
    Fetch,
    /// Produce requests to a cluster of three nodes. Each goes to the leader of its partition, and
    /// every node has a replica.
    Replicated,
}

impl Kind {
    /// The name in the table and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Produce => "produce",
            Kind::Recompress => "recompress",
            Kind::Fetch => "fetch",
            Kind::Replicated => "replicated",
        }
    }

    /// Copies of each batch that the servers write.
    pub fn replicas(self) -> u64 {
        if self == Kind::Replicated { 3 } else { 1 }
    }
}

/// The shape of a batch: as many records of one size as fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// The name in the table and on the command line.
    pub name: &'static str,
    /// Bytes of a record's value.
    value: usize,
    /// The largest size of the batch before compression. It has at least one record, even if that record is larger.
    limit: usize,
    codec: Codec,
}

/// The largest batch that a broker accepts by default.
pub const LARGEST: Shape = Shape { name: "1MiB", value: 1 << 10, limit: 1 << 20, codec: Codec::None };
/// What a compressing producer sends if it has many partitions or little traffic.
pub const SMALL_LZ4: Shape = Shape { name: "16KiB-lz4", value: 1 << 10, limit: 16 << 10, codec: Codec::Lz4 };
/// The batch that takes longest to validate.
pub const GZIP: Shape = Shape::compressed("256KiB-gzip", Codec::Gzip);

/// All shapes. The first is a single record, and the second is the default batch of clients.
pub const SHAPES: [Shape; 8] = [
    Shape { name: "100B", value: 100, limit: 0, codec: Codec::None },
    Shape { name: "16KiB", value: 100, limit: 16 << 10, codec: Codec::None },
    LARGEST,
    SMALL_LZ4,
    Shape::compressed("256KiB-lz4", Codec::Lz4),
    Shape::compressed("256KiB-snappy", Codec::Snappy),
    Shape::compressed("256KiB-zstd", Codec::Zstd),
    GZIP,
];

/// The current time, as the timestamp of a record.
pub fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64
}

impl Shape {
    const fn compressed(name: &'static str, codec: Codec) -> Shape {
        Shape { name, value: 1 << 10, limit: 256 << 10, codec }
    }

    /// Builds a batch whose records have the timestamp `now_ms`. Returns it with the number of records.
    pub fn batch(&self, now_ms: i64) -> (Bytes, u32) {
        let mut orders = Orders::default();
        let mut builder = BatchBuilder::new(0).codec(self.codec, None);
        let mut record = 0;
        // The first record always fits. Each further record has the size of the one before it, or one byte more.
        while record == 0 || builder.size() + record < self.limit {
            let before = builder.size();
            builder.push_pair(now_ms, None, Some(orders.value(self.value)));
            record = builder.size() - before;
        }
        let count = builder.count().unsigned_abs();
        (builder.build().freeze(), count)
    }
}

impl FromStr for Shape {
    type Err = String;

    fn from_str(text: &str) -> Result<Shape, String> {
        let found = SHAPES.into_iter().find(|s| s.name.eq_ignore_ascii_case(text));
        found.ok_or_else(|| format!("a shape is one of {}", SHAPES.map(|s| s.name).join(", ")))
    }
}

/// One cell, which is one line of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    /// What the clients do.
    pub kind: Kind,
    /// The shape of the batches that are written, or the size that a fetch asks for.
    pub shape: Shape,
    /// Number of clients. Each has one connection.
    pub connections: usize,
    /// Number of partitions. The requests go to them in turn.
    pub partitions: usize,
    /// Number of open requests on each connection.
    pub in_flight: usize,
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cell { kind, shape, connections, partitions, in_flight } = self;
        write!(f, "{}-{}-{connections}c-{partitions}p-{in_flight}k", kind.name(), shape.name)
    }
}

/// All cells of the table.
pub fn table() -> Vec<Cell> {
    let [record, default, largest, small_lz4, lz4, snappy, zstd, gzip] = SHAPES;
    let cells = [
        (Kind::Produce, record, 1, 1, 1),
        (Kind::Produce, record, 1, 1, 64),
        (Kind::Produce, record, 100, 1000, 5),
        (Kind::Produce, default, 1, 1, 5),
        (Kind::Produce, default, 100, 1, 5),
        (Kind::Produce, default, 10, 1000, 5),
        (Kind::Produce, largest, 1, 1, 5),
        (Kind::Produce, small_lz4, 1, 200, 5),
        (Kind::Produce, lz4, 1, 1, 5),
        (Kind::Produce, snappy, 1, 1, 5),
        (Kind::Produce, zstd, 1, 1, 5),
        (Kind::Produce, gzip, 1, 1, 5),
        (Kind::Recompress, lz4, 1, 1, 5),
        (Kind::Fetch, record, 1, 1, 1),
        (Kind::Fetch, default, 1, 1, 1),
        (Kind::Fetch, default, 100, 1000, 1),
        (Kind::Fetch, largest, 1, 1, 1),
        // The first of these has a single leader. In the others, every node leads partitions.
        (Kind::Replicated, default, 1, 1, 5),
        (Kind::Replicated, default, 3, 100, 5),
        // Many large requests at once need the most memory.
        (Kind::Replicated, largest, 60, 60, 1),
    ];
    let cell = |(kind, shape, connections, partitions, in_flight)| Cell {
        kind,
        shape,
        connections,
        partitions,
        in_flight,
    };
    cells.map(cell).into()
}
