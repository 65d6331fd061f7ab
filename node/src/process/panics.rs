//! Makes a panic end the process.
//!
//! A node depends on many tasks and threads. If one of them died, the node would still look alive and be
//! elected leader, but would not serve its partitions. The process therefore exits, so that its supervisor
//! can restart it. The only exception is a task that serves a single connection ([`net::tasks::contained`]).

use std::panic;

/// The exit status after a panic, the same as that of Rust's own `main`.
const STATUS: i32 = 101;

/// From now on, a panic ends the process, unless it occurs in a task that serves a single connection.
pub(crate) fn exit_on_panic() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if net::dev::process::Process::current().is_some_and(|process| process.is_killed()) {
            // Ignore a panic in a `dev` node that has been killed. Its tasks are dropped in any order, so one
            // may panic because another is gone.
            return;
        }
        print(info);
        let location = info.location().map(ToString::to_string).unwrap_or_default();
        let reason = info.payload_as_str().unwrap_or("no panic message");
        if net::tasks::is_contained() {
            tracing::error!("A connection failed at {location}: {reason}");
            return;
        }
        tracing::error!("The node failed at {location}. Exiting: {reason}");
        std::process::exit(STATUS);
    }));
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use tokio::runtime::Runtime;

    use super::*;

    /// Runs one of the tests below in its own process. Returns the exit status.
    fn status_of(test: &str) -> Option<i32> {
        let program = std::env::current_exe().unwrap();
        let test = format!("process::panics::tests::{test}");
        let ended = Command::new(program).args(["--exact", &test, "--ignored", "--nocapture"]).output();
        let ended = ended.unwrap();

        // A name that matches no test also exits with 0.
        assert!(String::from_utf8_lossy(&ended.stdout).contains("running 1 test"), "{ended:?}");
        ended.status.code()
    }

    #[test]
    fn panic_exits_the_process_unless_it_is_in_a_connection_task() {
        assert_eq!(status_of("child_process_panics_in_a_background_task"), Some(STATUS));
        assert_eq!(status_of("child_process_survives_a_panic_in_a_connection_task"), Some(0));
    }

    #[test]
    #[ignore = "another test runs it in its own process"]
    fn child_process_panics_in_a_background_task() {
        exit_on_panic();
        let runtime = Runtime::new().unwrap();
        runtime.spawn(async { panic!("on purpose") });
        runtime.block_on(std::future::pending::<()>());
    }

    #[test]
    #[ignore = "another test runs it in its own process"]
    fn child_process_survives_a_panic_in_a_connection_task() {
        exit_on_panic();
        let runtime = Runtime::new().unwrap();
        let failed = runtime.spawn(net::tasks::contained(async { panic!("on purpose") }));
        assert!(runtime.block_on(failed).unwrap_err().is_panic());
    }
}
