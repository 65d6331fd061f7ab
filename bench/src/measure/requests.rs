//! Measures produce and fetch requests at full load. Each produce round uses a new topic. All fetch rounds use the same
//! topic, which is filled first.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use minikafka_tests::node::process;

use crate::cell::{Cell, Kind, RECOMPRESSING, now_ms};
use crate::frames::Frames;
use crate::load::{Limit, Load, Walk};
use crate::plan::Plan;
use crate::server::Server;
use crate::topic::Topics;
use crate::turns::{self, Rounds};
use crate::usage::{self, Span, Syscalls};

/// The largest log of a partition in a round.
const PARTITION_BYTES: u64 = 256 << 20;
/// The most bytes that a round writes in total.
const ROUND_BYTES: u64 = 1 << 30;
/// Before a round, one part in this many of it runs unmeasured on the same connections.
const WARM_PART: u64 = 20;
/// Open requests of the single client that fills a topic for fetches.
const FILL_IN_FLIGHT: usize = 32;
/// The most requests that fill a topic.
const FILL_REQUESTS: u64 = 100_000;

/// Lets a JVM run every cell before the first one is measured. Otherwise, the first cell would pay for compiling the code that
/// they all share.
pub fn warm_up(cells: &[Cell], plan: &Plan, servers: &[Server]) -> io::Result<()> {
    for server in servers.iter().filter(|server| server.side.is_jvm()) {
        for cell in cells {
            let warm = Instant::now() + plan.jvm_warm;
            repeat(cell, plan, server, |_| Ok(Instant::now() < warm))?;
        }
    }
    Ok(())
}

/// Measures a cell on all servers. The columns are those of [`crate::section::REQUESTS`] and
/// [`crate::section::REPLICATED`].
pub fn run(cell: &Cell, plan: &Plan, servers: &[Server]) -> io::Result<Rounds> {
    let stages = servers.iter().map(|server| Stage::set(cell, plan, server, FILL_REQUESTS));
    let mut stages = stages.collect::<io::Result<Vec<_>>>()?;

    // The first round is not counted: code and connections are still cold.
    let mut rounds = turns::run(stages.len(), 1, plan.rounds, |side| stages[side].round())?;
    for (stage, rounds) in stages.iter_mut().zip(&mut rounds) {
        let (calls, futex) = if plan.syscalls { stage.syscalls()? } else { (f64::NAN, f64::NAN) };
        for columns in rounds {
            columns[7] = calls;
            columns[8] = futex;
        }
        stage.clear()?;
    }
    Ok(rounds)
}

/// Runs rounds of one cell on one server without measuring them. `more` gets the number of rounds so far, and
/// says whether to continue.
pub fn repeat(
    cell: &Cell,
    plan: &Plan,
    server: &Server,
    mut more: impl FnMut(usize) -> io::Result<bool>,
) -> io::Result<()> {
    let mut stage = Stage::set(cell, plan, server, FILL_REQUESTS)?;
    let mut rounds = 0;
    while more(rounds)? {
        stage.round()?;
        rounds += 1;
    }
    stage.clear()
}

/// Calls `work` with the connections of a cell. A topic for fetches gets up to `fill` batches first.
pub fn with_load<T>(
    cell: &Cell,
    server: &Server,
    fill: u64,
    work: impl FnOnce(&mut Load) -> io::Result<T>,
) -> io::Result<T> {
    work(&mut Stage::set(cell, &Plan::PROFILED, server, fill)?.load()?.0)
}

/// A cell on one server, ready for its rounds.
struct Stage<'a> {
    cell: &'a Cell,
    plan: &'a Plan,
    server: &'a Server,
    topics: Topics<'a>,
    batch: Bytes,
    records: u32,
    /// For fetches: the topic that all rounds read, and the number of batches in each partition.
    filled: Option<(String, u64)>,
    /// Bytes that the last round wrote. The next round gets as many warm pages.
    written: u64,
}

impl<'a> Stage<'a> {
    fn set(cell: &'a Cell, plan: &'a Plan, server: &'a Server, fill: u64) -> io::Result<Stage<'a>> {
        let (batch, records) = cell.shape.batch(now_ms());
        let topics = Topics::of(server)?;
        let written = PARTITION_BYTES;
        let mut stage = Stage { cell, plan, server, topics, batch, records, filled: None, written };
        if cell.kind == Kind::Fetch {
            let name = stage.topics.create(cell.partitions)?;
            let batches = (stage.most_requests().min(fill) / cell.partitions as u64).max(1);
            let frames = Frames::produce(&name, cell.partitions, &stage.batch, -1);
            let mut load = Load::connect(&server.addresses(), 1, FILL_IN_FLIGHT, frames, Walk::NONE)?;
            let requests = batches * cell.partitions as u64;
            load.burst(Limit { requests, time: Duration::MAX })?;
            stage.filled = Some((name, batches));
        }
        Ok(stage)
    }

    /// The most requests that the limits for a log and for a round allow.
    fn most_requests(&self) -> u64 {
        let bytes = ROUND_BYTES.min(PARTITION_BYTES * self.cell.partitions as u64);
        (bytes / self.batch.len() as u64).max(1)
    }

    /// Connects to a topic. Returns the load and the topic's name. For fetches it is the filled topic, else a new one.
    fn load(&mut self) -> io::Result<(Load, String)> {
        let Cell { connections, in_flight, partitions, .. } = *self.cell;
        let (name, frames, walk) = match &self.filled {
            None => {
                let name = match self.cell.kind {
                    Kind::Recompress => self.topics.create_on_first_node(partitions, RECOMPRESSING)?,
                    _ => self.topics.create(partitions)?,
                };
                let frames = Frames::produce(&name, partitions, &self.batch, self.plan.acks);
                (name, frames, Walk::NONE)
            }
            Some((name, batches)) => {
                let frames = Frames::fetch(name, partitions, self.batch.len(), self.batch.len());
                let step = i64::from(self.records);
                (name.clone(), frames, Walk { step, end: step * *batches as i64 })
            }
        };
        let mut load = Load::connect(&self.server.addresses(), connections, in_flight, frames, walk)?;
        // The first request to a partition opens files and fills tables. That cost is not measured.
        load.burst(Limit { requests: partitions as u64, time: Duration::MAX })?;
        Ok((load, name))
    }

    /// Closes the connections of [`Stage::load`] and deletes its new topic.
    fn done(&mut self, load: Load, name: &str) -> io::Result<()> {
        drop(load);
        if self.filled.is_none() { self.topics.delete(name) } else { Ok(()) }
    }

    fn round(&mut self) -> io::Result<Vec<f64>> {
        if self.filled.is_none() {
            warm_pages(&self.server.data()[0], self.written)?;
        }
        let most = self.most_requests();
        let (mut load, name) = self.load()?;
        load.burst(Limit { requests: most / WARM_PART, time: self.plan.time / WARM_PART as u32 })?;
        let pids = self.server.pids();
        let span = Span::begin(pids.clone());
        let burst = load.burst(Limit { requests: most - most / WARM_PART, time: self.plan.time })?;
        let (used, others) = span.end(burst.wall);
        self.done(load, &name)?;
        let requests = burst.requests as f64;
        let bytes = requests * self.batch.len() as f64;
        let (cpu, wall) = (used.cpu.as_secs_f64(), burst.wall.as_secs_f64());
        self.written = bytes as u64 * self.cell.kind.replicas();
        Ok(vec![
            cpu * 1e6 / requests,
            cpu * 1e6 / requests,
            cpu * 1e9 / bytes,
            cpu * 1e9 / (requests * f64::from(self.records)),
            requests / wall / 1e3,
            bytes / wall / 1e6,
            used.switches as f64 / requests,
            f64::NAN,
            f64::NAN,
            mib(&pids, process::data_kib),
            mib(&pids, usage::peak_kib),
            others,
        ])
    }

    /// System calls and futex calls for each request; NaN if they cannot be counted.
    fn syscalls(&mut self) -> io::Result<(f64, f64)> {
        let (mut load, name) = self.load()?;
        let (requests, time) = (self.most_requests() / 4, self.plan.time / 4);
        load.burst(Limit { requests: requests / WARM_PART + 1, time })?;
        let Ok(counter) = Syscalls::count(&self.server.pids()) else {
            self.done(load, &name)?;
            return Ok((f64::NAN, f64::NAN));
        };
        let burst = load.burst(Limit { requests: requests + 1, time });
        let counted = counter.finish();
        let requests = burst?.requests as f64;
        self.done(load, &name)?;
        Ok(match counted {
            Ok((calls, futex)) => (calls as f64 / requests, futex as f64 / requests),
            // perf may start too slowly. This should not stop the whole run.
            Err(e) => {
                eprintln!("bench: {name}: system calls are not counted: {e}");
                (f64::NAN, f64::NAN)
            }
        })
    }

    fn clear(&mut self) -> io::Result<()> {
        match self.filled.take() {
            Some((name, _)) => self.topics.delete(&name),
            None => Ok(()),
        }
    }
}

/// Adds up the memory of all processes, in MiB.
fn mib(pids: &[u32], kib: impl Fn(u32) -> u64) -> f64 {
    pids.iter().map(|pid| kib(*pid)).sum::<u64>() as f64 / 1024.0
}

/// Writes and deletes a file of this size. After that, the host has already provided the memory
/// pages that the round needs.
pub(super) fn warm_pages(dir: &Path, bytes: u64) -> io::Result<()> {
    let path = dir.with_extension("warm");
    let block = vec![1; 1 << 20];
    let mut file = fs::File::create(&path)?;
    for _ in 0..bytes.div_ceil(block.len() as u64) {
        file.write_all(&block)?;
    }
    drop(file);
    fs::remove_file(&path)
}
