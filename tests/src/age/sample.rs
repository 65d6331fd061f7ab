//! Measures what each process uses after a wave, and keeps one series for each process and measure.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::Result;
use super::brokers::{Brokers, Process};
use super::verdict::{Growth, Tolerance, growth};
use crate::node::process::proc_path;
use crate::scrape;

/// The kernel keeps no peak of anonymous memory, so it is polled.
const HEAP_POLL: Duration = Duration::from_millis(25);

struct Measure {
    name: &'static str,
    tolerance: Tolerance,
}

const fn measure(name: &'static str, absolute: f64, relative: f64) -> Measure {
    Measure { name, tolerance: Tolerance { absolute, relative } }
}

/// In the order of [`Watched::sample`]. Slower waves leave less that has not yet expired, which the tolerances allow for.
const MEASURES: [Measure; 11] = [
    measure("heap KiB", 1024.0, 0.02),
    measure("descriptors", 10.0, 0.0),
    measure("threads", 3.0, 0.1),
    measure("series", 10.0, 0.03),
    // Other work on the machine changes the cost of the same wave by about a third.
    measure("cpu ms", 20.0, 0.35),
    measure("files", 10.0, 0.2),
    measure("data KiB", 1024.0, 0.1),
    measure("offsets KiB", 128.0, 0.1),
    measure("txn KiB", 128.0, 0.1),
    measure("share KiB", 128.0, 0.1),
    measure("metadata KiB", 128.0, 0.1),
];

/// Each is measured by itself, because the clients' records would hide its growth.
const INTERNAL_TOPICS: [&str; 4] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"];

/// The measurements of all processes.
pub(super) struct Samples(Vec<Watched>);

struct Watched {
    pid: u32,
    metrics_addresses: Vec<String>,
    cpu_ms: u64,
    peak_heap_kib: u64,
    waves: Vec<[u64; MEASURES.len()]>,
}

impl Samples {
    pub(super) fn new(brokers: &Brokers) -> Result<Self> {
        brokers.processes().iter().map(Watched::new).collect::<Result<_>>().map(Self)
    }

    /// Records the peak heap while `work` runs.
    pub(super) fn watch_heap<T>(&mut self, work: impl FnOnce() -> T) -> T {
        std::thread::scope(|scope| {
            let (_working, done) = mpsc::channel::<()>();
            scope.spawn(move || {
                while done.recv_timeout(HEAP_POLL) == Err(RecvTimeoutError::Timeout) {
                    for watched in &mut self.0 {
                        let heap = status(watched.pid, "RssAnon:").unwrap_or(0);
                        watched.peak_heap_kib = watched.peak_heap_kib.max(heap);
                    }
                }
            });
            work()
        })
    }

    /// Measures all processes. Returns a line with the largest value of each measure.
    pub(super) fn take(&mut self, brokers: &Brokers) -> Result<String> {
        for (watched, process) in self.0.iter_mut().zip(brokers.processes()) {
            watched.sample(&process.data)?;
        }

        let columns = MEASURES.iter().enumerate().map(|(column, measure)| {
            let values = self.0.iter().filter_map(|watched| Some(watched.waves.last()?[column]));
            format!("{} {}", measure.name, values.max().unwrap_or(0))
        });
        Ok(columns.collect::<Vec<_>>().join(", "))
    }

    /// The peak and the current heap of each process.
    pub(super) fn heap_summary(&self) -> Result<String> {
        let mut lines = Vec::new();
        for (id, watched) in (1..).zip(&self.0) {
            let peak = watched.peak_heap_kib as f64 / 1024.0;
            let resting = status(watched.pid, "RssAnon:")? as f64 / 1024.0;
            lines.push(format!("node {id}: peak heap {peak:.1} MiB, resting heap {resting:.1} MiB"));
        }
        Ok(lines.join("\n"))
    }

    /// Describes each series that has not levelled off.
    pub(super) fn growing(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (column, measure) in MEASURES.iter().enumerate() {
            for (id, watched) in (1..).zip(&self.0) {
                let values: Vec<f64> = watched.waves.iter().map(|wave| wave[column] as f64).collect();
                if let Some(Growth { from, to }) = growth(&values, measure.tolerance) {
                    lines.push(format!("{} of node {id}, from {from} to {to}", measure.name));
                }
            }
        }
        lines
    }
}

impl Watched {
    fn new(process: &Process<'_>) -> Result<Self> {
        let address = |line: &str| Some(line.split_once("Metrics: http://")?.1.split_once('/')?.0.to_owned());
        let metrics_addresses: Vec<_> = process.output.text(0).lines().filter_map(address).collect();
        if metrics_addresses.is_empty() {
            return Err("a node did not log the address of its metrics".into());
        }

        let pid = process.pid;
        Ok(Self { pid, metrics_addresses, cpu_ms: cpu_ms(pid)?, peak_heap_kib: 0, waves: Vec::new() })
    }

    fn sample(&mut self, data: &Path) -> Result {
        // These come before the scrape, which needs memory and a descriptor itself.
        let heap = status(self.pid, "RssAnon:")?;
        let descriptors = fs::read_dir(proc_path(self.pid, "fd"))?.count() as u64;
        let threads = status(self.pid, "Threads:")?;
        let cpu = cpu_ms(self.pid)? - self.cpu_ms;
        self.cpu_ms += cpu;

        let mut series = 0;
        for address in &self.metrics_addresses {
            let body = scrape::get(address, "/metrics")?.body;
            series += body.lines().filter(|line| !line.starts_with('#')).count() as u64;
        }

        let mut disk = Disk::default();
        disk.add(data);
        let kib = |topic| disk.bytes.get(&topic).unwrap_or(&0) / 1024;
        let (files, other) = (disk.files, kib(None));
        let [offsets, txn, share, metadata] = INTERNAL_TOPICS.map(Some).map(kib);

        self.waves.push([
            heap,
            descriptors,
            threads,
            series,
            cpu,
            files,
            other,
            offsets,
            txn,
            share,
            metadata,
        ]);
        Ok(())
    }
}

#[derive(Default)]
struct Disk {
    /// Includes directories.
    files: u64,
    /// By internal topic. `None` stands for everything else.
    bytes: BTreeMap<Option<&'static str>, u64>,
}

impl Disk {
    /// Ignores errors, because the broker deletes files meanwhile.
    fn add(&mut self, dir: &Path) {
        let name = dir.file_name().unwrap_or_default().to_string_lossy();
        let topic = INTERNAL_TOPICS.into_iter().find(|topic| name.starts_with(topic));

        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            self.files += 1;
            if metadata.is_dir() {
                self.add(&entry.path());
            } else {
                *self.bytes.entry(topic).or_default() += metadata.len();
            }
        }
    }
}

fn status(pid: u32, field: &str) -> Result<u64> {
    let text = fs::read_to_string(proc_path(pid, "status"))?;
    let value = text.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next());
    Ok(value.ok_or("the process has ended")?.parse()?)
}

/// Unlike a sum over the threads, this includes those that have ended.
fn cpu_ms(pid: u32) -> Result<u64> {
    let text = fs::read_to_string(proc_path(pid, "stat"))?;
    // utime and stime, in ticks of 10 ms. The name before them may contain spaces.
    let fields = text.rsplit_once(") ").unwrap_or_default().1.split(' ').skip(11).take(2);
    fields.map(|ticks| Ok(10 * ticks.parse::<u64>()?)).sum()
}
