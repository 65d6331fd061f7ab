//! Measures Produce requests on a disk whose syncs are slow, from 1 and from 16 producers.
//!
//! Each producer has one request with one record of 100 bytes in flight, and all write to the same partition. The whole
//! benchmark runs under strace, which delays each sync of every server. A seccomp filter lets the other system calls pass
//! at full speed. That would not be possible if strace attached to running servers.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use minikafka_tests::needs::Need;
use minikafka_tests::node::NO_SYNCS;
use protocol::ErrorCode;

use crate::cell::{SHAPES, now_ms};
use crate::frames::Frames;
use crate::load::{Limit, Load, Walk};
use crate::plan::Plan;
use crate::server::Server;
use crate::topic::Topics;
use crate::turns::{self, Rounds};

const SYNC_DELAY: Duration = Duration::from_millis(5);
const PRODUCERS: usize = 16;
/// This variable is set in the process that runs under strace.
const IS_TRACED: &str = "MINIKAFKA_BENCH_SLOW_SYNCS";
/// The resource type of a topic's configuration.
const TOPIC: i8 = 2;

/// Replaces this process by the same command with slow syncs, unless it has them already.
pub fn slow_down_syncs() -> io::Result<()> {
    if std::env::var_os(IS_TRACED).is_some() {
        return Ok(());
    }
    Need::Strace.require();
    let mut strace = Command::new("strace");
    // strace stops a new thread at every call until its first traced one. Threads begin with one of the last two.
    strace.args(["-f", "--seccomp-bpf", "-o", "/dev/null", "--trace=fsync,fdatasync,set_robust_list,prctl"]);
    strace.arg(format!("--inject=fsync,fdatasync:delay_enter={}ms", SYNC_DELAY.as_millis()));
    Err(strace.arg(std::env::current_exe()?).args(std::env::args_os().skip(1)).env(IS_TRACED, "1").exec())
}

/// Measures all servers. The columns are those of [`crate::section::SLOW_SYNCS`].
pub fn run(plan: &Plan, servers: &[Server]) -> io::Result<Rounds> {
    let topics = servers.iter().map(|server| warm_topic(plan, server)).collect::<io::Result<Vec<_>>>()?;
    // The first round is not counted: the setting may not have reached every node yet.
    turns::run(servers.len(), 1, plan.rounds, |side| {
        let rate = |producers| rate(&servers[side], &topics[side], producers, plan.acks, plan.time / 2);
        let (one, many) = (rate(1)?, rate(PRODUCERS)?);
        Ok(vec![one, many, many / one])
    })
}

fn warm_topic(plan: &Plan, server: &Server) -> io::Result<String> {
    let topic = Topics::of(server)?.create(1)?;
    if server.side.is_jvm() {
        // With syncs, the JVM would see too few requests to compile its code.
        set_flush_messages(server, &topic, Some(NO_SYNCS.1))?;
        rate(server, &topic, PRODUCERS, plan.acks, plan.jvm_warm)?;
        set_flush_messages(server, &topic, None)?;
    }
    Ok(topic)
}

fn set_flush_messages(server: &Server, topic: &str, value: Option<&str>) -> io::Result<()> {
    match server.wire()?.set_config((TOPIC, topic), "flush.messages", value) {
        ErrorCode::NONE => Ok(()),
        error => Err(io::Error::other(format!("flush.messages of {topic}: {error:?}"))),
    }
}

/// Requests per second.
fn rate(server: &Server, topic: &str, producers: usize, acks: i16, time: Duration) -> io::Result<f64> {
    let frames = Frames::produce(topic, 1, &SHAPES[0].batch(now_ms()).0, acks);
    let mut load = Load::connect(&[server.address()], producers, 1, frames, Walk::NONE)?;
    let burst = load.burst(Limit { requests: u64::MAX, time })?;
    Ok(burst.requests as f64 / burst.wall.as_secs_f64())
}
