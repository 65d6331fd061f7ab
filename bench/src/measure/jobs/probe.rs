//! A small producer that shows whether heavy work delays light work.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use minikafka_tests::wire::Wire;
use protocol::ErrorCode;

use crate::cell::{SHAPES, now_ms};

const INTERVAL: Duration = Duration::from_millis(2);

/// Produces single records to `topic` while `work` runs. Returns the work's result, and the records' latencies in
/// microseconds, each counted from the time when the record was due.
pub(super) fn during<T>(
    mut wire: Wire,
    topic: &str,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<(T, Histogram<u64>)> {
    let (batch, _) = SHAPES[0].batch(now_ms());
    let mut produce = move || match wire.produce(topic, 0, batch.clone())? {
        (ErrorCode::NONE, _) => Ok(()),
        (error, _) => Err(io::Error::other(format!("the small producer got {error:?}"))),
    };
    produce()?;

    let is_done = AtomicBool::new(false);
    let probe = || {
        let (mut latencies, mut due) = (Histogram::new(3).map_err(io::Error::other)?, Instant::now());
        // Records that were due during a stall at the very end count too.
        while !is_done.load(Ordering::Relaxed) || due < Instant::now() {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            produce()?;
            latencies.record(due.elapsed().as_micros() as u64).map_err(io::Error::other)?;
            due += INTERVAL;
        }
        Ok(latencies)
    };

    std::thread::scope(|scope| {
        let probe = scope.spawn(probe);
        let worked = work();
        is_done.store(true, Ordering::Relaxed);
        let latencies: io::Result<_> =
            probe.join().map_err(|_| io::Error::other("the small producer panicked"))?;
        Ok((worked?, latencies?))
    })
}
