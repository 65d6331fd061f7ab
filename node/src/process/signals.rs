//! Handles the signals that end the process.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// A signal that requests a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// SIGTERM.
    Terminate,
    /// SIGINT, for example from Ctrl-C.
    Interrupt,
    /// SIGHUP: the terminal was closed.
    HangUp,
}

impl Stop {
    /// Name of the signal.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Terminate => "SIGTERM",
            Self::Interrupt => "SIGINT",
            Self::HangUp => "SIGHUP",
        }
    }

    /// The exit code of a Java process that shuts down cleanly on this signal: 128 plus the signal's number.
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Self::Terminate => 143,
            Self::Interrupt => 130,
            Self::HangUp => 129,
        }
    }
}

/// Receives the shutdown signals that arrive after its creation.
pub(crate) struct Signals {
    terminate: Option<Signal>,
    interrupt: Option<Signal>,
    hang_up: Option<Signal>,
}

impl Signals {
    /// Installs handlers for the shutdown signals, which would otherwise end the process at once. A signal
    /// that the parent process has set to be ignored stays ignored, like in a JVM. Examples are SIGHUP under
    /// `nohup`, and SIGINT for a script's background process.
    ///
    /// # Errors
    ///
    /// A signal handler cannot be installed.
    pub(crate) fn new() -> io::Result<Self> {
        let take = |kind| (!tools::is_signal_ignored(kind)).then(|| signal(kind)).transpose();
        Ok(Self {
            terminate: take(SignalKind::terminate())?,
            interrupt: take(SignalKind::interrupt())?,
            hang_up: take(SignalKind::hangup())?,
        })
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) -> Stop {
        tokio::select! {
            () = received(&mut self.terminate) => Stop::Terminate,
            () = received(&mut self.interrupt) => Stop::Interrupt,
            () = received(&mut self.hang_up) => Stop::HangUp,
        }
    }
}

async fn received(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => std::future::pending().await,
    }
}
