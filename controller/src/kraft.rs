//! The parts of KRaft mode outside the store: formatting, the quorum's connections, and joining a quorum.

pub(crate) mod auto_join;
pub(crate) mod bootstrap;
pub mod format;
pub(crate) mod newer_format;
pub(crate) mod raft_peers;
pub(crate) mod registration;
