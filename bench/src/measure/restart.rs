//! Measures the time from exec with a full directory until every partition is served, after a clean
//! stop and after kill -9.
//!
//! Each side is filled once and then restarted several times. The sides run one after the other, because the memory
//! does not hold the pages of two full directories.

use std::io;
use std::time::{Duration, Instant};

use minikafka_tests::node::process;

use crate::cell::{SHAPES, now_ms};
use crate::frames::Frames;
use crate::load::{Limit, Load, Walk};
use crate::plan::Plan;
use crate::server::{Server, Side};
use crate::topic::{Topics, wait_served};
use crate::turns::Rounds;

/// Number of partitions of the topic.
const PARTITIONS: usize = 1000;
/// Open requests of the client that fills the topic.
const IN_FLIGHT: usize = 32;
/// A broker accepts connections at once, but responds only after its recovery, which is as slow as the disk.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(900);

/// Measures clean and unclean restarts. The columns are those of [`crate::section::RESTART`].
///
/// Returns the rounds after clean stops, and the rounds after kills.
pub fn run(plan: &Plan, sides: &[Side]) -> io::Result<[Rounds; 2]> {
    let mut all = [Rounds::new(), Rounds::new()];
    for side in sides {
        let mut server = Server::start(*side)?;
        let topic = fill(&server, plan.restart_bytes)?;
        let rounds = plan.rounds.min(3);
        all[0].push((0..rounds).map(|_| restart(&mut server, &topic, true)).collect::<io::Result<_>>()?);
        all[1].push((0..rounds).map(|_| restart(&mut server, &topic, false)).collect::<io::Result<_>>()?);
    }
    Ok(all)
}

fn fill(server: &Server, bytes: u64) -> io::Result<String> {
    let topic = Topics::of(server)?.create(PARTITIONS)?;
    let (batch, _) = SHAPES[1].batch(now_ms());
    let frames = Frames::produce(&topic, PARTITIONS, &batch, -1);
    let mut load = Load::connect(&server.addresses(), 1, IN_FLIGHT, frames, Walk::NONE)?;
    load.burst(Limit { requests: bytes / batch.len() as u64, time: Duration::MAX })?;
    Ok(topic)
}

fn restart(server: &mut Server, topic: &str, clean: bool) -> io::Result<Vec<f64>> {
    // Otherwise the system would write this data during the measured start.
    rustix::fs::sync();
    if clean {
        server.stop();
    } else {
        server.kill();
    }
    let started = Instant::now();
    server.spawn()?;
    let (mut wire, accepted) = server.accepting()?;
    wire.set_limit(RECOVERY_TIMEOUT)?;
    wait_served(&mut wire, topic, 0..PARTITIONS)?;
    let served = started.elapsed();
    let pid = server.pid();
    Ok(vec![
        (accepted - started).as_secs_f64() * 1e3,
        served.as_secs_f64() * 1e3,
        process::processor_time(pid).as_secs_f64(),
        process::data_kib(pid) as f64 / 1024.0,
    ])
}
