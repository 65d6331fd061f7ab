//! The background tasks of a broker. [`crate::broker`] starts each one, and it runs until the broker stops.

pub(crate) mod applier;
pub(crate) mod cleaner;
pub(crate) mod controller_requests;
pub(crate) mod dir_assignments;
pub(crate) mod free_space;
pub(crate) mod group_commit;
pub(crate) mod isr_proposals;
pub(crate) mod leader_recovery;
pub(crate) mod log_check;
pub(crate) mod log_dir_moves;
pub(crate) mod maintenance;
pub(crate) mod marker_sender;
pub(crate) mod replica_fetcher;
pub(crate) mod retention;
pub(crate) mod stalled_dirs;
