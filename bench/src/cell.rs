//! The cells of the benchmark. A cell is a kind of request, a batch shape, and numbers of connections,
//! partitions and open requests.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use protocol::batch::BatchBuilder;

/// What the clients do in a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Produce requests. Each has one batch of the cell's shape.
    Produce,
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
    /// The largest size of the batch. It has at least one record, even if that record is larger.
    limit: usize,
}

/// All shapes: a single record, the default batch of clients, and the largest batch that a broker accepts by default.
pub const SHAPES: [Shape; 3] = [
    Shape { name: "100B", value: 100, limit: 0 },
    Shape { name: "16KiB", value: 100, limit: 16 << 10 },
    Shape { name: "1MiB", value: 1 << 10, limit: 1 << 20 },
];

impl Shape {
    /// Builds an uncompressed batch whose records have the timestamp `now_ms`. Returns it with the number of records.
    pub fn batch(&self, now_ms: i64) -> (Bytes, u32) {
        let value = vec![b'x'; self.value];
        let mut builder = BatchBuilder::new(0);
        let mut record = 0;
        // The first record always fits. Each further record has the size of the one before it, or one byte more.
        while record == 0 || builder.size() + record < self.limit {
            let before = builder.size();
            builder.push_pair(now_ms, None, Some(&value));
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
    let mut cells = Vec::new();
    for kind in [Kind::Produce, Kind::Fetch] {
        for shape in SHAPES {
            let depths: &[usize] = match (kind, shape.name) {
                (Kind::Fetch, _) => &[1],
                (_, "100B") => &[1, 5, 64],
                _ => &[5],
            };
            for &in_flight in depths {
                cells.push(Cell { kind, shape, connections: 1, partitions: 1, in_flight });
            }
            let in_flight = if kind == Kind::Fetch { 1 } else { 5 };
            for (connections, partitions) in [(10, 1), (100, 1), (1, 1000), (10, 1000), (100, 1000)] {
                cells.push(Cell { kind, shape, connections, partitions, in_flight });
            }
        }
    }
    // One cell has a single leader. In the others, every node leads partitions.
    for (connections, partitions) in [(1, 1), (3, 3), (3, 100)] {
        let shape = SHAPES[1];
        cells.push(Cell { kind: Kind::Replicated, shape, connections, partitions, in_flight: 5 });
    }
    cells
}
