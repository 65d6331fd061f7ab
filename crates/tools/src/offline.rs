//! The tools that read the files of a node, without a cluster.

mod batch_file;
pub(crate) mod dump_log;
pub(crate) mod metadata_shell;
