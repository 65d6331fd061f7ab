//! `minikafka explore`. On a signal, the command cleans up and reports its findings so far.

use std::io;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::process::signals::Signals;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Runs the command.
pub(crate) fn run(options: explore::Options) -> ExitCode {
    let explored = async {
        let mut signals = Signals::new()?;
        net::tasks::spawn(async move {
            signals.next().await;
            IS_INTERRUPTED.store(true, Ordering::Relaxed);
        });
        tokio::task::spawn_blocking(move || explore::run(&options, &IS_INTERRUPTED))
            .await
            .map_err(io::Error::other)?
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.and_then(|runtime| runtime.block_on(explored)).unwrap_or_else(|error| {
        eprintln!("minikafka explore: {error}");
        ExitCode::from(2)
    })
}
