//! Measures memory and processor time of an idle server that has partitions and connections.

use std::time::Duration;
use std::{fs, io};

use minikafka_tests::node::process;

use crate::plan::Plan;
use crate::server::{Server, Side};
use crate::topic::Topics;
use crate::turns::{self, Rounds};
use crate::usage::Span;

/// Numbers of partitions and connections of each cell.
pub const CELLS: [(usize, usize); 3] = [(0, 1), (1000, 1), (0, 1000)];
/// A server is idle after it has used almost no processor time for this long.
const QUIET: Duration = Duration::from_millis(500);
/// After this time it is measured even if it is not idle.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the processor time is measured.
const WINDOW: Duration = Duration::from_secs(5);

/// The partitions of the idle cluster, each with three replicas.
pub const REPLICATED_PARTITIONS: usize = 10_000;
/// A cluster never becomes quite idle. It is measured this long after its topic was created.
const SETTLE: Duration = Duration::from_secs(3);

/// Measures a new cluster of each side, one after the other. The values are the sums of all nodes, and the columns those
/// of [`crate::section::IDLE`].
pub fn replicated(partitions: usize, plan: &Plan, sides: &[Side]) -> io::Result<Rounds> {
    let rounds = |side: &Side| {
        let cluster = Server::cluster(*side)?;
        Topics::of(&cluster)?.create(partitions)?;
        std::thread::sleep(if side.is_jvm() { plan.jvm_warm } else { SETTLE });
        (0..plan.rounds.min(3)).map(|_| window(cluster.pids())).collect()
    };
    sides.iter().map(rounds).collect()
}

/// Measures new servers of all sides. The columns are those of [`crate::section::IDLE`].
pub fn run(partitions: usize, connections: usize, plan: &Plan, sides: &[Side]) -> io::Result<Rounds> {
    turns::run(sides.len(), 0, plan.rounds.min(3), |side| round(partitions, connections, sides[side]))
}

fn round(partitions: usize, connections: usize, side: Side) -> io::Result<Vec<f64>> {
    let server = Server::start(side)?;
    if partitions > 0 {
        Topics::of(&server)?.create(partitions)?;
    }
    let mut held = Vec::with_capacity(connections);
    for _ in 0..connections {
        let mut wire = server.wire()?;
        // One request on each connection, so that the server has used the connection. The topic need not exist.
        wire.fetch("idle", 0, 0, 1)?;
        held.push(wire);
    }
    process::wait_idle(server.pid(), QUIET, SETTLE_TIMEOUT);
    window(server.pids())
}

fn window(pids: Vec<u32>) -> io::Result<Vec<f64>> {
    let span = Span::begin(pids.clone());
    std::thread::sleep(WINDOW);
    let (used, _) = span.end(WINDOW);
    let mib = |kib: fn(u32) -> u64| pids.iter().copied().map(kib).sum::<u64>() as f64 / 1024.0;
    let mut threads = 0;
    for pid in &pids {
        threads += fs::read_dir(format!("/proc/{pid}/task"))?.count();
    }
    let cpu_percent = used.cpu.as_secs_f64() / WINDOW.as_secs_f64() * 100.0;
    Ok(vec![mib(process::data_kib), mib(process::resident_kib), cpu_percent, threads as f64])
}
