//! Deliberate bugs, which show that the simulation would find real ones.
//!
//! The product's source has none of them. `cargo xtask sim --bugs` copies the repository, and applies the
//! [edits](Bug::edits) of all bugs to the copy. Each edit puts its wrong code behind a call of [`is`], so one
//! build serves every bug. At most one bug is active at a time, and only on the threads that have planted it.

mod edit;
mod table;

use std::cell::Cell;

pub use edit::{Edit, apply};
pub use table::Bug;

/// Whether this is a build of the edited copy. In any other build, planting a bug would have no effect.
pub const IS_APPLIED: bool = cfg!(feature = "applied");

/// Tests that need the planted bugs. Each pair is a test file, and a file in `searches/` that becomes its
/// child module in the copy. The names of the tests contain `planted_bug`.
pub const SEARCHES: [(&str, &str); 3] = [
    ("crates/coordinator/src/group/shard/tests/readers.rs", "groups.rs"),
    ("crates/coordinator/src/transaction/tests/histories.rs", "transactions.rs"),
    ("tests/sim/tests/seeds.rs", "report.rs"),
];

thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// Activates a bug on this thread. `None` deactivates it.
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
}

/// Whether this bug is active on this thread.
#[inline]
pub fn is(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planting_a_bug_activates_only_that_bug() {
        assert!(!is(Bug::StaleIsrAnswer));
        plant(Some(Bug::StaleIsrAnswer));
        assert!(is(Bug::StaleIsrAnswer) && !is(Bug::AckAtAppend));
        plant(None);
        assert!(Bug::ALL.iter().all(|bug| !is(*bug)));
    }
}
