//! A progress bar for what takes long. It is drawn on standard error, and only if that is a terminal.

use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};

/// The bar is drawn so often.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// The characters between its ends.
const BAR_WIDTH: u64 = 30;

/// How much of the work is done.
#[derive(Debug)]
pub struct Progress {
    total: u64,
    start: Instant,
    /// When the bar is drawn again. `None`: nobody sees it.
    due: Option<Instant>,
    is_drawn: bool,
}

impl Progress {
    /// Begins now.
    pub fn new(total: u64) -> Self {
        let start = Instant::now();
        let due = (total > 0 && stderr().is_terminal()).then(|| start + REDRAW_INTERVAL);
        Self { total, start, due, is_drawn: false }
    }

    /// Notes how much is done.
    pub fn at(&mut self, done: u64) {
        let Some(due) = self.due else { return };
        let now = Instant::now();
        if now >= due {
            self.due = Some(now + REDRAW_INTERVAL);
            self.is_drawn = true;
            // Errors are ignored, as with all output.
            let _ = write!(stderr(), "\r{}\x1b[K", bar(done, self.total, now - self.start));
        }
    }

    /// Removes the bar, before a line is printed and at the end.
    pub fn clear(&mut self) {
        if std::mem::take(&mut self.is_drawn) {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}

/// `[###############...............]  50%, 12 s left`.
fn bar(done: u64, total: u64, elapsed: Duration) -> String {
    let done = done.min(total);
    let full = done * BAR_WIDTH / total;
    let (full, empty) = ("#".repeat(full as usize), ".".repeat((BAR_WIDTH - full) as usize));
    let left = elapsed.as_secs_f64() * (total - done) as f64 / done.max(1) as f64;
    let left = if done == 0 { String::new() } else { format!(", {:.0} s left", left.ceil()) };
    format!("[{full}{empty}] {:3}%{left}", done * 100 / total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_bar_estimates_the_remaining_time() {
        let text = bar(25, 100, Duration::from_secs(2));
        assert_eq!(text, "[#######.......................]  25%, 6 s left");
        assert!(bar(0, 100, Duration::from_secs(2)).ends_with("]   0%"));
        assert!(bar(200, 100, Duration::from_secs(2)).ends_with("100%, 0 s left"));
    }
}
