//! The parts of ZooKeeper mode outside the store: broker registration, control requests, and the migration to
//! KRaft mode.

pub(crate) mod broker;
pub(crate) mod channel;
pub(crate) mod control_requests;
pub mod migration;
pub(crate) mod start;
