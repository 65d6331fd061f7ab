//! The signals that end a tool which would run for ever.
//!
//! The first signal lets the tool finish its work. That can wait for a broker that is down, or for a reader
//! of the output. So a thread of its own listens, and ends the process at a further signal or after
//! [`SHUTDOWN_TIMEOUT`].

use std::io::{IsTerminal, stderr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::output::screen;

/// How long a tool may take to finish. Java's consumer has the same time to close.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// Signals within this time count as one: `timeout` and other wrappers send theirs to the process and to its
/// group.
const SAME_SIGNAL: Duration = Duration::from_secs(1);
/// How long the last message may wait for standard error.
const LAST_MESSAGE: Duration = Duration::from_millis(200);

/// Whether the tool has work to finish after a signal.
static FINISHES: AtomicBool = AtomicBool::new(false);

/// Waits for Ctrl-C, SIGTERM or the end of the terminal. Returns the exit code of a program that such a
/// signal ends.
pub(crate) async fn end() -> u8 {
    FINISHES.store(true, Ordering::Relaxed);
    let code = first_signal().clone().wait_for(Option::is_some).await.ok().and_then(|code| *code);
    match code {
        Some(code) => code,
        // Nobody listens, so a signal ends the process without help.
        None => std::future::pending().await,
    }
}

/// The system drops the signals for the first process of a container, unless that has a handler.
pub(crate) fn listen_if_first_process() {
    if std::process::id() == 1 {
        first_signal();
    }
}

/// The exit code for the first signal, once it has come. The first call starts the thread.
fn first_signal() -> &'static watch::Receiver<Option<u8>> {
    static FIRST: OnceLock<watch::Receiver<Option<u8>>> = OnceLock::new();
    FIRST.get_or_init(|| {
        let (sender, receiver) = watch::channel(None);
        std::thread::spawn(move || {
            if let Ok(runtime) = Builder::new_current_thread().enable_all().build() {
                std::process::exit(runtime.block_on(listen(sender)).into());
            }
        });
        receiver
    })
}

/// Returns the exit code when the process has to end.
async fn listen(first: watch::Sender<Option<u8>>) -> u8 {
    let code = next().await;
    if !FINISHES.load(Ordering::Relaxed) {
        return code;
    }
    first.send_replace(Some(code));
    sleep(SAME_SIGNAL).await;
    if stderr().is_terminal() {
        std::thread::spawn(|| screen::err("Finishing pending work. Press Ctrl-C again to exit immediately."));
    }
    let _ = timeout(SHUTDOWN_TIMEOUT - SAME_SIGNAL, next()).await;
    let said = tokio::task::spawn_blocking(|| {
        screen::err(
            "Exiting with work still pending. The last records or offsets may not have reached the broker.",
        );
    });
    let _ = timeout(LAST_MESSAGE, said).await;
    code
}

/// Waits for a signal that comes after this call. Returns its exit code.
async fn next() -> u8 {
    let received = async |signals: Option<Signal>| match signals {
        Some(mut signals) => drop(signals.recv().await),
        None => std::future::pending().await,
    };
    // A handler would undo what `nohup` has asked for.
    let hangup = Some(SignalKind::hangup()).filter(|kind| !is_signal_ignored(*kind));
    tokio::select! {
        () = received(hangup.and_then(|kind| signal(kind).ok())) => 129,
        () = received(signal(SignalKind::interrupt()).ok()) => 130,
        () = received(signal(SignalKind::terminate()).ok()) => 143,
    }
}

/// Whether the process ignores a signal. Before it has set a handler, that is the choice of its parent.
#[expect(unsafe_code, reason = "neither the standard library nor rustix has this call")]
pub fn is_signal_ignored(signal: SignalKind) -> bool {
    // SAFETY: zeros are a valid `sigaction`. Without a new action, the call only writes the present one
    // there.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal.as_raw_value(), std::ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_detected() {
        assert!(is_signal_ignored(SignalKind::pipe()), "every Rust program ignores it");
        assert!(!is_signal_ignored(SignalKind::from_raw(libc::SIGKILL)));
    }
}
