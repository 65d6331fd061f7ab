//! ZooKeeper mode, the built-in server, and the migration to KRaft.

mod changes;
mod image;
mod migration;
mod mode;
mod server;
mod sessions;
mod steps;
mod topic_ids;
