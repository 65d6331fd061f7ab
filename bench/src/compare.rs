//! The comparison that users make: Apache Kafka's own tools against both products, and their start, memory and fail-over.
//!
//! Only one product runs at a time, because an idle JVM is not idle. Each value is measured once. A value that a product
//! does not deliver in time becomes a remark, and the run goes on.

pub(crate) mod sheet;
mod tools;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, io};

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::failover::scene::{Fault, Scene, Settings, StoodStill};
use minikafka_tests::node::process::data_kib;
use minikafka_tests::setup::NEW_KAFKA;
use rustix::process::{Pid, Signal, kill_process};

use self::sheet::{CONSUMED, LATENCY, MEMORY, Measure, OTHERS, PRODUCED, SERVER_TIME, Sheet};
use self::tools::Tools;
use crate::measure::startup;
use crate::results::Results;
use crate::server::{Server, Side};
use crate::topic::Topics;
use crate::usage;

/// The size of a comparison.
pub struct Comparison {
    /// Records that the producer writes and the consumer reads in each cell.
    pub records: u64,
    /// Records whose latency is measured in each cell.
    pub round_trips: u64,
    /// The numbers of replicas: 1 for a single node, 3 for a cluster.
    pub replicas: Vec<usize>,
    /// The numbers of partitions, the smallest first.
    pub partitions: Vec<usize>,
    /// The longest time for one tool, and for the creation of a topic.
    pub limit: Duration,
    /// Whether start and fail-over are measured.
    pub others: bool,
}

/// A run with its values so far.
struct Run<'a> {
    size: &'a Comparison,
    results: &'a Results,
    sheet: Sheet,
}

impl Comparison {
    /// Measures both products. After each value, the table and the picture are saved under the name of `results`.
    pub fn run(&self, results: &Results) -> io::Result<()> {
        let mut run = Run { size: self, results, sheet: Sheet::default() };
        for replicas in &self.replicas {
            sheet::SIDES.into_iter().try_for_each(|side| run.server(side, *replicas))?;
        }
        for side in sheet::SIDES.into_iter().filter(|_| self.others) {
            let start = attempt(|| Ok(startup::round(side)?[1]));
            run.note(&OTHERS, "start to first record, ms", side, start)?;
            run.note(&OTHERS, sheet::FAILOVER, side, attempt(|| fail_over(side)))?;
        }
        println!("\n{}\nresults: {}.*", run.sheet.markdown(), results.stem().display());
        Ok(())
    }
}

impl Run<'_> {
    fn server(&mut self, side: Side, replicas: usize) -> io::Result<()> {
        let server = attempt(|| if replicas == 1 { Server::start(side) } else { Server::cluster(side) });
        if replicas == 1 {
            self.note(&OTHERS, "memory after the start, MiB", side, with(&server, memory))?;
        }
        // A JVM compiles its code in the first run. Both products get this run, and it does not count.
        let _ = with(&server, |server| {
            let tools = self.tools(server, 1)?;
            tools.produce().and_then(|_| tools.consume())
        });
        for partitions in &self.size.partitions {
            let plural = |count: usize, what| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
            let case = format!("{}, {}", plural(replicas, "replica"), plural(*partitions, "partition"));
            let tools = with(&server, |server| self.tools(server, *partitions));
            let used = || with(&server, |server| Ok(server.pids().into_iter().map(usage::since_start).sum()));
            let before: Result<Duration, _> = used();
            let produced = with(&tools, Tools::produce);
            let time = produced.clone().and_then(|_| Ok(used()?.saturating_sub(before?).as_secs_f64()));
            self.note(&PRODUCED, &case, side, produced.clone())?;
            self.note(&SERVER_TIME, &case, side, time.map(|time| time * 1e6 / self.size.records as f64))?;
            let consumed = produced.or(Err("no records to read".to_owned()));
            self.note(&CONSUMED, &case, side, consumed.and_then(|_| with(&tools, Tools::consume)))?;
            self.note(&LATENCY, &case, side, with(&tools, Tools::latency))?;
            self.note(
                &MEMORY,
                &case,
                side,
                with(&tools, |_| with(&server, memory).map_err(io::Error::other)),
            )?;
        }
        Ok(())
    }

    /// Creates a topic for the tools. A server that takes too long is killed, which ends every wait for it.
    fn tools(&self, server: &Server, partitions: usize) -> io::Result<Tools> {
        let Comparison { records, round_trips, limit, .. } = *self.size;
        let (pids, began) = (server.pids(), Instant::now());
        let topic = std::thread::scope(|scope| {
            let (_creating, created) = mpsc::channel::<()>();
            scope.spawn(move || {
                if created.recv_timeout(limit) == Err(mpsc::RecvTimeoutError::Timeout) {
                    for pid in pids.into_iter().filter_map(|pid| Pid::from_raw(pid as i32)) {
                        let _ = kill_process(pid, Signal::KILL);
                    }
                }
            });
            Topics::of(server)?.create(partitions)
        });
        if began.elapsed() >= limit {
            return Err(io::Error::other(format!("no topic in {} s", limit.as_secs())));
        }
        Ok(Tools { bootstrap: server.address().to_string(), topic: topic?, records, round_trips, limit })
    }

    fn note(
        &mut self,
        measure: &'static Measure,
        case: &str,
        side: Side,
        value: Result<f64, String>,
    ) -> io::Result<()> {
        println!("{side:<6}{case:<32}{:<44}{}", measure.name, sheet::shown(Some(&value)));
        self.sheet.set(measure, case, side, value);
        let (stem, machine) = (self.results.stem(), self.results.machine());
        let head: String = machine.iter().map(|line| format!("- {line}\n")).collect();
        fs::write(stem.with_extension("md"), format!("{head}\n{}", self.sheet.markdown()))?;
        fs::write(stem.with_extension("json"), format!("{:#}\n", self.sheet.json(machine)))?;
        fs::write(stem.with_extension("svg"), self.sheet.svg(&machine[2]))
    }
}

/// The result, or why there is none. The code that starts nodes is that of the tests, and panics if one fails.
fn attempt<T>(work: impl FnOnce() -> io::Result<T>) -> Result<T, String> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => result.map_err(|e| e.to_string()),
        Err(_) => Err("failed".to_owned()),
    }
}

/// Attempts the next step if the one before it has succeeded.
fn with<A, T>(before: &Result<A, String>, work: impl FnOnce(&A) -> io::Result<T>) -> Result<T, String> {
    let before = before.as_ref().map_err(String::clone)?;
    attempt(|| work(before))
}

fn memory(server: &Server) -> io::Result<f64> {
    Ok(server.pids().into_iter().map(data_kib).sum::<u64>() as f64 / 1024.0)
}

/// Kills a broker that is not the active controller, with Kafka's default timeouts. Returns the milliseconds until all
/// partitions that it led were written to again.
fn fail_over(side: Side) -> io::Result<f64> {
    let properties = Settings::Default.properties();
    let mut cluster = Cluster::prepared(&[side.target(); 3], &[Role::Combined; 3], Mode::KRAFT, &properties);
    cluster.nodes.iter_mut().for_each(|node| node.set_apache_version(NEW_KAFKA));
    cluster.format();
    cluster.start_all();
    let mut scene = Scene::of(cluster);
    let mut times = StoodStill::default();
    scene.strike(scene.cluster.controller() % 3 + 1, Fault::Kill, &mut times);
    if times.led.count() == 0 {
        return Err(io::Error::other("the broker led no partition"));
    }
    Ok(times.led.max().as_secs_f64() * 1e3)
}
