//! The signals that end a tool which would run for ever.

use tokio::signal::unix::{SignalKind, signal};

/// Waits for Ctrl-C, SIGTERM or the end of the terminal. Returns the exit code of a program that such a signal ends.
pub(crate) async fn end() -> u8 {
    let received = async |kind: SignalKind| match signal(kind) {
        Ok(mut signals) => drop(signals.recv().await),
        // The signal ends the process without help.
        Err(_) => std::future::pending().await,
    };
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let hung_up = async {
        // A handler would undo what `nohup` has asked for.
        if !heeds_hang_up(&status) {
            std::future::pending::<()>().await;
        }
        received(SignalKind::hangup()).await;
    };
    tokio::select! {
        () = hung_up => 129,
        () = received(SignalKind::interrupt()) => 130,
        () = received(SignalKind::terminate()) => 143,
    }
}

/// Whether `/proc/self/status` says that SIGHUP, the lowest bit of `SigIgn`, is not ignored.
fn heeds_hang_up(status: &str) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hang_up_that_is_ignored_stays_so() {
        assert!(heeds_hang_up("SigIgn:\t0000000000001000\n"));
        assert!(!heeds_hang_up("SigIgn:\t0000000000001001\n") && !heeds_hang_up(""));
    }
}
