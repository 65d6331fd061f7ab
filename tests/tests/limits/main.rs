//! What a client can cost a node and the other clients. These tests measure, so only one of them runs at a time.

mod auto_creation;
mod hostile;
mod neighbours;
mod open_files;
mod system_calls;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// For `cargo test`. `cargo xtask test` gives each test a process, and knows this program by its name.
fn alone() -> MutexGuard<'static, ()> {
    static ONE: Mutex<()> = Mutex::new(());
    ONE.lock().unwrap_or_else(PoisonError::into_inner)
}
