//! Whether the machine has processor time for one more test.
//!
//! No fixed number of tests fits: most wait for the timers of their nodes, and a few start JVMs. Six of those starve each
//! other until their sessions end.

use std::fs;
use std::time::{Duration, Instant};

/// Long enough to show what the test that was started last adds.
const INTERVAL: Duration = Duration::from_millis(300);

/// The ticks of all processors so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Ticks {
    /// Idle, or given to the steps that run at a low priority.
    spare: u64,
    all: u64,
}

/// Measures in intervals.
pub(super) struct Load {
    since: Instant,
    before: Ticks,
}

impl Load {
    pub(super) fn new() -> Self {
        Self { since: Instant::now(), before: ticks() }
    }

    /// True once for each interval that had room.
    pub(super) fn has_room(&mut self) -> bool {
        if self.since.elapsed() < INTERVAL {
            return false;
        }
        let before = std::mem::replace(self, Self::new()).before;
        had_room(before, self.before)
    }
}

/// Whether the measure is for the processors that this process may use. In a container it can be for all of its host.
pub(super) fn is_for(processors: usize) -> bool {
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    stat.lines().skip(1).take_while(|line| line.starts_with("cpu")).count() == processors
}

fn ticks() -> Ticks {
    parse(&fs::read_to_string("/proc/stat").unwrap_or_default()).unwrap_or_default()
}

fn parse(stat: &str) -> Option<Ticks> {
    let numbers: Vec<u64> = stat.lines().next()?.split(' ').filter_map(|word| word.parse().ok()).collect();
    let all @ [_user, nice, _system, idle, ..] = numbers.get(..8)? else { return None };
    Some(Ticks { spare: nice + idle, all: all.iter().sum() })
}

/// Whether more than a third of the time was spare.
fn had_room(before: Ticks, after: Ticks) -> bool {
    3 * after.spare.saturating_sub(before.spare) > after.all.saturating_sub(before.all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_priority_cpu_time_counts_as_spare_but_io_wait_does_not() {
        let since_boot = |stat| had_room(Ticks::default(), parse(stat).unwrap_or_default());
        assert!(since_boot("cpu  50 30 10 10 0 0 0 0 0 0\ncpu0 1 2 3"));
        assert!(!since_boot("cpu  50 0 10 10 30 0 0 0 0 0"));
        assert!(!since_boot(""));
    }
}
