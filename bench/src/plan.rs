//! The settings of a run: number and length of the rounds, and options of the requests.

use std::time::Duration;

/// The settings are the same for all cells of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Measured rounds of each side.
    pub rounds: usize,
    /// The longest time of a round.
    pub time: Duration,
    /// `acks` of Produce requests: 1, or -1 for all.
    pub acks: i16,
    /// Whether an additional short round counts system calls with `perf stat`.
    pub syscalls: bool,
    /// How long a JVM runs each cell before it is measured.
    pub jvm_warm: Duration,
    /// Bytes of data for the restart cells.
    pub restart_bytes: u64,
}

impl Plan {
    /// The settings for a load that a profiler watches.
    pub const PROFILED: Plan = Plan {
        rounds: 1,
        time: Duration::from_secs(2),
        acks: -1,
        syscalls: false,
        jvm_warm: Duration::ZERO,
        restart_bytes: 0,
    };
}
