//! Limits on the resources that one client can take from a node and from other clients. These tests take measurements,
//! so they run one at a time.

mod auto_creation;
mod claims;
mod hostile;
mod memory;
mod neighbours;
mod open_files;
mod system_calls;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// For `cargo test`. `cargo xtask test` gives each test a process, and knows this program by its name.
fn alone() -> MutexGuard<'static, ()> {
    static ONE: Mutex<()> = Mutex::new(());
    ONE.lock().unwrap_or_else(PoisonError::into_inner)
}
