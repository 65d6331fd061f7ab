//! Measures heavy jobs from start to end: what they cost, and how much they delay a small producer.

mod probe;
mod work;

use std::time::{Duration, Instant};
use std::{fmt, io};

use minikafka_tests::node::process;

use self::work::Work;
use crate::cell::{GZIP, Kind, LARGEST, SMALL_LZ4, Shape};
use crate::plan::Plan;
use crate::server::{Server, Side};
use crate::topic::Topics;
use crate::turns::{self, Rounds};
use crate::usage;

/// Heavy work for a broker.
#[derive(Clone, Copy, Debug)]
pub enum Job {
    /// Compacts a log with two records for each key, on average.
    Compaction {
        /// The number of different keys.
        keys: u64,
    },
    /// A consumer reads a log that is not in the page cache.
    Backlog,
    /// A reassignment adds a replica to such a log.
    NewReplica,
    /// Several producers write as fast as they can. The kind is `Produce` or `Recompress`.
    Producers(Kind, Shape),
}

/// The jobs whose cost is measured. That of producers is in the cells with requests.
pub const COSTS: [Job; 4] = [
    Job::Compaction { keys: 1_000_000 },
    Job::Compaction { keys: 10_000_000 },
    Job::Backlog,
    Job::NewReplica,
];
/// The jobs that run beside a small producer.
pub const BESIDE: [Job; 6] = [
    COSTS[0],
    Job::Backlog,
    Job::NewReplica,
    Job::Producers(Kind::Recompress, SMALL_LZ4),
    Job::Producers(Kind::Produce, GZIP),
    Job::Producers(Kind::Produce, LARGEST),
];

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Job::Compaction { keys } => write!(f, "compaction-{}M", keys / 1_000_000),
            Job::Backlog => f.write_str("backlog"),
            Job::NewReplica => f.write_str("new-replica"),
            Job::Producers(kind, shape) => write!(f, "{}-{}", kind.name(), shape.name),
        }
    }
}

/// The columns are those of [`crate::section::JOBS`].
pub fn cost(job: Job, plan: &Plan, sides: &[Side]) -> io::Result<Rounds> {
    rounds(job, plan, sides, |work, server, topic| {
        let pids = if work.is_local(server) { vec![std::process::id()] } else { server.pids() };
        let cpu = || pids.iter().map(|pid| usage::since_start(*pid)).sum::<Duration>();
        pids.iter().for_each(|pid| process::reset_peak(*pid));

        let (before, started) = (cpu(), Instant::now());
        work.run(server, topic)?;
        let (used, wall) = (cpu().saturating_sub(before), started.elapsed());

        // This process also holds the batches, so its memory says nothing.
        let peak_kib = pids.iter().map(|pid| usage::peak_kib(*pid) as f64).sum::<f64>();
        let peak_mib = if work.is_local(server) { f64::NAN } else { peak_kib / 1024.0 };
        Ok(vec![used.as_secs_f64() * 1e9 / work.records as f64, wall.as_secs_f64(), peak_mib])
    })
}

/// The columns are those of [`crate::section::BESIDE`].
pub fn delay(job: Job, plan: &Plan, sides: &[Side]) -> io::Result<Rounds> {
    rounds(job, plan, sides, |work, server, topic| {
        let mut topics = Topics::of(server)?;
        let small = topics.create_on_first_node(1, &[])?;

        let started = Instant::now();
        let (records, latencies) = probe::during(server.wire()?, &small, || work.run(server, topic))?;
        let wall = started.elapsed();
        topics.delete(&small)?;

        let at = |quantile: f64| latencies.value_at_quantile(quantile) as f64;
        Ok(vec![at(0.5), at(0.99), at(1.0), records as f64 / 1e3 / wall.as_secs_f64()])
    })
}

/// Starts the servers, and calls `measure` with a newly prepared topic in each round.
fn rounds(
    job: Job,
    plan: &Plan,
    sides: &[Side],
    measure: impl Fn(&Work, &Server, &str) -> io::Result<Vec<f64>>,
) -> io::Result<Rounds> {
    let work = Work::new(job);
    let round = |server: &Server| {
        let topic = work.prepare(server)?;
        let columns = measure(&work, server, &topic)?;
        Topics::of(server)?.delete(&topic).map(|()| columns)
    };

    let mut servers = Vec::new();
    for &side in sides {
        let needs_cluster = matches!(job, Job::NewReplica) && side != Side::Floor;
        let server = if needs_cluster { Server::cluster(side) } else { Server::start(side) }?;
        let warm = Instant::now() + plan.jvm_warm;
        while side.is_jvm() && Instant::now() < warm {
            round(&server)?;
        }
        servers.push(server);
    }

    turns::run(servers.len(), 1, plan.rounds, |side| round(&servers[side]))
}
