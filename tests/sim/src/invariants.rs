//! The invariants that must hold after every simulated event. Each file asserts the invariant that it is named after.

pub(crate) mod quorum;
pub(crate) mod replication;
pub(crate) mod zookeeper;
